defmodule Beamline.Callers do
  @moduledoc false
  # Finds the callers that have exited. Checking the local ones now and then is much cheaper than monitoring each of them. A
  # process on another node can call with a resource that it was sent, and is monitored if its call lasts until a check.

  @type t :: %{pid() => reference() | :gone}

  @doc "Returns the ids of the calls whose caller has exited."
  @spec abandoned(t(), [{id, pid()}]) :: {[id], t()} when id: non_neg_integer()
  def abandoned(watched, calls) do
    remote = for {_id, pid} <- calls, node(pid) != node(), uniq: true, do: pid
    for {_pid, ref} when is_reference(ref) <- Map.drop(watched, remote), do: Process.demonitor(ref)
    watched = Map.new(remote, &{&1, watched[&1] || monitor(&1)})
    {for({id, pid} <- calls, gone?(pid, watched), do: id), watched}
  end

  @doc "Handles `{:caller_down, ref, :process, pid, reason}`."
  @spec down(t(), pid()) :: t()
  def down(watched, pid), do: Map.replace(watched, pid, :gone)

  # A monitor would dial a node that has left.
  defp monitor(pid) do
    if node(pid) in Node.list(:connected), do: :erlang.monitor(:process, pid, tag: :caller_down), else: :gone
  end

  defp gone?(pid, _watched) when node(pid) == node(), do: not Process.alive?(pid)
  defp gone?(pid, watched), do: watched[pid] == :gone
end
