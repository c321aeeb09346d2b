defmodule Beamline.Service.Distance do
  @moduledoc false
  # The rules that keep calls near, and let them spill over. `crates/service/src/client/distance.rs` has the same ones,
  # and explains them. Times are in microseconds.

  alias Beamline.Service.{Choice, Failures, Headroom}

  @tolerance 10_000
  @min_burst 16
  @burst_factor 4
  @slow_factor 4
  @lag_factor 3
  @trial_interval 100
  @past_memory 30_000_000

  @type link :: %{
          :load => Choice.load(),
          :round_trip => non_neg_integer() | nil,
          optional(atom()) => term()
        }

  @doc "Returns the link for a call without a key."
  @spec choose([link()], integer(), (() -> boolean())) :: link() | nil
  def choose(links, now, trial? \\ &trial?/0) do
    if any_far?(links),
      do: links |> Enum.sort_by(&(&1.round_trip || -1)) |> choose_by_tier(now, trial?),
      else: Choice.less_busy(links, now)
  end

  @doc "Returns whether `link` is much farther away than `near`, and has room for a call."
  @spec can_spill?(link(), link(), integer()) :: boolean()
  def can_spill?(near, link, now),
    do: farther?(link.round_trip, near.round_trip) and not Headroom.full?(link.load, Choice.calls(link.load), now)

  @doc "Returns whether any link is long enough to be farther than another."
  @spec any_far?([link()]) :: boolean()
  def any_far?([%{round_trip: time} | _links]) when is_integer(time) and time >= @tolerance, do: true
  def any_far?([_link | links]), do: any_far?(links)
  def any_far?([]), do: false

  defp farther?(one, other), do: one != nil and other != nil and one >= other + @tolerance

  # `:rand` would change the caller's own random numbers.
  defp trial?, do: :erlang.phash2(:erlang.unique_integer(), @trial_interval) == 0

  defp choose_by_tier(sorted, now, trial?) do
    nearest = Enum.find_value(sorted, & &1.round_trip)

    case Enum.split_while(sorted, &(not farther?(&1.round_trip, nearest))) do
      {tier, []} ->
        Choice.less_busy(tier, now)

      {tier, rest} ->
        near = Choice.less_busy(tier, now)
        far = choose_by_tier(rest, now, trial?)
        if spills?(outlook(near, now), outlook(far, now), far.round_trip - nearest, trial?), do: far, else: near
    end
  end

  defp outlook(link, now) do
    calls = Choice.calls(link.load)
    headroom = Headroom.read(link.load, calls, now)
    calls = Headroom.without_streams(link.load, calls)
    stalled_for = if calls > 0, do: Headroom.stalled_for(link.load, now), else: 0

    %{
      calls: calls,
      full?: headroom.full?,
      errors: if(now < headroom.errors_expiry, do: headroom.errors, else: 0),
      past_errors: if(now < headroom.errors_expiry + @past_memory, do: headroom.errors, else: 0),
      tried?: calls > 0 or headroom.concurrency > 0 or headroom.errors > 0,
      shortest: Choice.estimate(link.load, now) |> min(headroom.lasting_duration) |> max(stalled_for),
      longest: headroom.longest,
      mean: headroom.mean,
      lag: headroom.lag,
      concurrency: headroom.concurrency,
      pace: headroom.pace
    }
  end

  defp spills?(near, far, detour, trial?) do
    # A replica that has been failing is tried again with one call at a time.
    errors = if near.calls == 0, do: near.errors, else: near.past_errors

    cond do
      Failures.worse?(errors, far.past_errors) -> true
      far.full? or Failures.worse?(far.past_errors, near.past_errors) -> false
      true -> near.full? or burst?(near, far, detour) or lags?(near, far, detour) or slower?(near, far, detour, trial?)
    end
  end

  defp burst?(near, far, detour),
    do:
      near.calls >= max(@min_burst, @burst_factor * near.concurrency) and near.pace * (near.calls - far.calls) > detour

  defp lags?(near, far, detour) do
    room? = far.calls < 2 * far.concurrency or (far.calls == 0 and far.past_errors == 0)
    room? and near.lag > detour + @lag_factor * max(far.mean - detour, 0)
  end

  defp slower?(near, far, detour, trial?) do
    cond do
      near.shortest <= detour or far.calls + 1 >= @slow_factor * (near.calls + 1) -> false
      far.longest > 0 and near.shortest > far.longest + div(far.longest, 4) -> true
      true -> not far.tried? or (far.past_errors == 0 and trial?.())
    end
  end
end
