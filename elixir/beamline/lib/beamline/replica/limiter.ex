defmodule Beamline.Replica.Limiter do
  @moduledoc false
  # Enforces a replica's concurrency limits across its sessions. Only the calls of limited functions come here.

  use GenServer

  @doc "Runs `work` once the function has room, or returns `:overloaded`. A process that is killed gives up its place."
  @spec run(pid() | nil, atom(), (() -> result)) :: result | :overloaded when result: var
  def run(nil, _function, work), do: work.()

  def run(limiter, function, work) do
    with {:ok, ticket} <- GenServer.call(limiter, {:acquire, function}, :infinity) do
      try do
        work.()
      after
        # The place must be free before the caller sees the result.
        GenServer.call(limiter, {:release, ticket}, :infinity)
      end
    end
  end

  # A ticket is the monitor of a call that runs or waits. `waiting` is ordered by arrival.
  @impl true
  def init(limits) do
    new = fn {running, queued} -> %{free: running, max_queued: queued, waiting: :gb_trees.empty()} end
    {:ok, %{functions: Map.new(limits, fn {function, limit} -> {function, new.(limit)} end), tickets: %{}}}
  end

  @impl true
  def handle_call({:acquire, function}, {pid, _tag} = from, state) do
    limit = state.functions[function]

    if limit.free == 0 and :gb_trees.size(limit.waiting) >= limit.max_queued do
      {:reply, :overloaded, state}
    else
      ticket = Process.monitor(pid)
      place = System.unique_integer([:monotonic])
      limit = admit(%{limit | waiting: :gb_trees.insert(place, {from, ticket}, limit.waiting)})

      {:noreply,
       %{functions: %{state.functions | function => limit}, tickets: Map.put(state.tickets, ticket, {function, place})}}
    end
  end

  def handle_call({:release, ticket}, _from, state) do
    Process.demonitor(ticket, [:flush])
    {:reply, :ok, release(ticket, state)}
  end

  @impl true
  def handle_info({:DOWN, ticket, _, _pid, _reason}, state), do: {:noreply, release(ticket, state)}

  defp release(ticket, state) do
    {{function, place}, tickets} = Map.pop!(state.tickets, ticket)
    limit = state.functions[function]

    limit =
      case :gb_trees.take_any(place, limit.waiting) do
        {_waiter, waiting} -> %{limit | waiting: waiting}
        :error -> admit(%{limit | free: limit.free + 1})
      end

    %{functions: %{state.functions | function => limit}, tickets: tickets}
  end

  defp admit(limit) do
    if limit.free > 0 and not :gb_trees.is_empty(limit.waiting) do
      {_place, {from, ticket}, waiting} = :gb_trees.take_smallest(limit.waiting)
      GenServer.reply(from, {:ok, ticket})
      %{limit | free: limit.free - 1, waiting: waiting}
    else
      limit
    end
  end
end
