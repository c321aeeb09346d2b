defmodule Beamline.Source do
  @moduledoc false
  # The enumerable that a caller streams to a method. It runs in the caller, one item at a time, and only while the method has
  # given credit. An event always goes before the next item, so a method that has returned stops the enumerable at once.

  alias Beamline.{Credit, Frame, Reply}

  # The items take turns under another key than their call. Its cancellation then neither waits for them nor withdraws them.
  @transfer_bit 2 ** 61

  # `next` is `{:new, enumerable}`, a continuation, `:exhausted`, or `:closed` once nothing more is sent. `items` were
  # taken, but not sent yet.
  defstruct [:next, items: [], credit: Credit.none()]

  @type t :: %__MODULE__{}
  @typedoc "The event `{:source_failed, caught}` has what the enumerable has raised, thrown or exited with."
  @type event :: Reply.event()

  @doc "Returns the source at this position of the arguments, and the arguments to send."
  @spec split(list(), non_neg_integer()) :: {t(), list()}
  def split(arguments, position) do
    enumerable = Enum.at(arguments, position)

    Enumerable.impl_for(enumerable) ||
      raise ArgumentError,
            "argument #{position + 1} is streamed, so it must be an enumerable; put a lone item in a list"

    {%__MODULE__{next: {:new, enumerable}}, List.replace_at(arguments, position, %{beamline_source: 0})}
  end

  @doc "Returns the name under which a function is called. An Elixir replica knows no sources, and has no such function."
  @spec wire_name(atom(), t() | nil) :: atom()
  def wire_name(function, nil), do: function
  def wire_name(function, _source), do: :"#{function} with a source"

  @doc "Sends the items of a call that has no sink, from its first demand on. Returns the event that ends the call."
  @spec run(t(), Reply.handle(), binary(), timeout()) :: event()
  def run(source, handle, demand, timeout) do
    {{kind, _contents} = event, source} = source |> add_demand(demand) |> await(handle, timeout)
    if kind in [:timeout, :source_failed], do: Reply.cancel(handle)
    close(source)
    event
  end

  @spec add_demand(t(), binary()) :: t()
  def add_demand(source, term), do: %{source | credit: Credit.add(source.credit, Frame.value(term))}

  @doc "Sends items until there is an event for the caller. The timeout starts again with each sign of progress."
  @spec await(t() | nil, Reply.handle(), timeout()) :: {event(), t() | nil}
  def await(nil, handle, timeout), do: {Reply.await(handle, timeout), nil}

  def await(source, handle, timeout) do
    ready? = source.next != :closed and Credit.any?(source.credit)

    case Reply.await(handle, if(ready?, do: 0, else: timeout)) do
      {:demand, term} ->
        source |> add_demand(term) |> await(handle, timeout)

      {:end, _term} ->
        {{:timeout, nil}, source}

      {:timeout, nil} when ready? ->
        with %__MODULE__{} = source <- step(source, handle), do: await(source, handle, timeout)

      event ->
        {event, source}
    end
  end

  defp step(%{items: [item | items]} = source, {server, id, _ref}) do
    term = Frame.term(item)
    write(server, id, Frame.wrap(:item, id, term))
    %{source | items: items, credit: Credit.spend(source.credit, 1, IO.iodata_length(term))}
  rescue
    too_large -> {{:source_failed, {:error, too_large, __STACKTRACE__}}, source}
  end

  defp step(%{next: :exhausted} = source, {server, id, _ref}) do
    write(server, id, Frame.encode(:end, id, nil))
    %{source | next: :closed}
  end

  defp step(source, handle) do
    take(source.next)
  catch
    # The enumerable has cleaned up after itself.
    class, reason -> {{:source_failed, {class, reason, __STACKTRACE__}}, %{source | next: :closed}}
  else
    {:suspended, [], next} -> %{source | next: next}
    {:suspended, items, next} -> step(%{source | next: next, items: Enum.reverse(items)}, handle)
    # `Stream.take/2` hands its last item over this way.
    {_done_or_halted, items} -> step(%{source | next: :exhausted, items: Enum.reverse(items)}, handle)
  end

  defp take({:new, enumerable}), do: Enumerable.reduce(enumerable, {:cont, []}, &{:suspend, [&1 | &2]})
  defp take(next), do: next.({:cont, []})

  defp write(server, id, frame), do: send(server, {:write, Bitwise.bxor(id, @transfer_bit), frame})

  @doc "Halts an enumerable that has begun and not ended, which runs its clean-up."
  @spec close(t() | nil) :: term()
  def close(%{next: next}) when is_function(next), do: next.({:halt, []})
  def close(_source), do: :ok
end
