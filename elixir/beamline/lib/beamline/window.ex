defmodule Beamline.Window do
  @moduledoc false
  # How far a reader lets its producer run ahead, with the rules of `crates/service/src/flow/window.rs`. Times are in
  # milliseconds.

  alias Beamline.Credit

  @first_size Credit.first_window()
  @max_size 65_536
  @bulk_size 256
  @bulk_growth 8
  @returned_bytes div(Credit.max_bytes(), 4)
  @min_quick_time 50
  @max_quick_time 500

  # `ahead` counts the items that were asked for, but not read yet. `bytes` is what to give back.
  defstruct [:renewed_at, :quick_time, bytes: 0, size: @first_size, ahead: @first_size, waited?: false]

  @type t :: %__MODULE__{}

  @doc "Starts when the first frame has arrived. The wait for that stands for the round trip."
  @spec new(integer(), integer()) :: t()
  def new(asked_at, now),
    do: %__MODULE__{renewed_at: now, quick_time: (2 * (now - asked_at)) |> max(@min_quick_time) |> min(@max_quick_time)}

  @doc "Records that the reader has run out of items."
  @spec record_wait(t()) :: t()
  def record_wait(window), do: %{window | waited?: true}

  @doc "Records that the reader begins a frame."
  @spec record_frame(t(), non_neg_integer()) :: t()
  def record_frame(window, size), do: %{window | bytes: window.bytes + Credit.charge(size)}

  @doc "Returns the number of items after which the next demand is due at the latest."
  @spec until_due(t()) :: pos_integer()
  def until_due(window), do: max(window.ahead - div(window.size, 2), 1)

  @doc "Records that items were read, and returns the demand to send, if one is due."
  @spec record_items(t(), non_neg_integer(), (() -> integer())) :: {Credit.demand() | nil, t()}
  def record_items(window, count, now) do
    window = %{window | ahead: window.ahead - count}
    if half_read?(window) or window.bytes >= @returned_bytes, do: renew(window, now.()), else: {nil, window}
  end

  defp renew(%{bytes: bytes} = window, now) do
    size = next_size(window, now - window.renewed_at)
    items = max(size - window.ahead, 0)
    {{items, bytes}, %{window | size: size, ahead: window.ahead + items, bytes: 0, waited?: false, renewed_at: now}}
  end

  defp next_size(window, elapsed) do
    cond do
      half_read?(window) and window.waited? and elapsed <= window.quick_time -> min(grow(window.size), @max_size)
      elapsed > 4 * window.quick_time -> max(div(window.size, 2), @first_size)
      true -> window.size
    end
  end

  defp grow(size) when size < @bulk_size, do: 2 * size
  defp grow(size), do: @bulk_growth * size

  defp half_read?(window), do: window.ahead <= div(window.size, 2)
end
