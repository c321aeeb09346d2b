defmodule Beamline.Replica.Journal do
  @moduledoc false
  # A copy of the items that a stream's worker holds back, by their numbers. The worker's enumerable can pause it or get it killed
  # after any item, and the forwarder then finds the items here.
  #
  # A message for each item would do the same. But it costs several times as much when the two processes run on different cores.

  @opaque t :: :ets.table()

  @spec new() :: t()
  def new, do: :ets.new(__MODULE__, [])

  @doc "Keeps the journal after its writer has exited, until `reader` exits too. That gets an `:\"ETS-TRANSFER\"` message."
  @spec leave_to(t(), pid()) :: true
  def leave_to(journal, reader), do: :ets.setopts(journal, {:heir, reader, nil})

  @doc "Replaces the item that had this place in an earlier batch. That is cheaper than emptying the journal."
  @spec put(t(), non_neg_integer(), non_neg_integer(), term()) :: true
  def put(journal, place, number, item), do: :ets.insert(journal, {place, number, item})

  @doc "Returns the items from this number up to the first gap, in reverse, and whether any lie beyond that gap."
  @spec read(t(), non_neg_integer()) :: {list(), boolean()}
  def read(journal, first) do
    journal
    |> :ets.select([{{:_, :"$1", :"$2"}, [{:>=, :"$1", first}], [{{:"$1", :"$2"}}]}])
    |> List.keysort(0)
    |> until_gap(first, [])
  end

  defp until_gap([{number, item} | entries], number, items), do: until_gap(entries, number + 1, [item | items])
  defp until_gap(entries, _number, items), do: {items, entries != []}
end
