defmodule Beamline.Server do
  @moduledoc false
  # Owns the port, and restarts its program. Callers encode and decode their own terms, so this process only moves bytes. It
  # collects requests until its mailbox is empty, and sends them in one write.

  use GenServer

  require Logger

  alias Beamline.{Callbacks, Callers, Config, Frame, Owners, Packing, Pipe, Pool, Program, ProgramLog, Stall}
  alias Beamline.Service.Failures

  @max_batch 128
  # Checking the pending calls at this interval is much cheaper than monitoring every caller.
  @sweep_interval 100
  # The pause before the second restart in a row. It doubles, and is forgotten once a program has run for `@stable_time`.
  @first_backoff 100
  @stable_time 10_000
  # The program numbers its callbacks, so their replies need transfers that no cancelled call can withdraw.
  @callback_offset 2 ** 62

  # `pending` maps a call's id to `{caller, alias}`, or to `{:cancelled, time}` until the program confirms that.
  # While no program runs, `pipe` is `nil` and `failure` says why.
  @derive {Inspect, only: [:port, :failure]}
  defstruct [:options, :callbacks, :port, :pipe, :failure, :started_at, :version, :restart_timer, :stall] ++
              [pending: %{}, owners: Owners.new(), callers: %{}, failures: %Failures{}, backoff: 0, sweeping: false]

  @doc "Restarts every program in this VM whose file has changed, and waits for that."
  @spec reload_all() :: :ok
  def reload_all do
    for pid <- Process.list(), :proc_lib.translate_initial_call(pid) == {__MODULE__, :init, 1} do
      try do
        GenServer.call(pid, :reload, :infinity)
      catch
        :exit, _stopped -> :ok
      end
    end

    :ok
  end

  @impl true
  def init(options) do
    Process.flag(:trap_exit, true)
    with {pool, index} <- options.member, do: Pool.join(pool, index)
    # Callers that arrive during the start wait in the mailbox.
    if options.member == nil, do: publish(options, [options.module], 0)

    case start(%__MODULE__{options: options, callbacks: options.callbacks}) do
      {:ok, state} -> {:ok, state, 0}
      {:error, {:parent, reason}, _state} -> {:stop, reason}
      {:error, reason, _state} -> {:stop, reason}
    end
  end

  @impl true
  def handle_call(:reload, from, state) do
    result = if Program.version(state.options) == state.version, do: continue(state), else: reload(state)
    GenServer.reply(from, :ok)
    result
  end

  def handle_call(:ready?, from, state) do
    GenServer.reply(from, state.pipe != nil)
    continue(state)
  end

  @impl true
  def handle_info({:request, _id, {_caller, ref}, _frames}, %{pipe: nil} = state) do
    send(ref, {ref, :down, {:program_down, state.failure}})
    {:noreply, state}
  end

  def handle_info({:request, id, caller, {:close, resource}}, state) do
    {frames, owners} = Owners.close(state.owners, resource, id)
    handle_info({:request, id, caller, frames}, %{state | owners: owners})
  end

  def handle_info({:request, id, caller, frames}, %{pending: pending, pipe: pipe} = state) do
    pipe = Pipe.push(pipe, id, frames)
    # A lone caller has nobody to share a write with.
    pipe = if map_size(pending) == 0 and alone?(), do: Pipe.flush(pipe), else: pipe
    %{state | pending: Map.put(pending, id, caller), pipe: pipe} |> schedule_sweep() |> continue()
  end

  def handle_info({port, {:data, chunk}}, %{port: port} = state) do
    {frames, pipe} = state.pipe |> Pipe.flush() |> Pipe.read(chunk)
    frames |> handle_frames(state.pending, %{state | pipe: pipe}) |> continue()
  catch
    {:stop, reason} -> crashed(state, reason)
  end

  def handle_info({:timeout, timer, :restart}, %{restart_timer: timer} = state), do: restart(state)
  def handle_info(:sweep, %{pipe: nil} = state), do: {:noreply, %{state | sweeping: false}}

  def handle_info({:caller_down, _ref, _, pid, _reason}, state),
    do: continue(%{state | callers: Callers.down(state.callers, pid)})

  def handle_info({:give_away, ref, resource, pid}, state) do
    {result, owners} = Owners.give_away(state.owners, resource, pid)
    send(ref, {ref, result, nil})
    continue(%{state | owners: owners})
  end

  def handle_info({:give_resources, id, pid}, state),
    do: continue(%{state | owners: Owners.give_all(state.owners, id, pid)})

  def handle_info(_stale, %{pipe: nil} = state), do: {:noreply, state}

  def handle_info({:write, id, frames}, state), do: state |> push(id, frames) |> continue()
  def handle_info({:cancel, id}, state), do: id |> cancel(state) |> continue()
  def handle_info({:abandon, id}, state), do: state.owners |> Owners.abandon(id) |> put_owners(state) |> continue()
  def handle_info(:timeout, state), do: {:noreply, flush(state)}

  def handle_info({{:owner_down, resource}, ref, _, _, _}, state),
    do: state.owners |> Owners.owner_down(resource, ref) |> put_owners(state) |> continue()

  def handle_info(:sweep, state) do
    state = %{state | sweeping: false}

    case Stall.check(state.stall, state.pending, now()) do
      :stuck ->
        crashed(state, :program_stuck)

      {:ok, stall} ->
        calls = for {id, {caller, _ref}} when is_pid(caller) <- state.pending, do: {id, caller}
        {abandoned, callers} = Callers.abandoned(state.callers, calls)
        abandoned |> Enum.reduce(%{state | callers: callers, stall: stall}, &cancel/2) |> schedule_sweep() |> continue()
    end
  end

  def handle_info({port, {:exit_status, status}}, %{port: port} = state), do: crashed(state, {:program_exited, status})
  def handle_info({:EXIT, port, reason}, %{port: port} = state), do: crashed(state, {:program_exited, reason})
  def handle_info({:called_back, pid, frame}, state), do: answer_callback(state, pid, fn _id -> frame end)

  def handle_info({:EXIT, pid, reason}, state),
    do: answer_callback(state, pid, &Frame.encode(:raise, &1, {:exit, reason}))

  def handle_info(_other, state), do: continue(state)

  @impl true
  def terminate(reason, %{options: options} = state) do
    Callbacks.cancel_all(state.callbacks)
    if state.port, do: Program.stop(state.port, if(reason != :program_stuck, do: Program.drain_time(options)))
    # The names of tenants and tests come and go. A pool's members only all stop with their supervisor.
    if options.name != options.module and (options.member == nil or reason == :shutdown),
      do: Config.delete(options.name)
  end

  ## Starting and restarting

  defp start(%{options: options} = state) do
    state = %{state | version: Program.version(options), started_at: now()}
    {port, timer, output} = Program.start(options)

    try do
      {ready, state} = await_ready(%{state | port: port, pipe: Pipe.new(port), failure: nil}, output, timer)
      if timer, do: :erlang.cancel_timer(timer)
      Program.level!(ready)
      publish(options, ready.modules, Packing.version(ready))
      if options.name == options.module, do: Config.forget_modules(options.name, ready.modules)
      {:ok, put_load(%{state | stall: Stall.new(options[:cancel_timeout])})}
    catch
      {:stop, reason} ->
        Program.stop(port)
        {:error, reason, state}
    end
  catch
    {:stop, reason} -> {:error, reason, %{state | started_at: now()}}
  end

  defp await_ready(state, chunk, timer) do
    {frames, pipe} = Pipe.read(state.pipe, chunk)
    state = handle_frames(frames, state.pending, %{state | pipe: pipe})

    case List.keyfind(frames, :ready, 0) do
      {:ready, _id, term} -> {Frame.value(term), state}
      nil -> await_ready(state, Program.read(state.port, timer), timer)
    end
  end

  defp publish(%{name: name, module: module} = options, modules, packing) do
    pool = with {pool, _index} <- options.member, do: pool
    fields = [name: name, module: module, modules: modules, pool: pool, timeout: options.timeout, packing: packing]
    # A named instance only gets the calls that ask for it.
    for name <- if(name == module, do: modules, else: [name]), do: Config.put(name, fields)
  end

  defp crashed(%{options: %{restart_program: false}} = state, reason), do: {:stop, reason, state}
  defp crashed(state, reason), do: state |> stop_program(reason) |> back_off(reason)

  defp stop_program(state, reason) do
    state = put_load(%{state | pipe: nil, failure: reason})
    for {_id, {caller, ref}} <- state.pending, is_pid(caller), do: send(ref, {ref, :down, reason})
    if state.port, do: Program.stop(state.port)
    callbacks = Callbacks.cancel_all(state.callbacks)
    %{state | port: nil, pending: %{}, owners: Owners.clear(state.owners), callbacks: callbacks}
  end

  defp back_off(state, reason) do
    failed_start? = match?({:program_failed, _}, reason)
    delay = if now() - state.started_at >= @stable_time and not failed_start?, do: 0, else: state.backoff
    Logger.error("the program of #{inspect(state.options.name)} #{describe(reason)}; restarting it in #{delay} ms")
    backoff = min(max(2 * delay, @first_backoff), state.options.max_backoff)
    state = %{state | backoff: backoff, failure: reason}
    # Callers wait for an immediate restart. After a failed start, the mailbox must get its turn.
    if delay == 0 and not failed_start?, do: restart(state), else: restart_in(state, delay)
  end

  defp restart_in(state, delay), do: {:noreply, %{state | restart_timer: :erlang.start_timer(delay, self(), :restart)}}

  defp restart(state) do
    case start(%{state | restart_timer: nil}) do
      {:ok, state} -> continue(state)
      {:error, {:parent, reason}, state} -> {:stop, reason, state}
      {:error, reason, state} -> back_off(state, reason)
    end
  end

  defp reload(state) do
    Logger.info("restarting the program of #{inspect(state.options.name)}, because it has changed")
    restart(%{stop_program(state, :program_replaced) | backoff: 0})
  end

  defp describe({:program_exited, status}) when is_integer(status), do: "exited with status #{status}"
  defp describe({:program_exited, reason}), do: "exited (#{inspect(reason)})"
  defp describe({:program_failed, message}), do: "failed: #{message}"
  defp describe(:program_stuck), do: "is stuck on a call whose caller has left"

  ## Frames

  defp continue(%{pipe: nil} = state), do: {:noreply, state}
  defp continue(%{pipe: %{batched: 0}} = state), do: {:noreply, put_load(state)}
  defp continue(%{pipe: %{batched: count}} = state) when count >= @max_batch, do: {:noreply, flush(state)}
  defp continue(state), do: {:noreply, state, 0}

  defp alone?, do: Process.info(self(), :message_queue_len) == {:message_queue_len, 0}

  defp push(state, _id, []), do: state
  defp push(state, id, frames), do: %{state | pipe: Pipe.push(state.pipe, id, frames)}
  defp flush(state), do: put_load(%{state | pipe: Pipe.flush(state.pipe)})
  defp put_owners({frames, owners}, state), do: push(%{state | owners: owners}, 0, frames)

  defp put_load(%{options: %{member: nil}} = state), do: state

  defp put_load(%{options: %{member: {pool, index}}} = state) do
    Pool.put_load(pool, index, if(state.pipe, do: map_size(state.pending), else: :down))
    state
  end

  # Most frames are replies, which only change `pending`.
  defp handle_frames([{kind, id, term} | frames], pending, state) when kind in [:return, :raise] do
    state = if state.options.member, do: record_outcome(state, kind, term), else: state
    with %{^id => {caller, ref}} when is_pid(caller) <- pending, do: send(ref, {ref, kind, term})
    handle_frames(frames, Map.delete(pending, id), state)
  end

  defp handle_frames([{kind, id, term} | frames], pending, state) when kind in [:item, :items, :demand, :end] do
    with %{^id => {caller, ref}} when is_pid(caller) <- pending, do: send(ref, {ref, kind, Frame.detach(term)})
    handle_frames(frames, pending, state)
  end

  defp handle_frames([frame | frames], pending, state),
    do: handle_frames(frames, pending, handle_frame(frame, %{state | pending: pending}))

  defp handle_frames([], pending, state), do: %{state | pending: pending}

  defp record_outcome(%{options: %{member: {pool, index}}} = state, kind, term) do
    # A large term is still in its parts, and is no quick failure.
    failed? = is_binary(term) and Failures.failure?(kind, term)
    failures = Failures.record(state.failures, failed?, System.monotonic_time(:microsecond))
    if failures != state.failures, do: Pool.put_failures(pool, index, failures)
    %{state | failures: failures}
  end

  defp handle_frame({:resource, id, term}, state) do
    state.owners |> Owners.add(id, term, caller(state, id)) |> put_owners(state)
  end

  defp handle_frame({:message, _id, term}, state) do
    {pid, message} = Frame.value(term)
    send(pid, message)
    state
  end

  defp handle_frame({:callback, id, term}, state) do
    {call, term} = Callbacks.split(Frame.detach(term))
    {frames, callbacks} = Callbacks.start(state.callbacks, id, term, caller(state, call))
    push(%{state | callbacks: callbacks}, id + @callback_offset, frames)
  end

  defp handle_frame({:log, id, term}, state) do
    ProgramLog.log(state.options.name, Frame.value(term), Callers.metadata(caller(state, id)))
    state
  end

  defp handle_frame({:cancel, id, _term}, state), do: %{state | callbacks: Callbacks.cancel(state.callbacks, id)}
  defp handle_frame({:failed, _id, term}, _state), do: throw({:stop, {:program_failed, Frame.value(term)}})
  defp handle_frame({:stuck, _id, _term}, _state), do: throw({:stop, :program_stuck})
  defp handle_frame(_probe_or_unknown, state), do: state

  defp caller(state, id) do
    case state.pending do
      %{^id => {caller, _ref}} when is_pid(caller) -> caller
      _ended -> nil
    end
  end

  defp answer_callback(state, pid, reply) do
    {id, callbacks} = Callbacks.finish(state.callbacks, pid)
    continue(if id, do: push(%{state | callbacks: callbacks}, id + @callback_offset, reply.(id)), else: state)
  end

  defp cancel(id, state) do
    with %{^id => {caller, _ref}} when is_pid(caller) <- state.pending,
         {:sent, pipe} <- Pipe.withdraw(state.pipe, id) do
      pending = %{state.pending | id => {:cancelled, now()}}
      push(%{state | pending: pending, pipe: pipe}, id, Frame.encode(:cancel, id, nil))
    else
      {:unsent, pipe} -> %{state | pending: Map.delete(state.pending, id), pipe: pipe}
      _ended -> state
    end
  end

  defp schedule_sweep(%{sweeping: false, pending: pending} = state) when map_size(pending) > 0 do
    Process.send_after(self(), :sweep, @sweep_interval)
    %{state | sweeping: true}
  end

  defp schedule_sweep(state), do: state

  defp now, do: System.monotonic_time(:millisecond)
end
