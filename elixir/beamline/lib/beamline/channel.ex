defmodule Beamline.Channel do
  @moduledoc false
  # One end of the channel between a client and a replica, as in `crates/service/src/channel`. Small frames share a
  # message, and large ones take turns in parts. Sending never suspends the owner, even if the other node is frozen.

  alias Beamline.{Frame, Transfers}

  @max_small_size 32 * 1024
  @max_transfers 8
  # A part joins the queue after this many bytes of small frames. Streams can keep that queue from ever being empty.
  @max_passed_size 256 * 1024
  # The owner sends when its mailbox is empty, or after this many messages.
  @max_events 128
  @max_delay 100
  # How often the owner lets other processes add to a batch, and after how many microseconds it stops doing so. On a
  # busy VM, a single yield can take that long.
  @max_yields 16
  @max_gather_time 500
  # A sweep for withdrawn calls reads all unsent messages, so withdrawals are collected for this long.
  @sweep_interval 50

  # `unsent` holds finished messages, and `transfers` the large frames. `delay` is above zero while the connection
  # is busy. `incoming` has the incomplete frames of the other end. `due_at` is when the batch stops gathering frames.
  # `passed` counts the bytes of small frames since the last part.
  defstruct [:peer, :token, :due_at, batch: [], size: 0, passed: 0, events: 0, yields: 0] ++
              [unsent: :queue.new(), transfers: [], delay: 0, incoming: %{}, withdrawn: %{}, swept_at: nil]

  @type t :: %__MODULE__{}

  @doc "Adds the frames of one call. They stay behind its earlier frames."
  @spec push(t(), non_neg_integer(), iodata()) :: t()
  def push(%{transfers: [], size: size} = channel, _id, frame) when size + byte_size(frame) < @max_small_size,
    do: %{channel | batch: [channel.batch | frame], size: size + byte_size(frame)}

  def push(channel, id, frames) do
    case Transfers.push(channel.transfers, id, frames) do
      {:small, size} ->
        channel = %{channel | batch: [channel.batch | frames], size: channel.size + size}
        if channel.size >= @max_small_size, do: close_batch(channel), else: channel

      {:large, transfers} ->
        %{channel | transfers: transfers}
    end
  end

  @doc "Drops the frames of a call that have not begun to travel. Sending them would make an overload outlast its load."
  @spec withdraw(t(), non_neg_integer()) :: t()
  def withdraw(channel, id) do
    {_progress, transfers} = Transfers.withdraw(channel.transfers, id)
    withdrawn = if :queue.is_empty(channel.unsent), do: %{}, else: Map.put(channel.withdrawn, id, :not_found)
    %{channel | transfers: transfers, withdrawn: withdrawn}
  end

  @doc "Returns the number of bytes that wait to be sent."
  @spec queued(t()) :: non_neg_integer()
  def queued(channel),
    do: channel.size + IO.iodata_length(:queue.to_list(channel.unsent)) + Transfers.size(channel.transfers)

  defp sweep(%{withdrawn: withdrawn} = channel) when withdrawn == %{}, do: channel

  defp sweep(channel) do
    now = System.monotonic_time(:millisecond)

    if channel.swept_at == nil or now - channel.swept_at >= @sweep_interval do
      {unsent, _withdrawn} = Enum.flat_map_reduce(:queue.to_list(channel.unsent), channel.withdrawn, &sweep_batch/2)
      %{channel | unsent: :queue.from_list(unsent), withdrawn: %{}, swept_at: now}
    else
      channel
    end
  end

  defp sweep_batch(batch, withdrawn) do
    {frames, _buffer} = Frame.decode(Frame.empty_buffer(), batch)

    case Enum.flat_map_reduce(frames, withdrawn, &sweep_frame/2) do
      {[], withdrawn} ->
        {[], withdrawn}

      {kept, withdrawn} when length(kept) == length(frames) ->
        {[batch], withdrawn}

      {kept, withdrawn} ->
        {[IO.iodata_to_binary(for {kind, id, term} <- kept, do: Frame.wrap(kind, id, term))], withdrawn}
    end
  end

  defp sweep_frame({kind, id, _term} = frame, withdrawn) do
    case withdrawn do
      %{^id => _} when kind in [:call, :stream, :return, :raise, :item, :items] -> {[], %{withdrawn | id => :dropped}}
      %{^id => :dropped} when kind in [:demand, :cancel] -> {[], withdrawn}
      _ -> {[frame], withdrawn}
    end
  end

  @doc "Returns the result of a `GenServer` callback for a state with a `:channel`. On `:timeout`, call `flush_soon/2`."
  @spec continue(state) :: {:noreply, state, timeout()} when state: %{:channel => t(), optional(atom()) => term()}
  def continue(%{channel: channel} = state) do
    cond do
      channel.peer == nil or idle?(channel) -> {:noreply, state, :infinity}
      channel.events >= @max_events -> continue(%{state | channel: flush(channel)})
      true -> {:noreply, %{state | channel: count_event(channel)}, channel.delay}
    end
  end

  defp count_event(channel),
    do: %{channel | events: channel.events + 1, due_at: channel.due_at || now() + @max_gather_time}

  defp now, do: System.monotonic_time(:microsecond)

  defp idle?(channel), do: channel.size == 0 and channel.transfers == [] and :queue.is_empty(channel.unsent)

  @doc """
  Flushes, or first lets the processes that are ready run, once for each other call in progress. Their frames can then
  share the message. This waits for no timer.
  """
  @spec flush_soon(t(), integer()) :: t()
  def flush_soon(channel, other_calls) do
    if channel.yields < min(other_calls, @max_yields) and gathering?(channel) do
      :erlang.yield()
      %{channel | yields: channel.yields + 1}
    else
      flush(channel)
    end
  end

  @doc "Flushes unless the batch is still gathering. Incoming messages could otherwise hold it back."
  @spec flush_if_due(t()) :: t()
  def flush_if_due(channel), do: if(gathering?(channel), do: channel, else: flush(channel))

  defp gathering?(%{size: size, transfers: [], due_at: due_at}) when size > 0 and due_at != nil, do: now() < due_at
  defp gathering?(_channel), do: false

  @doc "Sends all small frames and one part, as far as the connection takes them."
  @spec flush(t()) :: t()
  def flush(%{peer: nil} = channel), do: channel

  def flush(channel) do
    channel = %{channel | events: 0, yields: 0, due_at: nil} |> close_batch() |> sweep() |> send_unsent()
    if channel.delay == 0, do: channel |> take_part() |> send_unsent(), else: channel
  end

  defp close_batch(%{size: 0} = channel), do: channel
  defp close_batch(%{transfers: []} = channel), do: enqueue(%{channel | batch: [], size: 0}, channel.batch)

  defp close_batch(channel) do
    channel = enqueue(%{channel | batch: [], size: 0, passed: channel.passed + channel.size}, channel.batch)
    if channel.passed >= @max_passed_size, do: take_part(channel), else: channel
  end

  defp enqueue(channel, frames), do: %{channel | unsent: :queue.in(IO.iodata_to_binary(frames), channel.unsent)}

  defp send_unsent(channel) do
    with {{:value, frames}, rest} <- :queue.out(channel.unsent),
         :ok <- :erlang.send(channel.peer, {channel.token, frames}, [:nosuspend, :noconnect]) do
      send_unsent(%{channel | unsent: rest})
    else
      {:empty, _} -> %{channel | delay: 0}
      # Without a connection, the owner's monitor is about to fire.
      _busy -> %{channel | delay: min(channel.delay + 1, @max_delay)}
    end
  end

  defp take_part(%{transfers: []} = channel), do: channel

  defp take_part(channel) do
    {part, transfers} = Transfers.take_part(channel.transfers)
    enqueue(%{channel | transfers: transfers, passed: 0}, part)
  end

  @doc "Returns the frames that a message contains or completes. Raises if the other end breaks the protocol."
  @spec read(t(), binary()) :: {[{atom(), non_neg_integer(), binary()}], t()}
  def read(channel, batch) do
    {frames, {"", _}} = Frame.decode(Frame.empty_buffer(), batch)
    if List.keymember?(frames, :part, 0), do: Enum.flat_map_reduce(frames, channel, &join/2), else: {frames, channel}
  end

  defp join({:part, id, bytes}, channel) do
    {frames, buffer} = Frame.decode(Map.get(channel.incoming, id, Frame.empty_buffer()), bytes)

    incoming =
      if elem(buffer, 0) == "", do: Map.delete(channel.incoming, id), else: Map.put(channel.incoming, id, buffer)

    if map_size(incoming) > @max_transfers, do: raise("the other end sent too many large terms at once")
    {frames, %{channel | incoming: incoming}}
  end

  defp join(frame, channel), do: {[frame], channel}
end
