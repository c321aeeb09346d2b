defmodule Beamline.Subscription.Pacing do
  @moduledoc false
  # Lets a reader wake subscriptions only as fast as the schedulers run them. With thousands of them in the run queues,
  # every other process would wait for all of those at each step.
  #
  # On a VM that is busy anyway, the queues never drain. The reader therefore earns a limited time to wait with each event,
  # and pays for a long wait by not waiting for a while. Times are in microseconds.

  @time_per_event 10
  @max_allowance 2000
  @queued_per_scheduler 2

  @doc "Gives way after this many events were sent. Takes and returns the time that is left to wait, which starts at 0."
  @spec give_way(integer(), pos_integer()) :: integer()
  def give_way(allowance, events), do: wait(min(allowance + @time_per_event * events, @max_allowance))

  defp wait(allowance) do
    if allowance > 0 and crowded?() do
      started = System.monotonic_time(:microsecond)
      :erlang.yield()
      wait(allowance - max(System.monotonic_time(:microsecond) - started, 1))
    else
      allowance
    end
  end

  defp crowded?,
    do: :erlang.statistics(:total_run_queue_lengths) > @queued_per_scheduler * System.schedulers_online()
end
