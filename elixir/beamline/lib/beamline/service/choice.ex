defmodule Beamline.Service.Choice do
  @moduledoc false
  # The rules that choose among replicas that are equally near. `choice.rs` and `latency.rs` in `crates/service/src/client`
  # have the same ones, and explain the numbers. Times are in microseconds.

  alias Beamline.Service.Failures

  @slow_factor 4
  @latency_tolerance 1000
  @min_memory 1_000_000
  @max_memory 10_000_000

  # The fields of a load.
  @calls 1
  @latency 2
  @expiry 3
  @failures 4
  @failures_expiry 5

  @typedoc "How busy a replica is. Its link writes this, and callers read it."
  @type load :: :atomics.atomics_ref()
  @typedoc "The durations of the last three calls."
  @type samples :: {integer(), integer(), integer()}

  @spec new_load() :: load()
  def new_load, do: :atomics.new(5, [])

  @spec add_calls(load(), integer()) :: :ok
  def add_calls(load, count), do: :atomics.add(load, @calls, count)

  @doc "Counts a new call, and returns the number of those ahead of it."
  @spec add_call(load()) :: non_neg_integer()
  def add_call(load), do: max(:atomics.add_get(load, @calls, 1) - 1, 0)

  @spec calls(load()) :: non_neg_integer()
  def calls(load), do: max(:atomics.get(load, @calls), 0)

  @spec put_calls(load(), non_neg_integer()) :: :ok
  def put_calls(load, count), do: :atomics.put(load, @calls, count)

  @spec put_failures(load(), Failures.t()) :: :ok
  def put_failures(load, failures) do
    :atomics.put(load, @failures_expiry, failures.expires_at)
    :atomics.put(load, @failures, failures.count)
  end

  @doc "Adds a call's duration to the samples, and publishes the estimate."
  @spec record(load(), samples(), integer(), integer()) :: samples()
  def record(load, {newest, older, _oldest}, duration, now) do
    samples = {duration, newest, older}
    latency = duration |> min(newest) |> min(older)
    :atomics.put(load, @latency, latency)
    :atomics.put(load, @expiry, now + min(max(10 * latency, @min_memory), @max_memory))
    samples
  end

  @doc "Returns the less busy of two random links."
  @spec less_busy([link], integer()) :: link | nil when link: %{:load => load(), optional(atom()) => term()}
  def less_busy([], _now), do: nil
  def less_busy([link], _now), do: link

  def less_busy(links, now) do
    count = length(links)
    # `:rand` would change the caller's own random numbers.
    random = :erlang.phash2({now, :erlang.unique_integer()})
    first = rem(random, count)
    one = :lists.nth(first + 1, links)
    other = :lists.nth(rem(first + 1 + rem(div(random, count), count - 1), count) + 1, links)
    one_latency = estimate(one.load, now)
    other_latency = estimate(other.load, now)
    one_failures = failures(one.load, now)
    other_failures = failures(other.load, now)

    cond do
      Failures.worse?(one_failures, other_failures) -> other
      Failures.worse?(other_failures, one_failures) -> one
      cost(one.load, one_latency, other_latency) <= cost(other.load, other_latency, one_latency) -> one
      true -> other
    end
  end

  @doc "Returns the recent failures, or zero if the replica is due for a trial."
  @spec failures(load(), integer()) :: integer()
  def failures(load, now) do
    count = :atomics.get(load, @failures)
    if count > 0 and now < :atomics.get(load, @failures_expiry), do: count, else: 0
  end

  @doc "Returns the shortest recent duration, or zero if there is no recent one."
  @spec estimate(load(), integer()) :: integer()
  def estimate(load, now), do: if(now < :atomics.get(load, @expiry), do: :atomics.get(load, @latency), else: 0)

  defp cost(load, latency, other_latency) do
    calls = calls(load) + 1
    if latency > @slow_factor * other_latency + @latency_tolerance, do: @slow_factor * calls, else: calls
  end

  @doc "Returns the link with the highest rank for a key."
  @spec by_key([link], binary()) :: link | nil when link: %{:node => node(), optional(atom()) => term()}
  def by_key([], _key), do: nil
  def by_key(links, key), do: Enum.max_by(links, &:erlang.md5([key, 0, Atom.to_string(&1.node)]))
end
