defmodule Beamline.Service.Link do
  @moduledoc false
  # A client's channel to one replica. Callers encode and decode their own terms, so this process only moves bytes and
  # watches the replica's health, like `crates/service/src/client/link`.
  #
  # Before it exits with `:normal`, it ends every call that it has sent. A caller that only sees that exit therefore
  # knows that its call did not run.

  use GenServer

  require Logger

  alias Beamline.{Callers, Channel, Frame, Level, Owners, Packing}
  alias Beamline.Service.{Choice, Failures, Headroom, LongPolls, Lookout, Readiness, RoundTrip, Survey}

  @level_named Level.since!(2)
  @tick 100
  # The silence that ends long polls, whatever `:freeze_time` is. An ordinary request for events times out about then.
  @poll_ticks 15
  # The ticks that follow the last call before the link rests.
  @linger_ticks 10
  # The number of waiting requests that the link takes without returning to its loop.
  @max_requests 64

  # `pending` maps a call's id to `{caller, alias, phase}`. The phase is `{start time, calls ahead}` for a plain call,
  # `:stream`, or `:streaming` after the first item or demand. `linger_ticks` is `nil` while the link rests, and a scout alerts its
  # `Lookout` if its probe is late. `level` is the one that both ends have, once the session has answered.
  @derive {Inspect, only: [:replica, :status]}
  defstruct [:pool, :replica, :load, :channel, :options, status: :opening, pending: %{}, description: %{idempotent: []}] ++
              [
                level: nil,
                long_polls: %{},
                owners: Owners.new(),
                silent_ticks: 0,
                linger_ticks: 0,
                timer: nil,
                heard_at: nil,
                lookout: nil,
                scout?: false,
                samples: {0, 0, 0},
                failures: %Failures{},
                headroom: %Headroom{},
                survey: %Survey{},
                round_trip: %RoundTrip{},
                callers: %{},
                full?: false
              ]

  @doc "Sends no more calls to the replica. The link exits when its calls have ended."
  @spec retire(pid()) :: term()
  def retire(link), do: send(link, :retire)

  @impl true
  def init({pool, replica, load, options}) do
    Process.monitor(pool)

    {:ok, %__MODULE__{pool: pool, replica: replica, load: load, options: options, channel: %Channel{}},
     {:continue, :open}}
  end

  # A busy connection suspends both signals, which must not hold up the pool.
  @impl true
  def handle_continue(:open, state) do
    Process.monitor(state.replica)
    :erlang.send(state.replica, {:beamline_open, Level.current(), self()}, [:noconnect])
    {:noreply, tick_later(state)}
  end

  @impl true
  def handle_info({:request, id, {caller, ref}, {:close, resource}}, state) do
    {frames, owners} = Owners.close(state.owners, resource, id)
    pending = Map.put(state.pending, id, {caller, ref, :stream})
    %{state | owners: owners, pending: pending} |> push(id, frames) |> rouse(0) |> Channel.continue()
  end

  def handle_info({:request, id, from, {:long_poll, frames}}, %{status: :ready, full?: false} = state),
    do: %{state | long_polls: LongPolls.add(state.long_polls, id, from)} |> push(id, frames) |> Channel.continue()

  def handle_info({:request, _id, {_caller, ref}, {:long_poll, _frames}}, state) do
    send(ref, {ref, :unavailable, nil})
    Channel.continue(state)
  end

  def handle_info({:request, _id, {_caller, ref}, _request}, %{status: :ready, full?: true} = state) do
    Choice.add_calls(state.load, -1)
    Headroom.record_rejection(state.load, map_size(state.pending), System.monotonic_time(:microsecond))
    send(ref, {ref, :rejected, :erlang.term_to_binary({:overloaded, nil})})
    Channel.continue(state)
  end

  def handle_info({:request, id, {caller, ref}, {phase, frames}}, %{status: :ready} = state) do
    pending = Map.put(state.pending, id, {caller, ref, phase})
    {pending, channel} = take_requests(pending, Channel.push(state.channel, id, frames), @max_requests)

    %{state | pending: pending, channel: channel, survey: sample(state, id, phase)}
    |> rouse(@linger_ticks)
    |> Channel.continue()
  end

  def handle_info({:request, _id, {_caller, ref}, _request}, state) do
    Choice.add_calls(state.load, -1)
    send(ref, {ref, :unavailable, nil})
    Channel.continue(state)
  end

  def handle_info({token, batch}, %{channel: %{token: token}} = state) when is_binary(batch) do
    {frames, channel} = Channel.read(Channel.flush_if_due(state.channel), batch)
    now = System.monotonic_time(:microsecond)
    state = %{state | channel: channel, silent_ticks: 0, heard_at: now}
    # The pool learns of the replica's description before it publishes the link as ready.
    frames |> handle_frames(state, state.pending, [], now) |> wake() |> rest_early() |> Channel.continue()
  end

  def handle_info(:timeout, state),
    do: Channel.continue(%{state | channel: Channel.flush_soon(state.channel, map_size(state.pending) - 1)})

  def handle_info({:write, id, frames}, state), do: state |> push(id, frames) |> Channel.continue()
  def handle_info({:cancel, id}, state), do: id |> cancel(state) |> Channel.continue()
  def handle_info({{:poller_down, id}, _ref, _, _, _}, state), do: id |> cancel(state) |> Channel.continue()
  def handle_info(:retire, state), do: state |> put_status(:retiring) |> rouse(0) |> Channel.continue()
  def handle_info({:silent, ticks}, state), do: state |> check(ticks) |> Channel.continue()

  def handle_info({:lookout_down, _ref, _, _pid, _reason}, state),
    do: %{state | lookout: nil, scout?: false} |> rouse(0) |> Channel.continue()

  def handle_info({:probe_node, others}, state) do
    waiting? = RoundTrip.waiting?(state.round_trip)
    if waiting?, do: Lookout.pass(others)
    %{state | scout?: state.scout? or not waiting?} |> check(probe_ticks(state)) |> Channel.continue()
  end

  def handle_info({:give_away, ref, resource, pid}, state) do
    {result, owners} = Owners.give_away(state.owners, resource, pid)
    send(ref, {ref, result, nil})
    Channel.continue(%{state | owners: owners})
  end

  def handle_info({:give_resources, id, pid}, state),
    do: Channel.continue(%{state | owners: Owners.give_all(state.owners, id, pid)})

  def handle_info({:abandon, id}, state),
    do: state.owners |> Owners.abandon(id) |> put_owners(state) |> Channel.continue()

  def handle_info({{:owner_down, resource}, ref, _, _, _}, state),
    do: state.owners |> Owners.owner_down(resource, ref) |> put_owners(state) |> Channel.continue()

  def handle_info({:beamline_session, level, session, token}, %{channel: %{peer: nil}} = state) when level > 0 do
    Process.monitor(session)
    Channel.continue(%{state | level: level, channel: %{state.channel | peer: session, token: token}})
  end

  def handle_info({:beamline_session, _rejected, _pid, _token}, state), do: {:stop, :normal, state}

  def handle_info(:tick, %{status: :retiring, pending: pending} = state) when pending == %{},
    do: {:stop, :normal, state}

  def handle_info(:tick, state), do: state |> tick() |> Channel.continue()

  def handle_info({:caller_down, _ref, _, pid, _reason}, state),
    do: Channel.continue(%{state | callers: Callers.down(state.callers, pid)})

  def handle_info({:DOWN, _ref, _, pool, _reason}, %{pool: pool} = state), do: {:stop, :shutdown, state}
  def handle_info({:DOWN, _ref, _, _pid, _reason}, state), do: {:stop, :normal, state}
  def handle_info(_other, state), do: Channel.continue(state)

  @impl true
  def terminate(:shutdown, _state), do: :ok

  def terminate(_reason, state) do
    lost = {node(state.replica), state.description}
    for {_id, {_caller, ref, _phase}} <- state.pending, do: send(ref, {ref, :lost, lost})
  end

  defp take_requests(pending, channel, 0), do: {pending, channel}

  defp take_requests(pending, channel, left) do
    receive do
      {:request, id, {caller, ref}, {phase, frames}} when phase not in [:close, :long_poll] ->
        take_requests(Map.put(pending, id, {caller, ref, phase}), Channel.push(channel, id, frames), left - 1)
    after
      0 -> {pending, channel}
    end
  end

  # Most frames end a call. `ended` collects their replies, latest first, so that the state changes once for all of them.
  defp handle_frames([{kind, id, term} | frames], state, pending, ended, now)
       when kind in [:return, :raise, :rejected] do
    case :maps.take(id, pending) do
      {{_caller, ref, phase}, pending} ->
        failed? = Failures.failure?(kind, term)
        if failed? and kind == :rejected, do: Headroom.record_rejection(state.load, ahead(phase, pending), now)
        state = state |> record_outcome(kind, failed?, now) |> end_sample(id, now)
        # A quick failure must not make the replica look fast.
        phase = if failed?, do: :failed, else: phase
        term = if kind == :raise, do: {node(state.replica), term}, else: term
        handle_frames(frames, state, pending, [{phase, {ref, kind, term}} | ended], now)

      :error ->
        state = %{state | long_polls: LongPolls.finish(state.long_polls, id, kind, term)}
        handle_frames(frames, state, pending, ended, now)
    end
  end

  defp handle_frames(frames, state, pending, [_ | _] = ended, now) do
    Choice.add_calls(state.load, -length(ended))
    samples = record_latest(ended, tuple_size(state.samples), state, now)
    headroom = if Headroom.wanted?(state.load), do: record_replies(ended, state, now), else: state.headroom
    for {_phase, reply} <- :lists.reverse(ended), do: send(elem(reply, 0), reply)
    handle_frames(frames, %{state | pending: pending, samples: samples, headroom: headroom}, pending, [], now)
  end

  defp handle_frames([{:probe, _id, _term} | frames], state, pending, [], now) do
    round_trip = RoundTrip.probe_answered(state.round_trip, now)
    estimate = RoundTrip.estimate(round_trip)
    if estimate != RoundTrip.estimate(state.round_trip), do: send(state.pool, {:round_trip, self(), estimate})
    handle_frames(frames, %{state | round_trip: round_trip, scout?: false}, pending, [], now)
  end

  defp handle_frames([frame | frames], state, _pending, [], now) do
    state = handle_frame(frame, state)
    handle_frames(frames, state, state.pending, [], now)
  end

  defp handle_frames([], state, _pending, [], _now), do: state

  defp record_outcome(%{failures: %{count: 0}, headroom: %{errors: %{count: 0}}} = state, _kind, false, _now), do: state

  defp record_outcome(state, kind, failed?, now) do
    failures = Failures.record(state.failures, failed?, now)
    Choice.put_failures(state.load, failures)
    record_error(%{state | failures: failures}, kind, failed?, now)
  end

  defp record_error(state, :rejected, _failed?, _now), do: state

  defp record_error(state, _kind, failed?, now),
    do: %{state | headroom: Headroom.record_outcome(state.headroom, state.load, failed?, now)}

  defp sample(state, id, {started, _ahead}),
    do: if(Headroom.wanted?(state.load), do: Survey.record_start(state.survey, id, started), else: state.survey)

  defp sample(state, _id, _stream), do: state.survey

  defp end_sample(%{survey: %{running: running}} = state, id, now) when is_map_key(running, id),
    do: %{state | survey: Survey.record_end(state.survey, id, now)}

  defp end_sample(state, _id, _now), do: state

  defp update_survey(state) do
    now = System.monotonic_time(:microsecond)
    survey = Survey.tick(state.survey, now)
    Headroom.put_survey(state.load, survey, now)
    %{state | survey: survey}
  end

  defp ahead({_started, ahead}, _pending), do: ahead
  defp ahead(_stream, pending), do: map_size(pending)

  # Earlier durations would drop out of the samples at once.
  defp record_latest([{{started, _ahead}, {_ref, kind, _term}} | ended], left, state, now)
       when left > 0 and kind != :rejected,
       do: Choice.record(state.load, record_latest(ended, left - 1, state, now), now - started, now)

  defp record_latest([_unmeasured | ended], left, state, now) when left > 0, do: record_latest(ended, left, state, now)
  defp record_latest(_ended, _left, state, _now), do: state.samples

  defp record_replies(ended, state, now) do
    if Enum.any?(ended, fn {_phase, {_ref, kind, _term}} -> kind != :rejected end),
      do: Headroom.record_progress(state.load)

    headroom =
      for {{started, ahead}, {_ref, :return, _term}} <- :lists.reverse(ended), reduce: state.headroom do
        headroom -> Headroom.record_reply(headroom, now - started, Headroom.without_streams(state.load, ahead), now)
      end

    Headroom.publish(headroom, state.load)
  end

  defp handle_frame({kind, id, term}, state) when kind in [:item, :items, :demand, :end] do
    case state.pending do
      %{^id => {caller, ref, phase}} when is_atom(phase) ->
        send(ref, {ref, kind, Frame.detach(term)})
        %{state | pending: %{state.pending | id => {caller, ref, :streaming}}}

      _ ->
        state
    end
  end

  defp handle_frame({:resource, id, term}, state) do
    caller = with {caller, _ref, _phase} <- state.pending[id], do: caller
    state.owners |> Owners.add(id, term, caller) |> put_owners(state)
  end

  defp handle_frame({:message, _id, term}, state) do
    {pid, message} = :erlang.binary_to_term(term)
    send(pid, message)
    state
  end

  defp handle_frame({:ready, _id, term}, state) do
    description = :erlang.binary_to_term(term)
    send(state.pool, {:packing, self(), Packing.version(description)})
    send(state.pool, {:readiness, self(), Readiness.new(description)})
    send(state.pool, {:long_polls?, self(), LongPolls.offered?(description)})

    # Only a Rust replica before 0.1.7 has that key.
    if Level.outdated?(state.level) or (state.level < @level_named and is_map_key(description, :packing)) do
      send(state.pool, {:outdated, node(state.replica)})
      put_status(state, :retiring)
    else
      %{state | description: description}
    end
  end

  defp handle_frame(_unknown, state), do: state

  defp push(state, id, frames), do: %{state | channel: Channel.push(state.channel, id, frames)}

  defp put_owners({frames, owners}, state), do: push(%{state | owners: owners}, 0, frames)

  defp cancel(id, %{long_polls: polls} = state) when is_map_key(polls, id) do
    polls = LongPolls.finish(polls, id, :unavailable, nil)
    push(%{state | long_polls: polls, channel: Channel.withdraw(state.channel, id)}, id, Frame.encode(:cancel, id, nil))
  end

  defp cancel(id, state) do
    case Map.pop(state.pending, id) do
      {nil, _pending} ->
        state

      {{_caller, _ref, phase}, pending} ->
        Choice.add_calls(state.load, -1)
        # Withdrawing the items for a source would leave a gap before their end, and take the cancellation along.
        channel = if phase == :streaming, do: state.channel, else: Channel.withdraw(state.channel, id)
        state = %{state | pending: pending, channel: channel}
        state = end_sample(state, id, System.monotonic_time(:microsecond))
        state |> record_at_least(phase) |> push(id, Frame.encode(:cancel, id, nil))
    end
  end

  # A cancelled call would have taken longer, so it can only raise the estimate.
  defp record_at_least(state, {started, _ahead}) do
    now = System.monotonic_time(:microsecond)

    if now - started > Choice.estimate(state.load, now) do
      headroom = state.headroom |> Headroom.record_duration(now - started, now) |> Headroom.publish(state.load)

      %{state | samples: Choice.record(state.load, state.samples, now - started, now), headroom: headroom}
    else
      state
    end
  end

  defp record_at_least(state, _stream), do: state

  defp tick(state) do
    calls = for {id, {caller, _ref, _phase}} <- state.pending, do: {id, caller}
    {abandoned, callers} = Callers.abandoned(state.callers, calls)
    state = %{state | callers: callers, full?: Channel.queued(state.channel) > state.options.max_queued_bytes}
    state = abandoned |> Enum.reduce(state, &cancel/2) |> update_survey() |> rest_or_tick()
    # This corrects the count if a caller was killed just after it had chosen this link.
    Choice.put_calls(state.load, map_size(state.pending))
    Headroom.put_streams(state.load, Enum.count(state.pending, &match?({_id, {_caller, _ref, :streaming}}, &1)))
    %{state | channel: Channel.flush(state.channel)}
  end

  # An idle link that has just heard from its replica leaves the probing to the lookout.
  defp rest_or_tick(state) do
    linger_ticks = if state.pending == %{}, do: state.linger_ticks, else: @linger_ticks

    if linger_ticks == 0 and can_rest?(state) do
      %{state | linger_ticks: nil, lookout: state.lookout || Lookout.join(group(state))}
    else
      %{state | linger_ticks: max(linger_ticks - 1, 0)} |> tick_later() |> count_silence() |> alert_if_late()
    end
  end

  # A link that only woke for a probe takes its last tick with the answer, so the VM need not wake again.
  defp rest_early(%{linger_ticks: 0, lookout: {_pid, _group}, pending: pending} = state) when pending == %{} do
    if can_rest?(state) and Process.cancel_timer(state.timer), do: tick(state), else: state
  end

  defp rest_early(state), do: state

  defp tick_later(state), do: %{state | timer: Process.send_after(self(), :tick, @tick)}

  defp can_rest?(%{status: :ready, silent_ticks: 0, full?: false} = state) do
    {_mean, lag} = Survey.means(state.survey, System.monotonic_time(:microsecond))
    round_trip = RoundTrip.estimate(state.round_trip)
    # After an alert, a farther replica would not have the time to answer.
    near? = round_trip != nil and 2 * round_trip <= 1000 * @tick * probe_ticks(state)
    near? and lag == 0 and not RoundTrip.waiting?(state.round_trip)
  end

  defp can_rest?(_state), do: false

  # Makes the link tick, for at least this many ticks.
  defp rouse(%{linger_ticks: nil} = state, ticks), do: tick_later(%{state | linger_ticks: ticks})
  defp rouse(%{linger_ticks: left} = state, ticks) when left >= ticks, do: state
  defp rouse(state, ticks), do: %{state | linger_ticks: ticks}

  # Takes over the silence of the replica's node, and probes.
  defp check(state, ticks) do
    unheard = div(System.monotonic_time(:microsecond) - state.heard_at, 1000 * @tick) + 1
    state = %{state | silent_ticks: max(state.silent_ticks, Enum.min([ticks, unheard, frozen_ticks(state) - 1]))}
    rouse(if(RoundTrip.waiting?(state.round_trip), do: state, else: probe(state)), 0)
  end

  defp alert_if_late(state) do
    if state.scout? and state.lookout != nil and RoundTrip.late?(state.round_trip, System.monotonic_time(:microsecond)) do
      Lookout.alert(state.lookout, state.silent_ticks)
      %{state | scout?: false}
    else
      state
    end
  end

  defp group(state), do: {node(state.replica), @tick * probe_ticks(state)}
  defp frozen_ticks(state), do: max(div(state.options.freeze_time + @tick - 1, @tick), 3)
  defp poll_ticks(state), do: min(frozen_ticks(state), @poll_ticks)
  defp probe_ticks(state), do: div(poll_ticks(state), 3)

  # Ticks do not count a pause of this VM against the replica, as a clock would.
  defp count_silence(state) do
    state = %{state | silent_ticks: state.silent_ticks + 1, round_trip: RoundTrip.tick(state.round_trip)}

    state =
      if state.silent_ticks < poll_ticks(state),
        do: state,
        else: Enum.reduce(Map.keys(state.long_polls), state, &cancel/2)

    cond do
      state.silent_ticks == probe_ticks(state) -> probe(state)
      state.silent_ticks == frozen_ticks(state) -> freeze(state)
      state.status == :ready and RoundTrip.probe_due?(state.round_trip) -> probe(state)
      true -> state
    end
  end

  defp probe(state) do
    round_trip = RoundTrip.probe_sent(state.round_trip, System.monotonic_time(:microsecond))
    push(%{state | round_trip: round_trip}, 0, Frame.encode(:probe, 0, nil))
  end

  defp freeze(state) do
    seconds = state.silent_ticks * @tick / 1000

    Logger.warning(
      "a replica on #{node(state.replica)} has been silent for #{seconds} s, so it gets no calls until it responds"
    )

    for {_id, {_caller, ref, phase}} <- state.pending, phase != :streaming do
      send(ref, {ref, :frozen, {node(state.replica), state.description}})
    end

    put_status(state, :frozen)
  end

  defp wake(%{status: :ready} = state), do: state
  defp wake(state), do: put_status(state, :ready)

  defp put_status(%{status: :retiring} = state, _status), do: state

  defp put_status(state, status) do
    send(state.pool, {:status, self(), status})
    %{state | status: status}
  end
end
