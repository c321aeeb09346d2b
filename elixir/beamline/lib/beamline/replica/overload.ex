defmodule Beamline.Replica.Overload do
  @moduledoc false
  # Decides whether the call at the head of one function's queue runs or is refused. It reads no clock, and all times are
  # in microseconds. `crates/node/src/overload/rule.rs` has the same rule, and explains it.

  @strikes 3
  # A call has waited once it has spent one part in this many of its time in the queue.
  @wait_share 16
  # One part in this many of a call's time is reserved for its reply.
  @reply_share 16
  # The strikes are forgotten after this many of their timeouts without another strike or a refusal.
  @memory 4

  # `timeout` is the longest among the strikes. `mean` and `longest` describe the durations of the recent calls.
  defstruct [:last_trouble, :last_busy, :mean, longest: 0, strikes: 0, timeout: 0]

  @type t :: %__MODULE__{}
  @type call :: %{arrived: integer(), deadline: integer()}

  @typedoc "The calls behind the head: their latest deadline, their number, and how many run at once."
  @type backlog :: %{latest_deadline: integer() | nil, calls: non_neg_integer(), slots: pos_integer()}

  @doc "Returns whether the queue has taken a noticeable part of the call's time. The rule only needs to see such calls."
  @spec waited?(call(), integer()) :: boolean()
  def waited?(call, now), do: now - call.arrived > div(timeout(call), @wait_share)

  @doc "Decides about a call that has waited, and whose turn it is."
  @spec judge(t(), call(), integer(), backlog()) :: {:run | :refuse, t()}
  def judge(rule, call, now, backlog) do
    rule = if recovered?(rule, call, now), do: %{rule | strikes: 0, timeout: 0}, else: rule
    rule = %{rule | last_busy: now}

    if rule.strikes >= @strikes and refuse?(rule, call, now, backlog),
      do: {:refuse, %{rule | last_trouble: now}},
      else: {:run, rule}
  end

  @doc "Records the end of a call that had waited."
  @spec record(t(), call(), integer(), integer(), :finished | :cancelled) :: t()
  def record(rule, call, started, now, ending) do
    rule = %{rule | last_busy: now}
    # The caller's timer can cancel a call a moment before its deadline on this clock.
    tolerance = if ending == :cancelled, do: div(timeout(call), 20), else: 0

    cond do
      now + tolerance > call.deadline ->
        rule = %{rule | strikes: rule.strikes + 1, timeout: max(rule.timeout, timeout(call)), last_trouble: now}
        measure(rule, now - started, ending)

      ending == :finished ->
        measure(rule, now - started, ending)

      true ->
        rule
    end
  end

  defp recovered?(%{strikes: 0}, _call, _now), do: false

  defp recovered?(rule, call, now) do
    rested? = call.arrived - rule.last_busy > min(rule.longest, div(rule.timeout, 2))
    rested? or now - rule.last_trouble > @memory * rule.timeout
  end

  defp refuse?(rule, call, now, %{latest_deadline: latest} = backlog)
       when latest != nil and latest > call.deadline and latest - now > rule.mean do
    at_risk? = call.deadline - now <= rule.longest + div(timeout(call), @reply_share)
    old? = now - call.arrived > div(timeout(call), 4)
    work = rule.mean + div(rule.mean * backlog.calls, backlog.slots)
    at_risk? or (old? and work > latest - now)
  end

  defp refuse?(_rule, _call, _now, _backlog), do: false

  defp measure(%{mean: nil} = rule, ran, ending), do: measure(%{rule | mean: ran, longest: ran}, ran, ending)

  defp measure(rule, ran, ending) do
    # A cancelled call may have needed longer.
    {sample, peak} = if ending == :finished, do: {ran, ran}, else: {max(ran, rule.mean), 2 * ran}
    mean = rule.mean - div(rule.mean, 8) + div(sample, 8)
    %{rule | mean: mean, longest: max(peak, rule.longest - div(max(rule.longest - mean, 0), 16))}
  end

  defp timeout(call), do: max(call.deadline - call.arrived, 0)
end
