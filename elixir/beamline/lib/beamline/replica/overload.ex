defmodule Beamline.Replica.Overload do
  @moduledoc false
  # Decides whether the call at the head of one function's queue runs or is refused. It reads no clock, and all times are
  # in microseconds. `crates/node/src/overload/rule.rs` has the same rule, and explains it.

  @strikes 3
  # A call has waited once it has spent one part in this many of its time in the queue.
  @wait_share 16
  # One part in this many of a call's time is reserved for its reply.
  @reply_share 16
  # The strikes are forgotten after this many of their timeouts without another strike or a backlog of three quarters of a timeout.
  @memory 4
  # They are forgotten after this many without a strike in any case.
  @max_memory 100

  # `timeout` is the longest among the strikes. `mean`, the slower `average` and `longest` describe the durations.
  defstruct [:last_strike, :last_trouble, :last_busy, :mean, :average, longest: 0, strikes: 0, timeout: 0]

  @type t :: %__MODULE__{}
  @type call :: %{arrived: integer(), deadline: integer()}

  @typedoc "The calls behind the head: their latest deadline, their number, and how many run at once."
  @type backlog :: %{latest_deadline: integer() | nil, calls: non_neg_integer(), slots: pos_integer()}

  @doc "Returns whether to ask the rule about a call whose turn it is, and to record its end."
  @spec watches?(t(), call(), integer()) :: boolean()
  def watches?(rule, call, now), do: waited?(call, now) or (rule.strikes >= @strikes and not forgotten?(rule, now))

  @doc "Decides about a call whose turn it is."
  @spec judge(t(), call(), integer(), backlog()) :: {:run | :refuse, t()}
  def judge(rule, call, now, backlog) do
    if waited?(call, now) do
      rule = if recovered?(rule, call, now), do: %{rule | strikes: 0, timeout: 0}, else: rule
      decide(%{rule | last_busy: now}, call, now, backlog)
    else
      {:run, rule}
    end
  end

  @doc "Records the end of a call."
  @spec record(t(), call(), integer(), integer(), :finished | :cancelled) :: t()
  def record(rule, call, started, now, ending) do
    waited? = waited?(call, started)
    rule = if waited?, do: %{rule | last_busy: now}, else: rule
    # The caller's timer can cancel a call a moment before its deadline on this clock.
    tolerance = if ending == :cancelled, do: div(timeout(call), 20), else: 0
    late? = now + tolerance > call.deadline
    rule = if late? and waited?, do: strike(rule, call, now), else: rule
    if late? or ending == :finished, do: measure(rule, now - started, ending), else: rule
  end

  defp waited?(call, now), do: now - call.arrived > div(timeout(call), @wait_share)

  defp strike(rule, call, now) do
    timeout = max(rule.timeout, timeout(call))
    %{rule | strikes: rule.strikes + 1, timeout: timeout, last_strike: now, last_trouble: now}
  end

  defp recovered?(%{strikes: 0}, _call, _now), do: false

  defp recovered?(rule, call, now) do
    rested? = call.arrived - rule.last_busy > min(rule.longest, div(rule.timeout, 2))
    rested? or forgotten?(rule, now)
  end

  defp forgotten?(rule, now),
    do: now - rule.last_trouble > @memory * rule.timeout or now - rule.last_strike > @max_memory * rule.timeout

  defp decide(rule, call, now, %{latest_deadline: latest} = backlog)
       when rule.strikes >= @strikes and latest != nil and latest > call.deadline and latest - now > rule.mean do
    at_risk? = call.deadline - now <= rule.longest + div(timeout(call), @reply_share)
    old? = now - call.arrived > div(timeout(call), 4)
    work = &(&1 + div(&1 * backlog.calls, backlog.slots))

    cond do
      not (at_risk? or (old? and work.(rule.mean) > latest - now)) -> {:run, rule}
      work.(min(rule.mean, rule.average)) > div(timeout(call), 4) * 3 -> {:refuse, %{rule | last_trouble: now}}
      true -> {:refuse, rule}
    end
  end

  defp decide(rule, _call, _now, _backlog), do: {:run, rule}

  defp measure(%{mean: nil} = rule, ran, ending),
    do: measure(%{rule | mean: ran, average: ran, longest: ran}, ran, ending)

  defp measure(rule, ran, ending) do
    # A cancelled call may have needed longer.
    {sample, peak} = if ending == :finished, do: {ran, ran}, else: {max(ran, rule.mean), 2 * ran}
    mean = rule.mean - div(rule.mean, 8) + div(sample, 8)
    rule = %{rule | average: rule.average - div(rule.average, 64) + div(sample, 64)}
    %{rule | mean: mean, longest: max(peak, rule.longest - div(max(rule.longest - mean, 0), 16))}
  end

  defp timeout(call), do: max(call.deadline - call.arrived, 0)
end
