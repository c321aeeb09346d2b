defmodule Beamline.Replica.Forwarder do
  @moduledoc false
  # The process between a stream's worker and its session. If the worker pauses or exits while it holds items, this takes them
  # from the `Journal`.
  #
  # All of the worker's messages for the session pass through here, so that none overtakes an item. So does its exit.

  alias Beamline.{Frame, Table}
  alias Beamline.Replica.{Journal, Pace}

  # The last items of a burst wait for this many milliseconds.
  @hold_time 1

  # `next` is the number of the first item that has not been passed on. With `gap?`, the journal has items that must wait
  # for a frame on its way here. The worker may have paused since, so the timer goes on.
  defstruct [:session, :id, :pace, :journal, :tables?, must_announce?: true, next: 0, gap?: false]

  @typedoc "A frame's kind, its number of items, and its term."
  @type message :: {:produced, id :: integer(), :item | :items, count :: non_neg_integer(), term :: iodata()}

  @doc "Starts the forwarder of the calling worker. The placeholder of the sink says whether the reader knows tables."
  @spec start(map(), term()) :: {pid(), Journal.t()}
  def start(%{session: session, id: id, pace: pace}, sink) do
    worker = self()

    forwarder = %__MODULE__{
      session: session,
      id: id,
      pace: pace,
      journal: Journal.new(),
      tables?: match?(%{tables: true}, sink)
    }

    pid =
      spawn(fn ->
        Process.monitor(session)
        Process.monitor(worker)
        await(forwarder)
      end)

    Journal.leave_to(forwarder.journal, pid)
    {pid, forwarder.journal}
  end

  defp await(forwarder) do
    timeout = if forwarder.gap? or Pace.read(forwarder.pace) == :holding, do: @hold_time, else: :infinity

    receive do
      message -> handle(message, forwarder)
    after
      timeout ->
        Pace.release(forwarder.pace)
        forwarder |> recover() |> await()
    end
  end

  defp handle({:list, first, next, term}, %{next: first} = forwarder),
    do: forwarder |> pass_on(:items, next - first, term) |> await()

  # Some of these items have already come from the journal.
  defp handle({:list, first, _next, term}, forwarder) do
    items = term |> :erlang.binary_to_term() |> Table.to_list() |> Enum.drop(forwarder.next - first)
    items |> :lists.reverse() |> pass_on_held(forwarder) |> await()
  end

  defp handle({:alone, term}, forwarder) do
    # A reader of 0.1.7 only lets its window grow after an `ITEMS` frame.
    forwarder =
      if forwarder.must_announce?, do: pass_on(forwarder, :items, 0, :erlang.term_to_binary([])), else: forwarder

    forwarder |> pass_on(:item, 1, term) |> await()
  end

  defp handle({:DOWN, _ref, _, session, _reason}, %{session: session}), do: :ok

  defp handle({:DOWN, _ref, _, _worker, reason}, %{id: id} = forwarder),
    do: handle({:done, id, :error, Frame.encode(:raise, id, {:exit, reason, []})}, forwarder)

  defp handle({:done, _id, ending, _frame} = message, forwarder) do
    # A worker that is killed at its very start takes the journal along.
    if ending == :error and forwarder.next > 0, do: recover(forwarder)
    send(forwarder.session, message)
  end

  defp handle({:"ETS-TRANSFER", _journal, _worker, nil}, forwarder), do: await(forwarder)

  defp handle(call_for_credit, forwarder) do
    send(forwarder.session, call_for_credit)
    await(forwarder)
  end

  defp recover(forwarder) do
    {held, gap?} = Journal.read(forwarder.journal, forwarder.next)
    pass_on_held(held, %{forwarder | gap?: gap?})
  end

  defp pass_on_held([], forwarder), do: forwarder

  defp pass_on_held(held, forwarder),
    do: pass_on(forwarder, :items, length(held), Table.encode_reversed(held, forwarder.tables?))

  defp pass_on(forwarder, kind, count, term) do
    send(forwarder.session, {:produced, forwarder.id, kind, count, term})
    %{forwarder | next: forwarder.next + count, must_announce?: false}
  end
end
