defmodule Beamline.TestNode do
  @moduledoc false
  # Runs a Rust node for one test, with clients that call only that node.

  use GenServer, restart: :temporary

  require Logger

  alias Beamline.{Config, Launcher, Loopback, Options, Service, TestMode}
  alias Mix.Beamline.Cargo

  @poll_interval 20
  # How long a test waits for the other files before a warning, and after it. ExUnit's default timeout is 60 s.
  @quiet_wait 5000
  @further_wait 25_000

  @doc "Checks the options, builds the program, and makes this VM a node."
  @spec prepare!(keyword()) :: map()
  def prepare!(options) do
    options = Options.validate!(options, [:crate, :program, env: [], start_timeout: 30_000, timeout: 5000])
    options = options |> Map.new() |> build!()
    start_distribution!()
    options
  end

  @spec start_distribution!() :: :ok
  def start_distribution! do
    with {:error, reason} <- Loopback.check_mnesia(), do: raise(reason)

    if Loopback.await_compiler(@quiet_wait) == :timeout do
      TestMode.warn_once(
        "Beamline.Test.start_node!/2 must name this VM, and waits up to 30 s for the test files that a new name would break. " <>
          "Add Beamline.Test.start_distribution!() to test/test_helper.exs"
      )

      Loopback.await_compiler(@further_wait)
    end

    # Otherwise the first Rust node would stand in for epmd, and only until its test ends.
    if not (Node.alive?() or match?({:ok, _names}, :erl_epmd.names({127, 0, 0, 1}))),
      do: System.cmd("epmd", ["-daemon"])

    Loopback.ensure_node("beamline_test")
  end

  @spec start_link({[{atom(), atom()}], map()}) :: GenServer.on_start()
  def start_link(arguments), do: GenServer.start_link(__MODULE__, arguments)

  @impl true
  def init({clients, options}) do
    Process.flag(:trap_exit, true)
    {node, port} = launch(options)
    for {service, name} <- clients, do: {:ok, _pid} = Service.start_for_node(name, service, node, options.timeout)
    if options.start_timeout != :infinity, do: Process.send_after(self(), :start_timeout, options.start_timeout)
    await_ready(%{node: node, port: port, clients: clients}, "")
  end

  @impl true
  def handle_info({port, {:data, text}}, %{port: port} = state) do
    Logger.warning(text |> Launcher.printable() |> String.trim_trailing())
    {:noreply, state}
  end

  def handle_info({port, {:exit_status, _status}}, %{port: port} = state), do: {:noreply, %{state | port: nil}}
  def handle_info(_other, state), do: {:noreply, state}

  @impl true
  def terminate(_reason, %{port: port} = state) do
    for {_service, name} <- state.clients, do: Config.delete(name)

    if port do
      Launcher.stop(port)
      receive do: ({:EXIT, ^port, _reason} -> :ok)
    end
  end

  defp build!(%{program: program} = options), do: %{options | program: Path.expand(program)}

  defp build!(%{crate: crate} = options) do
    case Cargo.build_default(crate) do
      {:ok, program, _warnings} -> Map.put(options, :program, program)
      {:error, _diagnostics} -> raise "cannot build #{crate}; see Cargo's output"
    end
  end

  defp build!(_options), do: raise(ArgumentError, "a node needs the option :crate or :program")

  defp launch(options) do
    node = Loopback.node_name("beamline_test_#{System.pid()}_#{System.unique_integer([:positive])}")
    cookie = "/dev/urandom" |> File.open!([:raw], &IO.binread(&1, 20)) |> Base.encode32()
    Node.set_cookie(node, String.to_atom(cookie))
    own = [BEAMLINE_COOKIE: cookie, BEAMLINE_VISIBILITY: :hidden, RUST_LOG: :warn]
    env = Enum.concat([Loopback.name_variables(node), Loopback.variables(), own, options.env])
    {node, Launcher.open(options.program, [], :KILL, env: env)}
  end

  defp await_ready(state, output) do
    Node.connect(state.node)

    case for {service, name} <- state.clients, not Beamline.ready?(name), do: service do
      [] -> {:ok, state}
      missing -> await_output(state, output, missing)
    end
  end

  defp await_output(%{port: port} = state, output, missing) do
    receive do
      {^port, {:data, text}} -> await_ready(state, output <> text)
      {^port, {:exit_status, status}} -> {:stop, "the node exited with status #{status}: #{Launcher.printable(output)}"}
      :start_timeout -> {:stop, "the node did not serve #{inspect(missing)} in time: #{Launcher.printable(output)}"}
    after
      @poll_interval -> await_ready(state, output)
    end
  end
end
