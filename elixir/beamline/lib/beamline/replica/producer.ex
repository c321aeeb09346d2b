defmodule Beamline.Replica.Producer do
  @moduledoc false
  # Runs a stream's enumerable in its worker, as far as the credit allows, and sends the encoded items to the `Forwarder`.
  #
  # An item leaves at once, unless it comes in a burst. A frame for each item would then cost more than all other work, so the
  # worker holds items until their frame is full, with a copy in the `Journal`.

  alias Beamline.{Frame, Table}
  alias Beamline.Replica.{Journal, Pace}

  # A larger item has a frame of its own. A frame is full at twice that size, or with this many items.
  @max_listed_size 16 * 1024 - 8
  @max_count 1024
  # A burst has this many items in a millisecond.
  @burst 8

  # Items have numbers. The credit ends before `limit`, and the batch starts at `first` and has `room` in bytes. `tick` has a
  # recent millisecond, and the number of the next item at that time.
  defstruct [:forwarder, :id, :pace, :journal, :tables?, first: 0, limit: 0, bytes: 0, room: 0, tick: {nil, 0}]

  @doc "Sends the items until they end or the stream is halted. The call's `:session` is its forwarder."
  @spec run(Enumerable.t(), map()) :: :ok
  def run(items, %{sink: sink} = call) do
    producer = %__MODULE__{
      forwarder: call.session,
      id: call.id,
      pace: call.pace,
      # These run none of the function's code, so nothing can happen between their items.
      journal: if(is_list(items) or is_struct(items, Range), do: nil, else: call.journal),
      tables?: match?(%{tables: true}, sink)
    }

    {_ending, {held, next, _size, producer}} = Enumerable.reduce(items, {:cont, {[], 0, 0, producer}}, &offer/2)
    send_list(held, next, producer)
    :ok
  end

  # A batch has the held items in reverse, the number of the next item, and their size.
  defp offer(item, {held, number, size, %{first: first, limit: limit, room: room} = producer} = batch) do
    item_size = :erlang.external_size(item)

    fits? =
      item_size <= @max_listed_size and size + item_size < room and number + 1 < limit and
        number + 1 < first + @max_count

    if fits? and hold?(producer, number - first, number, item),
      do: {:cont, {[item | held], number + 1, size + item_size, producer}},
      else: send_now(item, item_size, batch)
  end

  defp hold?(%{journal: nil}, _place, _number, _item), do: true

  # The forwarder changes the pace before it reads the journal, so at least one of the two processes sends the item.
  defp hold?(%{journal: journal, pace: pace}, place, number, item) do
    Journal.put(journal, place, number, item)
    Pace.read(pace) == :holding
  end

  defp send_now(item, _item_size, {[], number, 0, producer} = batch)
       when number >= producer.limit or producer.bytes <= 0 do
    with {items, bytes} <- GenServer.call(producer.forwarder, {:credit, producer.id}, :infinity),
         {:cont, batch} <- next_batch(number, bytes, %{producer | limit: number + items}) do
      offer(item, batch)
    else
      _halted -> {:halt, batch}
    end
  end

  defp send_now(item, item_size, {held, number, size, producer}) when item_size <= @max_listed_size do
    producer = notice_burst(producer, number + 1)
    send_list([item | held], number + 1, producer)
    next_batch(number + 1, producer.bytes - size - item_size, producer)
  end

  defp send_now(item, item_size, {held, number, size, producer}) do
    send_list(held, number, producer)
    send(producer.forwarder, {:alone, Frame.term(item)})
    next_batch(number + 1, producer.bytes - size - item_size, producer)
  end

  defp send_list([], _next, _producer), do: :ok

  defp send_list(held, next, producer),
    do: send(producer.forwarder, {:list, producer.first, next, Table.encode_reversed(held, producer.tables?)})

  # The frame that follows wakes the forwarder, which then starts its timer.
  defp notice_burst(%{tick: {tick, first}} = producer, next) do
    now = System.monotonic_time(:millisecond)
    if next - first >= @burst and producer.journal != nil, do: Pace.hold(producer.pace)
    if now == tick, do: producer, else: %{producer | tick: {now, next}}
  end

  defp next_batch(number, bytes, producer) do
    pace = Pace.read(producer.pace)
    room = if pace == :holding or producer.journal == nil, do: min(bytes, 2 * @max_listed_size), else: 0
    producer = %{producer | first: number, bytes: bytes, room: room}
    {if(pace == :halted, do: :halt, else: :cont), {[], number, 0, producer}}
  end
end
