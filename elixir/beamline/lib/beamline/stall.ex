defmodule Beamline.Stall do
  @moduledoc false
  # Decides whether a program that does not confirm a cancellation is stuck. It reads no clock, and times are in milliseconds.
  #
  # A program that reports starved calls itself confirms at once, unless its reader or all its workers are blocked. That only
  # needs a restart if another call waits too, or if it never ends. With a `:cancel_timeout`, it reports nothing, and gets that time.

  @default_limit 5000
  @max_time 300_000

  # `shared_since` is when a second call began to wait next to an unconfirmed cancellation.
  defstruct [:shared_since, limit: @default_limit, reports_stuck?: false]

  @type t :: %__MODULE__{}

  @doc "Returns the rule for a `:cancel_timeout`, which can be `nil`."
  @spec new(timeout() | nil) :: t()
  def new(nil), do: %__MODULE__{reports_stuck?: true}
  def new(limit), do: %__MODULE__{limit: limit}

  @doc "Checks the pending calls of `Beamline.Server`."
  @spec check(t(), map(), integer()) :: {:ok, t()} | :stuck
  def check(stall, pending, now) do
    case for {_id, {:cancelled, time}} <- pending, do: time do
      [] -> {:ok, %{stall | shared_since: nil}}
      times -> judge(stall, now - Enum.min(times), map_size(pending), now)
    end
  end

  defp judge(%{limit: :infinity} = stall, _age, _calls, _now), do: {:ok, stall}
  defp judge(%{reports_stuck?: false, limit: limit}, age, _calls, _now) when age > limit, do: :stuck
  defp judge(%{reports_stuck?: true}, age, _calls, _now) when age > @max_time, do: :stuck
  defp judge(stall, _age, 1, _now), do: {:ok, %{stall | shared_since: nil}}

  defp judge(stall, age, _calls, now) do
    since = stall.shared_since || now
    if min(age, now - since) > stall.limit, do: :stuck, else: {:ok, %{stall | shared_since: since}}
  end
end
