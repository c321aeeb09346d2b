defmodule Beamline.Transfers do
  @moduledoc false
  # The large frames that a port or a channel is sending. They take turns in parts, so that none holds up other calls.

  alias Beamline.Frame

  @max_small_size 32 * 1024
  @part_size 64 * 1024
  @max_transfers 8

  @type t :: [{id :: non_neg_integer(), [binary()]}]

  @doc "Takes the frames of a call if they are large, or must stay behind large ones. Otherwise returns their size."
  @spec push(t(), non_neg_integer(), iodata()) :: {:large, t()} | {:small, non_neg_integer()}
  def push(transfers, id, frames) do
    size = IO.iodata_length(frames)

    case List.keyfind(transfers, id, 0) do
      nil when size <= @max_small_size -> {:small, size}
      nil -> {:large, transfers ++ [{id, :erlang.iolist_to_iovec(frames)}]}
      {^id, binaries} -> {:large, List.keyreplace(transfers, id, 0, {id, binaries ++ :erlang.iolist_to_iovec(frames)})}
    end
  end

  @doc "Returns the next part, as a frame."
  @spec take_part(t()) :: {iodata(), t()}
  def take_part([{id, binaries} | others]) do
    {part, rest} = take_bytes(binaries, @part_size, [])
    transfers = if rest == [], do: others, else: List.insert_at(others, @max_transfers - 1, {id, rest})
    {Frame.wrap(:part, id, part), transfers}
  end

  defp take_bytes([], _size, taken), do: {taken, []}

  defp take_bytes([binary | rest], size, taken) when byte_size(binary) <= size,
    do: take_bytes(rest, size - byte_size(binary), [taken, binary])

  defp take_bytes([binary | rest], size, taken) do
    {[taken, binary_part(binary, 0, size)], [binary_part(binary, size, byte_size(binary) - size) | rest]}
  end
end
