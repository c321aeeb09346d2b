defmodule Beamline.ProgramWatch do
  @moduledoc false
  # Reports the exit of a program whose pipe stays open. A port only sends the exit status once its
  # pipe has closed, and a process that the program started before `serve` has inherited that pipe.

  @interval 200
  # Without `/proc`, each check starts a shell.
  @shell_interval 1000

  @doc "Watches a port of the calling process until it closes."
  @spec start(port()) :: pid() | nil
  def start(port) do
    owner = self()

    with {:os_pid, os_pid} <- Port.info(port, :os_pid) do
      spawn(fn -> watch(%{owner: owner, port: port, os_pid: os_pid, monitor: Port.monitor(port)}, @interval) end)
    end
  end

  defp watch(program, interval) do
    cond do
      closes_within?(program, interval) -> :ok
      File.exists?("/proc/#{program.os_pid}", [:raw]) -> watch(program, @interval)
      running?(program.os_pid) -> watch(program, @shell_interval)
      closes_within?(program, @interval) -> :ok
      true -> report(program)
    end
  end

  defp closes_within?(%{monitor: monitor}, timeout) do
    receive do
      {:DOWN, ^monitor, :port, _port, _reason} -> true
    after
      timeout -> false
    end
  end

  defp running?(os_pid), do: :string.find(:os.cmd(~c"LC_ALL=C; kill -0 #{os_pid}"), "No such process") == :nomatch

  defp report(%{owner: owner, port: port}) do
    send(owner, {port, {:exit_status, :unknown}})
    :erlang.exit(port, :kill)
  end
end
