defmodule Beamline.Program do
  @moduledoc false
  # Starts and stops the OS process. Failures are thrown as `{:stop, reason}`, which `Beamline.Server` handles.

  alias Beamline.{Frame, Level, NodeSettings, ProgramWatch}

  # The greeting ends in the version of the frames' header. Both ends name their level in `:start` and `:ready`.
  @greeting "\0beamline\0"
  @version 1
  # What 0.1.7 sends and expects in the place of a level. Earlier releases have less.
  @protocol 6
  @level_named Level.since!(2)
  @too_old "its release is too old; use the same Beamline version in mix.exs and Cargo.toml"
  @max_early_output 64 * 1024
  @stop_timeout 1000
  # As for an `App`.
  @drain_time 8000

  @doc "Starts the program and sends its settings. Returns the port, the timer for the start, and the first frames."
  @spec start(map()) :: {port(), reference() | nil, binary()}
  def start(options) do
    path = path(options)
    File.regular?(path) || fail("#{path} does not exist; " <> advice(options))
    node = with {:error, reason} <- NodeSettings.read(options), do: fail(reason)
    settings = %{name: options.module, log_level: log_level(), node: node, server: self()}

    settings =
      Map.merge(settings, %{level: Level.current(), protocol: @protocol, reports_stuck: options[:cancel_timeout] == nil})

    port = open(path, options.env)
    ProgramWatch.start(port)
    write(port, Frame.encode(:start, 0, settings))
    timer = if options.start_timeout != :infinity, do: :erlang.start_timer(options.start_timeout, self(), :start)

    try do
      {port, timer, await_greeting(port, timer, "")}
    catch
      {:stop, reason} ->
        stop(port)
        throw({:stop, reason})
    end
  end

  defp advice(%{program: _path}), do: "check :program"

  defp advice(%{crate: crate}),
    do: "the build must have #{crate} (in a Dockerfile: COPY native native), and :beamline in :compilers"

  defp open(path, env) do
    env = for {name, value} <- env, do: {to_charlist(name), to_charlist(value)}
    # A busy port would suspend its owner, which could then neither forward replies nor kill a stuck program.
    flags = [:binary, :exit_status, args: ["--beamline-port"], env: env, busy_limits_port: :disabled]
    Port.open({:spawn_executable, path}, flags)
  rescue
    error in [ErlangError, SystemLimitError] -> fail("#{path}: #{Exception.message(error)}")
  end

  @doc "Returns a value that changes when the program's file is replaced."
  @spec version(map()) :: term()
  def version(options) do
    with {:ok, stat} <- File.stat(path(options)), do: {stat.inode, stat.mtime, stat.size}
  catch
    {:stop, _reason} -> nil
  end

  @doc "Writes frames. Unlike `Port.command/2`, this does not raise if the program has just exited."
  @spec write(port(), iodata()) :: term()
  def write(port, frames), do: send(port, {self(), {:command, frames}})

  defp await_greeting(port, timer, output) do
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

  @doc "Returns the level that a `:ready` frame names, unless the program is too old."
  @spec level!(term()) :: Level.t()
  def level!(%{} = ready) do
    level = Map.get(ready, :level, Level.unnamed())
    outdated? = Level.outdated?(level) or (level < @level_named and Map.get(ready, :protocol, 0) < @protocol)
    if outdated?, do: fail(@too_old), else: level
  end

  def level!(_ready), do: fail(@too_old)

  @doc "Waits for output from a program that is starting. The exit of the caller's supervisor ends the wait."
  @spec read(port(), reference() | nil) :: binary()
  def read(port, timer) do
    [parent | _] = Process.get(:"$ancestors")
    parent = GenServer.whereis(parent)

    receive do
      {^port, {:data, chunk}} -> chunk
      {^port, {:exit_status, status}} -> fail("it exited with status #{status}")
      {:EXIT, ^port, reason} -> fail("it exited (#{inspect(reason)})")
      {:EXIT, ^parent, reason} -> throw({:stop, {:parent, reason}})
      {:timeout, ^timer, :start} -> fail("it was not ready in time; raise :start_timeout if it needs longer")
    end
  end

  @doc "Returns how long a program can drain when its supervisor stops it, or `nil` if it has no node."
  @spec drain_time(map() | keyword()) :: pos_integer() | nil
  def drain_time(options), do: if(options[:node], do: @drain_time)

  @doc "Returns the `:shutdown` of a program's child spec."
  @spec shutdown(map() | keyword()) :: pos_integer()
  def shutdown(options), do: (drain_time(options) || 0) + 5000

  @doc "Stops the program and waits for it, so that its successor can take over its files, ports and node name."
  @spec stop(port(), pos_integer() | nil) :: term()
  def stop(port, drain_time \\ nil) do
    ref = Port.monitor(port)
    write(port, Frame.encode(:stop, 0, drain_time))

    with false <- closed?(ref, (drain_time || 0) + @stop_timeout), {:os_pid, os_pid} <- Port.info(port, :os_pid) do
      :os.cmd(~c"kill -9 #{os_pid}")
      closed?(ref, @stop_timeout)
    end
  end

  defp closed?(ref, timeout) do
    receive do
      {:DOWN, ^ref, _, _, _} -> true
    after
      timeout -> false
    end
  end

  defp path(%{program: program}), do: Path.expand(program)

  defp path(%{crate: crate, module: module}) do
    case Application.get_application(module) do
      nil ->
        fail(
          "no loaded application has the module #{inspect(module)}; check :name and :module, " <>
            "add :beamline to :compilers in mix.exs, or call Application.load/1 first under `eval`"
        )

      app ->
        Application.app_dir(app, ["priv", "beamline", Path.basename(crate)])
    end
  end

  defp path(_options), do: fail("its child spec has neither :crate nor :program")

  defp log_level do
    levels = %{all: "trace", debug: "debug", info: "info", notice: "warn", warning: "warn", warn: "warn"}
    Map.get(levels, Logger.level(), "error")
  end

  defp fail(reason), do: throw({:stop, {:program_failed, "cannot start the program: " <> reason}})
end
