defmodule Beamline.EventPages do
  @moduledoc false
  # Reads a stored entity's events, a page at a time. `crates/stored/src/client/events.rs` has the same rules.

  alias Beamline.{Route, StoredCall}
  alias Beamline.Service.LongPolls

  # `crates/stored/src/client/page_size.rs` explains these.
  @page_size 64
  @max_page_size 2048
  @target_bytes 256 * 1024
  @quick_ms 250

  # `idle?` says whether the last page was empty, and `interrupted?` whether a long poll has just failed. With
  # `skips_expired?`, a gap after the cursor is no error. While a reader looks for its start, its cursor is `:oldest`, and
  # then `{:whole_after, number}`. `size` is the number of events to ask for, if the reader is quick with the page that
  # came at the time `arrived`.
  defstruct [:cursor, :arrived, size: @page_size, idle?: false, interrupted?: false, skips_expired?: false]

  @type t :: %__MODULE__{
          cursor: String.t() | :oldest | {:whole_after, non_neg_integer()},
          arrived: integer() | nil,
          size: pos_integer(),
          idle?: boolean(),
          interrupted?: boolean(),
          skips_expired?: boolean()
        }

  @doc "Returns the place for a value of `:after`."
  @spec start(:oldest | String.t() | non_neg_integer()) :: t()
  def start(:oldest), do: %__MODULE__{cursor: :oldest, skips_expired?: true}
  def start(position), do: %__MODULE__{cursor: to_string(position)}

  @doc "Returns the next events, and the place after them. There can be none."
  @spec next(t(), {atom(), String.t()}, :terms | :typed, keyword()) :: {[map()], t()}
  def next(%{cursor: :oldest} = place, entity, _form, options) do
    {last, _tag} = Integer.parse(latest(entity, options))
    {[], %{place | cursor: {:whole_after, last}}}
  end

  # Each event has the retention of the release that emitted it, so a hole can be anywhere. This goes back one page.
  def next(%{cursor: {:whole_after, last}} = place, entity, _form, options) do
    start = max(last - size(place), 0)

    case last_expired_within(place, entity, start, last, options) do
      {nil, place} when start > 0 -> {[], %{place | cursor: {:whole_after, start}}}
      # The search says nothing about how quick the reader is.
      {gone, place} -> {[], %{place | cursor: to_string(gone || 0), size: @page_size}}
    end
  end

  # A request for events can wait for one, and so would not show how soon the entity has loaded.
  def next(%{interrupted?: true} = place, entity, _form, options) do
    StoredCall.load(entity, options)
    {[], %{place | interrupted?: false}}
  end

  def next(place, entity, form, options) do
    request = {:events, place.cursor, form}

    # Only an ordinary request waits through a failover, or counts against the timeout.
    case (place.idle? && long_poll(entity, request, options)) || read(entity, request, size(place), options) do
      :interrupted ->
        {[], %{place | idle?: false, interrupted?: true}}

      {:ok, []} ->
        {[], %{place | idle?: true}}

      {:ok, events} ->
        {events, resize(start(List.last(events).cursor), events)}

      {:error, :expired} when place.skips_expired? ->
        gone = last_expired(entity, String.to_integer(place.cursor), options)
        {[], %{place | cursor: to_string(gone), idle?: false}}

      {:error, gap} ->
        fail(gap, place.cursor)
    end
  end

  @doc "Returns the cursor of the entity's last event."
  @spec latest({atom(), String.t()}, keyword()) :: String.t()
  def latest(entity, options), do: StoredCall.ask(entity, :last_event, options)

  defp read(entity, request, @page_size, options), do: StoredCall.ask(entity, request, options)

  defp read(entity, {:events, cursor, form}, size, options),
    do: StoredCall.ask(entity, {:many_events, cursor, form, size}, options)

  defp size(%{size: @page_size}), do: @page_size
  defp size(place), do: if(now() - place.arrived < @quick_ms, do: place.size, else: @page_size)

  defp resize(place, events) when length(events) < @page_size, do: %{place | size: @page_size}

  defp resize(place, events) do
    count = length(events)
    fitting = div(count * @target_bytes, :erlang.external_size(events))
    %{place | size: fitting |> min(2 * count) |> min(@max_page_size) |> max(@page_size), arrived: now()}
  end

  defp now, do: System.monotonic_time(:millisecond)

  defp long_poll({kind, id}, request, options) do
    {config, _timeout, _target} = Route.read(kind, [], Keyword.take(options, [:to]))
    config.service && LongPolls.call(config.service, {kind, :call, 2}, StoredCall.arguments(id, request))
  end

  defp last_expired_within(place, _entity, start, last, _options) when start >= last, do: {nil, place}

  # As JSON, an event costs its host the least, and needs no type.
  defp last_expired_within(place, entity, start, last, options) do
    case read(entity, {:events, to_string(start), :json}, size(place), options) do
      {:ok, []} ->
        {nil, place}

      {:ok, events} ->
        last_expired_within(resize(place, events), entity, List.last(events).number, last, options)

      {:error, :expired} ->
        gone = last_expired(entity, start, options)
        {later, place} = last_expired_within(place, entity, gone, last, options)
        {later || gone, place}

      {:error, gap} ->
        fail(gap, start)
    end
  end

  defp last_expired(entity, number, options), do: last_where(number + 1, &expired?(entity, &1, options))

  @spec fail(atom(), String.t() | non_neg_integer()) :: no_return()
  defp fail(gap, cursor), do: :erlang.error({:entity, gap, "cannot follow the events after #{cursor}: #{explain(gap)}"})

  defp explain(:expired),
    do: "the next one has expired or was erased; start with after: :oldest, or with after: :latest"

  defp explain(:restored), do: "the store lacks that event, and may have been restored"

  # With a tag that does not match, a host neither sends events nor waits for one.
  defp expired?(entity, number, options),
    do: StoredCall.ask(entity, {:events, "#{number - 1}-0", :terms}, options) == {:error, :expired}

  # Doubles and then halves its step. `holds?` is true up to some number, which is at least `known`.
  defp last_where(known, holds?, step \\ 1) do
    if holds?.(known + step), do: last_where(known + step, holds?, 2 * step), else: narrow(known, holds?, div(step, 2))
  end

  defp narrow(known, _holds?, 0), do: known

  defp narrow(known, holds?, step),
    do: narrow(if(holds?.(known + step), do: known + step, else: known), holds?, div(step, 2))
end
