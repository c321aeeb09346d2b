defmodule Beamline.Service.Inquiry do
  @moduledoc false
  # Finds out whether a connected node has replicas that the scope does not know yet, for a call to all of them.
  #
  # The scope's own exchange with that node is invisible from outside. So the calling process introduces the scope and
  # then itself, and gets its answer right after the scope's. It must exit soon, because the node takes it for a scope.

  require Logger

  alias Beamline.Scope

  @doc "Returns `:ok` once the scope knows the node's groups. The deadline is in monotonic milliseconds."
  @spec ask(node(), integer()) :: :ok | :timeout
  def ask(node, deadline) do
    result =
      cond do
        node in Node.list() -> exchange(node, deadline)
        node in Node.list(:hidden) -> identify(node, deadline)
        true -> :ok
      end

    if result == :timeout,
      do: Logger.warning("#{node} has not listed its services in time, so a call to all replicas can miss it")

    result
  end

  # C and Java nodes must never get the message. A spawn request fails for them without being sent.
  defp identify(node, deadline) do
    request = :erlang.spawn_request(node, :erlang, :node, [], [])

    receive do
      {:spawn_reply, ^request, :error, reason} when reason in [:notsup, :noconnection] -> :ok
      {:spawn_reply, ^request, _status, _result} -> exchange(node, deadline)
    after
      remaining(deadline) -> :timeout
    end
  end

  defp exchange(node, deadline) do
    scope = Scope.ensure_started()
    peer = {Scope.name(), node}
    monitor = Process.monitor(peer)
    for pid <- [scope, self()], do: :erlang.send(peer, {:discover, pid}, [:noconnect])

    receive do
      {:"$gen_cast", {:sync, _peer, _groups}} -> await_scope(scope, deadline)
      {:DOWN, ^monitor, _type, _peer, _reason} -> :ok
    after
      remaining(deadline) -> :timeout
    end
  end

  # The scope replies after it has handled its earlier messages.
  defp await_scope(scope, deadline) do
    _ = :sys.statistics(scope, :get, remaining(deadline))
    :ok
  catch
    :exit, _reason -> :timeout
  end

  defp remaining(deadline), do: max(deadline - System.monotonic_time(:millisecond), 0)
end
