defmodule Beamline.Program do
  @moduledoc false
  # Starts and stops the OS process. Failures are thrown as `{:stop, reason}`, which `Beamline.Server` returns.

  alias Beamline.Frame

  @greeting "\0beamline\0"
  @version 1
  @max_early_output 64 * 1024
  @stop_timeout 1000

  @doc "Starts the program and sends its settings."
  def open(options) do
    {path, settings} = {path(options), %{name: options.name, log_level: log_level(), node: node_settings(options)}}
    File.regular?(path) || fail("#{path} does not exist; add :beamline to :compilers in mix.exs, or check :program")
    env = for {name, value} <- options.env, do: {to_charlist(name), to_charlist(value)}

    # A busy port would suspend its owner, which could then neither forward replies nor kill a stuck program.
    flags = [:binary, :exit_status, args: ["--beamline-port"], env: env, busy_limits_port: :disabled]
    port = Port.open({:spawn_executable, path}, flags)
    write(port, Frame.encode(:start, 0, settings))
    port
  end

  @doc "Writes frames. Unlike `Port.command/2`, this does not raise if the program has just exited."
  def write(port, frames), do: send(port, {self(), {:command, frames}})

  @doc "Waits for the greeting, and returns the bytes after it."
  def await_greeting(port, timer, output \\ "") do
    case :binary.split(output, @greeting) do
      [printed, <<@version, rest::binary>>] ->
        IO.write(:stderr, if(String.valid?(printed), do: printed, else: inspect(printed)))
        rest

      [_printed, <<_version, _::binary>>] ->
        fail("it speaks another protocol; use the same Beamline version in mix.exs and Cargo.toml")

      _ when byte_size(output) > @max_early_output ->
        fail("it printed more than 64 KiB without calling beamline::port::serve")

      _ ->
        await_greeting(port, timer, output <> read(port, timer))
    end
  end

  @doc "Waits for output from a program that is starting."
  def read(port, timer) do
    receive do
      {^port, {:data, chunk}} -> chunk
      {^port, {:exit_status, status}} -> fail("it exited with status #{status}")
      {:EXIT, ^port, reason} -> fail("it exited (#{inspect(reason)})")
      {:timeout, ^timer, :start} -> fail("it was not ready in time; raise :start_timeout if it needs longer")
    end
  end

  @doc "Stops the program and waits for it, so that its successor can take over its files, ports and node name."
  def stop(port) do
    ref = Port.monitor(port)
    write(port, Frame.encode(:stop, 0, nil))

    with false <- closed?(ref), {:os_pid, os_pid} <- Port.info(port, :os_pid) do
      :os.cmd(~c"kill -9 #{os_pid}")
      closed?(ref)
    end
  end

  defp closed?(ref) do
    receive do
      {:DOWN, ^ref, _, _, _} -> true
    after
      @stop_timeout -> false
    end
  end

  defp path(%{program: program}), do: Path.expand(program)

  defp path(%{crate: crate, name: name}) do
    case Application.get_application(name) do
      nil ->
        fail("no application has the module #{inspect(name)}; add :beamline to :compilers in mix.exs, or check :name")

      app ->
        Application.app_dir(app, ["priv", "beamline", Path.basename(crate)])
    end
  end

  defp path(_options), do: fail("its child spec has neither :crate nor :program")

  defp log_level do
    case Logger.level() do
      :all -> "trace"
      :debug -> "debug"
      :info -> "info"
      level when level in [:notice, :warning, :warn] -> "warn"
      _ -> "error"
    end
  end

  defp node_settings(%{node: [{_, _} | _] = node} = options) do
    {name, settings} = Map.pop!(node_settings(%{options | node: node[:name]}), :name)

    # Older programs ignore unknown keys. Without `:name`, they refuse to start instead of joining as visible nodes.
    case node[:visibility] do
      nil -> Map.put(settings, :name, name)
      visibility -> Map.merge(settings, %{node: name, visibility: String.replace("#{visibility}", "_", "-")})
    end
  end

  defp node_settings(%{node: name, erl_flags: flags}) when name != nil do
    Node.alive?() || fail("the option :node needs a distributed VM; start it with --name or --sname")
    [_, host] = String.split("#{node()}", "@")
    name = if "#{name}" =~ "@", do: "#{name}", else: "#{name}@#{host}"
    %{name: name, cookie: "#{Node.get_cookie()}", parent: "#{node()}", flags: "#{flags} #{transport_flags()}"}
  end

  defp node_settings(_options), do: nil

  # The child of a VM that requires TLS must not accept its cookie on an unencrypted port.
  defp transport_flags do
    for flag <- [:proto_dist, :ssl_dist_optfile], {:ok, [[value] | _]} <- [:init.get_argument(flag)], into: "" do
      ~s( -#{flag} "#{value}")
    end
  end

  defp fail(reason), do: throw({:stop, {:program_failed, "cannot start the program: " <> reason}})
end
