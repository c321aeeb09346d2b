defmodule Beamline.Dev.Runner do
  @moduledoc false
  # The loop of `Beamline.Dev`: it builds after a change, keeps the latest build running, and connects to the nodes.

  require Logger

  alias Beamline.{Launcher, Loopback, Program}
  alias Beamline.Dev.Sources
  alias Mix.Beamline.Cargo

  @interval 250
  # The pause after a crash. It doubles, and is forgotten once the node has run for `@stable_time`.
  @first_pause 500
  @max_pause 30_000
  @stable_time 10_000

  # `built_at` is the second in which the last build began. `version` identifies the file of the last good one.
  # `node` is `{:running, port, since}`, `{:stopping, port}` or `{:stopped, until}`.
  defstruct [:crate, :env, :peers, :build, :program, :version, :node, :connector] ++
              [built_at: 0, sources: [], pause: @first_pause]

  @spec run(Path.t() | nil, (() -> list()), [node()]) :: no_return()
  def run(crate, env, peers) do
    send(self(), :tick)
    loop(%__MODULE__{crate: crate, env: env, peers: peers, node: {:stopped, now()}})
  end

  defp loop(state) do
    receive do
      message -> message |> handle(state) |> loop()
    end
  end

  defp handle(:tick, state) do
    Process.send_after(self(), :tick, @interval)
    state |> connect_unless_busy() |> build_if_changed() |> start_if_due()
  end

  defp handle({ref, result}, %{build: %Task{ref: ref}} = state) do
    Process.demonitor(ref, [:flush])
    start_if_due(finish_build(%{state | build: nil}, result))
  end

  defp handle({port, {:data, {ending, line}}}, state) when is_port(port) do
    IO.write([Launcher.printable(line) | if(ending == :eol, do: ["\n"], else: [])])
    state
  end

  defp handle({port, {:exit_status, _status}}, %{node: {:stopping, port}} = state),
    do: start_if_due(%{state | node: {:stopped, now()}})

  defp handle({port, {:exit_status, status}}, %{node: {:running, port, since}} = state) do
    pause = if now() - since >= @stable_time, do: @first_pause, else: state.pause
    Logger.error("#{Path.basename(state.program)} exited with status #{status}; restarting it in #{pause} ms")
    %{state | node: {:stopped, now() + pause}, pause: min(2 * pause, @max_pause)}
  end

  defp handle(_other, state), do: state

  # Times of files have whole seconds, so a build waits until the second of the change is over.
  defp build_if_changed(%{crate: crate, build: nil} = state) when crate != nil do
    second = System.os_time(:second)
    changed_at = Sources.last_change(crate, state.sources)

    if changed_at >= state.built_at and (changed_at < second or state.built_at == 0),
      do: %{state | build: Task.async(fn -> build(crate) end), built_at: second},
      else: state
  end

  defp build_if_changed(state), do: state

  defp build(crate) do
    Cargo.build(crate, "dev")
  rescue
    error in Mix.Error -> Mix.shell().error(error.message)
  end

  defp finish_build(state, {:ok, program, _warnings}) do
    version = Program.version(%{program: program})
    node = if version == state.version, do: state.node, else: replace(state.node)
    %{state | program: program, version: version, sources: Sources.of_program(program), node: node, pause: @first_pause}
  end

  defp finish_build(state, _failure), do: state

  defp replace({:running, port, _since}) do
    Launcher.stop(port)
    {:stopping, port}
  end

  defp replace({:stopping, _port} = node), do: node
  defp replace({:stopped, _until}), do: {:stopped, now()}

  # Cargo replaces the program's file during a build.
  defp start_if_due(%{node: {:stopped, until}, program: program, build: nil} = state) when program != nil do
    if now() >= until, do: %{state | node: {:running, launch(state), now()}}, else: state
  end

  defp start_if_due(state), do: state

  # Without a name, an `App` takes the first free number, and joins its copies. That needs long names.
  defp launch(state) do
    name = if :net_kernel.longnames(), do: [], else: Loopback.name_variables(Loopback.node_name("#{prefix(state)}1"))
    Launcher.open(state.program, [], :TERM, env: name ++ state.env.(), cd: state.crate, line: 65_536)
  end

  defp prefix(state), do: state.program |> Path.basename() |> String.replace(~r/[^a-zA-Z0-9]/u, "_")

  # Connecting to a frozen node takes seconds.
  defp connect_unless_busy(%{connector: connector} = state) do
    if connector && Process.alive?(connector), do: state, else: %{state | connector: spawn(fn -> connect(state) end)}
  end

  defp connect(state), do: Enum.each((copies(state) ++ state.peers) -- Node.list(:connected), &Node.connect/1)

  defp copies(%{program: nil}), do: []

  defp copies(state) do
    case :erl_epmd.names({127, 0, 0, 1}) do
      {:ok, names} ->
        for {name, _port} <- names, "#{name}" =~ ~r/^#{prefix(state)}\d+$/, do: Loopback.node_name("#{name}")

      {:error, _no_epmd} ->
        []
    end
  end

  defp now, do: System.monotonic_time(:millisecond)
end
