defmodule Beamline.Service.Headroom do
  @moduledoc false
  # What a client's calls have shown about how much more a replica can take. `crates/service/src/client/headroom.rs` has
  # the same rules, and explains the fields. A link keeps this struct, and publishes it for the callers. Times are in
  # microseconds.

  alias Beamline.Service.Failures

  @limit_memory 500_000
  @queue_tolerance 1000
  @assumed_pace 5000

  # The slots of `t:shared/0`.
  @concurrency 1
  @pace 2
  @lasting_duration 3
  @longest 4
  @limit 5
  @limit_expiry 6
  @errors 7
  @errors_expiry 8

  # `durations` has those of the last three calls.
  defstruct [:lone_duration, :successive_end, concurrency: 0, successive: {0, 0}, durations: {0, 0, 0}] ++
              [errors: %Failures{}]

  @type t :: %__MODULE__{}
  @type shared :: :atomics.atomics_ref()
  @type summary :: %{
          full?: boolean(),
          errors: integer(),
          errors_expiry: integer(),
          concurrency: integer(),
          pace: integer(),
          lasting_duration: integer(),
          longest: integer()
        }

  @spec new_shared() :: shared()
  def new_shared do
    shared = :atomics.new(8, [])
    # The monotonic clock can have any value, and no limit applies yet.
    :atomics.put(shared, @limit_expiry, :atomics.info(shared).min)
    publish(%__MODULE__{}, shared)
    shared
  end

  @doc "Records a call that has returned. `ahead` is the number of calls that the replica had when it was sent."
  @spec record_reply(t(), integer(), integer(), integer()) :: t()
  def record_reply(%{lone_duration: lone, concurrency: concurrency} = headroom, duration, ahead, now) do
    lone = if ahead > 0 and lone != nil, do: min(lone, duration), else: duration
    more? = ahead >= concurrency and duration <= lone + div(lone, 2) + @queue_tolerance
    concurrency = if more?, do: ahead + 1, else: concurrency
    record_duration(%{headroom | lone_duration: lone, concurrency: concurrency}, duration, now)
  end

  @doc "Records how long a call has taken, even if it was cancelled."
  @spec record_duration(t(), integer(), integer()) :: t()
  def record_duration(%{successive: {latest, _}, durations: {newest, older, _}} = headroom, duration, now) do
    durations = {duration, newest, older}

    if headroom.successive_end == nil or now >= headroom.successive_end + duration,
      do: %{headroom | durations: durations, successive: {duration, latest}, successive_end: now},
      else: %{headroom | durations: durations}
  end

  @doc "Publishes what the recorded durations show."
  @spec publish(t(), shared()) :: t()
  def publish(%{successive: {one, other}, durations: {first, second, third}} = headroom, shared) do
    pace = if headroom.lone_duration, do: div(headroom.lone_duration, max(headroom.concurrency, 1)), else: @assumed_pace
    :atomics.put(shared, @concurrency, headroom.concurrency)
    :atomics.put(shared, @pace, pace)
    :atomics.put(shared, @lasting_duration, min(one, other))
    :atomics.put(shared, @longest, first |> max(second) |> max(third))
    headroom
  end

  @doc "Records and publishes whether a call that has run has failed."
  @spec record_outcome(t(), shared(), boolean(), integer()) :: t()
  def record_outcome(headroom, shared, failed?, now) do
    errors = Failures.record(headroom.errors, failed?, now)
    :atomics.put(shared, @errors_expiry, errors.expires_at)
    :atomics.put(shared, @errors, errors.count)
    %{headroom | errors: errors}
  end

  @doc "Publishes that a call was refused for overload."
  @spec record_refusal(shared(), integer(), integer()) :: :ok
  def record_refusal(shared, ahead, now) do
    if not full?(shared, ahead, now) do
      :atomics.put(shared, @limit, ahead)
      :atomics.put(shared, @limit_expiry, now + @limit_memory)
    end

    :ok
  end

  @doc "Returns whether a replica with this many calls would probably refuse the next one."
  @spec full?(shared(), integer(), integer()) :: boolean()
  def full?(shared, calls, now), do: now < :atomics.get(shared, @limit_expiry) and calls >= :atomics.get(shared, @limit)

  @spec read(shared(), integer(), integer()) :: summary()
  def read(shared, calls, now) do
    %{
      full?: full?(shared, calls, now),
      errors: :atomics.get(shared, @errors),
      errors_expiry: :atomics.get(shared, @errors_expiry),
      concurrency: :atomics.get(shared, @concurrency),
      pace: :atomics.get(shared, @pace),
      lasting_duration: :atomics.get(shared, @lasting_duration),
      longest: :atomics.get(shared, @longest)
    }
  end
end
