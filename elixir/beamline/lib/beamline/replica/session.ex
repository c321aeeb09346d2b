defmodule Beamline.Replica.Session do
  @moduledoc false
  # Serves the calls of one client, each in a process of its own. When the client exits or disconnects, the session
  # stays until the calls that have begun have ended.

  use GenServer

  alias Beamline.{Channel, Frame}
  alias Beamline.Replica.{Abandoned, Outflow, Pace, Statistics, Worker}

  # A client must not be able to fill the VM's process table.
  @max_calls 10_000
  # How often deadlines are checked. They only matter if the client cannot cancel its calls.
  @sweep_interval 100
  # The number of waiting results that the session takes without returning to its loop.
  @max_results 64
  # How long a cancelled stream has to halt its enumerable, which runs the cleanup of a `Stream.resource/3`.
  @halt_time 1000

  # `calls` maps an id to its worker, deadline and statistics. A stream also has its outflow.
  # `client` is `nil` once it has left. `level` is the one that both ends have.
  @derive {Inspect, only: [:client]}
  defstruct [:exports, :client, :level, :channel, :abandoned, calls: %{}, sweeping: false]

  @impl true
  def init({exports, client, level}) do
    Process.flag(:trap_exit, true)
    channel = %Channel{peer: client, token: :rand.uniform(2 ** 58)}
    abandoned = %Abandoned{module: exports.module, table: exports.abandoned}
    state = %__MODULE__{exports: exports, client: client, level: level, channel: channel, abandoned: abandoned}
    {:ok, state, {:continue, :accept}}
  end

  # A busy connection suspends both signals, which must not hold up the replica.
  @impl true
  def handle_continue(:accept, state) do
    case :erlang.send(state.client, {:beamline_session, state.level, self(), state.channel.token}, [:noconnect]) do
      :ok ->
        Process.monitor(state.client)
        state |> push(0, Frame.encode(:ready, 0, state.exports.description)) |> Channel.continue()

      :noconnect ->
        {:stop, :normal, state}
    end
  end

  @impl true
  def handle_call({:credit, id}, from, state) when not is_map_key(state.calls, id) do
    GenServer.reply(from, :halt)
    Channel.continue(state)
  end

  def handle_call({:credit, id}, from, state),
    do: state |> update_stream(id, &Outflow.await_credit(&1, from)) |> Channel.continue()

  @impl true
  def handle_info({token, batch}, %{channel: %{token: token}} = state) when is_binary(batch) do
    {frames, channel} = Channel.read(Channel.flush_if_due(state.channel), batch)
    now = now()
    state = List.foldl(frames, %{state | channel: channel}, &handle_frame(&1, &2, now))
    state |> schedule_sweep() |> Channel.continue()
  end

  def handle_info({:done, id, ending, frame}, state),
    do: state |> finish(id, ending, frame) |> take_results(@max_results) |> continue()

  def handle_info({:produced, _id, _kind, _count, _term} = message, state),
    do: state |> push_items(message) |> Channel.continue()

  def handle_info({:overdue, id}, state), do: continue(%{state | abandoned: Abandoned.expire(state.abandoned, id)})

  def handle_info(:timeout, state),
    do: Channel.continue(%{state | channel: Channel.flush_soon(state.channel, map_size(state.calls))})

  def handle_info({:EXIT, worker, {:shutdown, worker}}, state), do: Channel.continue(state)

  # An exit signal has ended the worker. If it may have sent items, its forwarder reports that after them.
  def handle_info({:EXIT, worker, reason}, state) do
    for(
      {id, %{worker: ^worker} = call} <- Enum.concat(state.calls, state.abandoned.calls),
      not streaming?(call),
      do: id
    )
    |> Enum.reduce(state, &finish(&2, &1, :error, Frame.encode(:raise, &1, {:exit, reason, []})))
    |> continue()
  end

  def handle_info(:sweep, state) do
    now = now()
    expired = for {id, %{deadline: deadline}} <- state.calls, deadline != nil and deadline <= now, do: id
    state = Enum.reduce(expired, %{state | sweeping: false, channel: Channel.flush(state.channel)}, &abandon/2)
    state |> schedule_sweep() |> Channel.continue()
  end

  def handle_info({:DOWN, _ref, _, client, _reason}, %{client: client} = state),
    do: state.calls |> Map.keys() |> Enum.reduce(%{state | client: nil, channel: %Channel{}}, &abandon/2) |> continue()

  def handle_info(_other, state), do: Channel.continue(state)

  @impl true
  def terminate(_reason, state) do
    Abandoned.kill_all(state.abandoned)
    Enum.reduce(Map.keys(state.calls), state, &cancel/2)
  end

  defp streaming?(call), do: match?(%{outflow: %{started?: true}}, call)

  defp continue(%{client: nil, abandoned: %{calls: calls}} = state) when calls == %{}, do: {:stop, :normal, state}
  defp continue(state), do: Channel.continue(state)

  defp handle_frame({kind, id, payload}, state, now) when kind in [:call, :stream] do
    <<timeout::32, size::16, carrier::binary-size(size), term::binary>> = Frame.detach(payload)
    deadline = if timeout > 0, do: now + timeout
    {hint, term} = Frame.split_hint(term)
    {name, arity} = signature(term)
    arity = if kind == :stream, do: arity - 1, else: arity

    case state.exports.functions[{name, arity}] do
      nil ->
        stack = [{state.exports.module, String.to_atom(name), arity, []}]
        reject(state, id, state.exports.undefined, Worker.rejection(id, :not_understood, :undef, stack))

      function ->
        # The worker gets a copy of this, so it has nothing that the worker does not need.
        call = %{
          session: self(),
          id: id,
          kind: kind,
          level: state.level,
          pace: if(kind == :stream, do: Pace.new()),
          module: state.exports.module,
          name: function.name,
          idempotent?: function.idempotent?,
          evidence: state.exports.evidence,
          limiter: function.limiter,
          abandoned: state.exports.abandoned,
          turn: function.limiter && Abandoned.new_turn(),
          deadline: if(hint, do: now + hint, else: deadline),
          telemetry?: state.exports.config.telemetry?,
          traces?: state.exports.config.traces?,
          carrier: carrier,
          term: term
        }

        if map_size(state.calls) >= @max_calls or Abandoned.full?(state.abandoned, function.key),
          do: reject(state, id, function.statistics, Worker.rejection(id, :overloaded, :system_limit, [])),
          else: start(state, call, function, deadline)
    end
  end

  defp handle_frame({:demand, id, term}, state, _now),
    do: update_stream(state, id, &Outflow.add_demand(&1, :erlang.binary_to_term(term)))

  defp handle_frame({:cancel, id, _term}, state, _now),
    do: abandon(id, %{state | channel: Channel.withdraw(state.channel, id)})

  defp handle_frame({:probe, _id, _term}, state, _now), do: push(state, 0, Frame.encode(:probe, 0, nil))
  defp handle_frame(_unknown, state, _now), do: state

  # Reads the name and the arity in `{function, arguments}`, without decoding the arguments.
  defp signature(<<131, 104, 2, 119, size, name::binary-size(size), list::binary>>), do: {name, arity(list)}
  defp signature(<<131, 104, 2, 118, size::16, name::binary-size(size), list::binary>>), do: {name, arity(list)}

  defp signature(<<131, 104, 2, 100, size::16, name::binary-size(size), list::binary>>),
    do: {:unicode.characters_to_binary(name, :latin1), arity(list)}

  defp arity(<<106>>), do: 0
  defp arity(<<107, length::16, _::binary>>), do: length
  defp arity(<<108, length::32, _::binary>>), do: length

  defp start(state, call, %{statistics: statistics} = function, deadline) do
    Statistics.start(statistics)
    worker = spawn_link(Worker, :run, [call])

    entry = %{
      worker: worker,
      kind: call.kind,
      function: function.key,
      turn: call.turn,
      deadline: deadline,
      statistics: statistics,
      outflow: if(call.pace != nil, do: Outflow.new(call.pace))
    }

    %{state | calls: Map.put(state.calls, call.id, entry)}
  end

  defp reject(state, id, statistics, frame) do
    Statistics.start(statistics)
    Statistics.finish(statistics, :rejected)
    push(state, id, frame)
  end

  defp update_stream(state, id, update) do
    case state.calls do
      %{^id => %{outflow: %Outflow{} = outflow}} -> put_in(state.calls[id].outflow, update.(outflow))
      _ended -> state
    end
  end

  defp push_items(state, {:produced, id, _kind, _count, _term} = message) do
    case state.calls do
      %{^id => %{outflow: outflow}} ->
        {frame, outflow} = Outflow.frame(outflow, message)
        push(put_in(state.calls[id].outflow, outflow), id, frame)

      _ended ->
        state
    end
  end

  defp take_results(state, 0), do: state

  defp take_results(state, left) do
    receive do
      {:done, id, ending, frame} -> state |> finish(id, ending, frame) |> take_results(left - 1)
      {:EXIT, worker, {:shutdown, worker}} -> take_results(state, left)
      # A stream's end must not overtake its items.
      {:produced, _id, _kind, _count, _term} = message -> push_items(state, message)
    after
      0 -> state
    end
  end

  defp finish(state, id, ending, frame) do
    case :maps.take(id, state.calls) do
      :error ->
        %{state | abandoned: Abandoned.finish(state.abandoned, id, ending, frame)}

      {call, calls} ->
        Statistics.finish(call.statistics, ending)
        %{state | calls: calls, channel: Channel.push(state.channel, id, frame)}
    end
  end

  # A call that has begun runs to its end, unless it is a stream or its function is cancellable.
  defp abandon(id, state) do
    with %{^id => %{kind: :call} = call} <- state.calls,
         false <- call.function in state.exports.cancellable or Abandoned.withdraw?(call.turn) do
      %{state | calls: Map.delete(state.calls, id), abandoned: Abandoned.add(state.abandoned, id, call)}
    else
      _ -> cancel(id, state)
    end
  end

  defp cancel(id, state) do
    case Map.pop(state.calls, id) do
      {nil, _calls} ->
        state

      {call, calls} ->
        Process.unlink(call.worker)
        stop_worker(call)
        Statistics.finish(call.statistics, if(call.kind == :stream, do: :ok, else: :error))
        %{state | calls: calls}
    end
  end

  defp stop_worker(call) do
    if call.outflow != nil and Outflow.halt(call.outflow),
      do: :timer.kill_after(@halt_time, call.worker),
      else: Process.exit(call.worker, :kill)
  end

  defp push(state, id, frames), do: %{state | channel: Channel.push(state.channel, id, frames)}

  defp schedule_sweep(%{sweeping: false, calls: calls} = state) when map_size(calls) > 0 do
    Process.send_after(self(), :sweep, @sweep_interval)
    %{state | sweeping: true}
  end

  defp schedule_sweep(state), do: state

  defp now, do: System.monotonic_time(:millisecond)
end
