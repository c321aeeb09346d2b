defmodule Beamline.Subscription.RecentEvents do
  @moduledoc false
  # The events that a reader has just received, for the subscriptions that were still passing on earlier ones.
  #
  # An event is found by the cursor before it. A cursor has a tag, so no chain leads from one history into another after
  # a restore. There are two generations, and each can exceed these limits by one page.

  @max_events 1024
  @max_bytes 1024 * 1024
  @page_size 64

  defstruct young: %{}, old: %{}, bytes: 0

  @type t :: %__MODULE__{}

  @doc "Adds the events that follow a cursor, with the time of their arrival."
  @spec put(t(), String.t() | :oldest, [map()], integer()) :: t()
  def put(recent, cursor, events, time) do
    recent = if map_size(recent.young) >= @max_events or recent.bytes >= @max_bytes, do: age(recent), else: recent
    cursors = [cursor | Enum.map(events, & &1.cursor)]
    young = for {before, event} <- Enum.zip(cursors, events), into: recent.young, do: {before, {event, time}}
    %{recent | young: young, bytes: recent.bytes + :erlang.external_size(events)}
  end

  @doc "Returns the next events after a cursor, as far as they have arrived after `since`."
  @spec page(t(), String.t() | :oldest, integer()) :: [map()]
  def page(recent, cursor, since), do: take(recent, cursor, since, @page_size)

  @doc "Drops the old generation."
  @spec age(t()) :: t()
  def age(recent), do: %__MODULE__{old: recent.young}

  defp take(_recent, _cursor, _since, 0), do: []

  defp take(recent, cursor, since, count) do
    case Map.get(recent.young, cursor) || Map.get(recent.old, cursor) do
      {event, time} when time > since -> [event | take(recent, event.cursor, since, count - 1)]
      _missing_or_outdated -> []
    end
  end
end
