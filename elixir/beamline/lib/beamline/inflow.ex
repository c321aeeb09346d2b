defmodule Beamline.Inflow do
  @moduledoc false
  # The items that have reached a stream's caller, and its demand for more. It hands them out in runs that end where a demand
  # is due, so that an item costs no work of its own.

  alias Beamline.{Frame, Packing, Reply, StructDefaults, Table, Window}

  # `taken` is the length of the last run. It only counts as read once the consumer asks for more.
  defstruct [:handle, :codec, :window, items: [], left: 0, taken: 0]

  @type t :: %__MODULE__{}

  @doc "Starts when the first event has arrived, which was asked for at this time in milliseconds."
  @spec new(Reply.handle() | nil, Packing.codec() | nil, integer()) :: t()
  def new(handle, codec, asked_at), do: %__MODULE__{handle: handle, codec: codec, window: Window.new(asked_at, now())}

  @doc "Adds a frame, once `take/1` has returned no items."
  @spec put(t(), :item | :items, iodata()) :: t()
  def put(inflow, kind, term) do
    value = Packing.reply(term, inflow.codec)
    items = if kind == :item, do: [value], else: to_list(value, inflow.codec)
    window = Window.record_frame(inflow.window, IO.iodata_length(term))
    %{inflow | items: items, left: length(items), window: window}
  end

  # The structs of a table only exist from here on.
  defp to_list({_columns, _rows} = table, %{structs: plan}), do: table |> Table.to_list() |> StructDefaults.fill(plan)
  defp to_list(items, _codec), do: Table.to_list(items)

  @spec record_wait(t()) :: t()
  def record_wait(inflow), do: %{inflow | window: Window.record_wait(inflow.window)}

  @doc "Returns the next items, and renews the demand if that is due."
  @spec take(t()) :: {list(), t()}
  def take(%{left: left} = inflow) do
    window = renew(inflow)
    count = min(left, Window.until_due(window))
    {run, items} = if count == left, do: {inflow.items, []}, else: :lists.split(count, inflow.items)
    {run, %{inflow | items: items, left: left - count, taken: count, window: window}}
  end

  defp renew(%{taken: 0} = inflow), do: inflow.window

  defp renew(%{handle: {server, id, _ref}} = inflow) do
    {demand, window} = Window.record_items(inflow.window, inflow.taken, &now/0)
    if demand, do: send(server, {:write, id, Frame.encode(:demand, id, demand)})
    window
  end

  defp now, do: System.monotonic_time(:millisecond)
end
