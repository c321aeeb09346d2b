defmodule Beamline.Server do
  @moduledoc false
  # Owns the port. Callers encode and decode their own terms, so this process only moves bytes. It collects requests
  # until its mailbox is empty, and sends them in one write.

  use GenServer

  alias Beamline.{Config, Frame, Program}

  @max_batch 128
  # Checking the pending calls at this interval is much cheaper than monitoring every caller.
  @sweep_interval 100
  # Logger's handlers expect particular types under these keys.
  @reserved_metadata ~w(time pid gl mfa file line module function application domain report_cb crash_reason
                        initial_call registered_name ansi_color erl_level)a

  # `pending` maps a call's id to `{caller, alias}`, or to `{:cancelled, time}` until the program confirms that it ended.
  @derive {Inspect, only: [:name, :port]}
  defstruct [:name, :port, :cancel_timeout, :buffer, pending: %{}, batch: [], batched: 0, ready: false, sweeping: false]

  @impl true
  def init(%{name: name} = options) do
    Process.flag(:trap_exit, true)
    Config.put(name, options.timeout, nil)
    port = Program.open(options)
    state = %__MODULE__{name: name, port: port, cancel_timeout: options.cancel_timeout, buffer: Frame.empty_buffer()}
    timer = if options.start_timeout != :infinity, do: :erlang.start_timer(options.start_timeout, self(), :start)

    try do
      {:ok, state |> handle_data(Program.await_greeting(port, timer)) |> await_ready(timer)}
    catch
      {:stop, reason} ->
        Program.stop(port)
        {:stop, reason}
    end
  end

  defp await_ready(%{ready: true} = state, _timer), do: state
  defp await_ready(state, timer), do: state |> handle_data(Program.read(state.port, timer)) |> await_ready(timer)

  @impl true
  def handle_info({:request, id, caller, frames}, state) do
    %{state | pending: Map.put(state.pending, id, caller)} |> schedule_sweep() |> enqueue(frames) |> continue()
  end

  def handle_info({port, {:data, chunk}}, %{port: port} = state),
    do: state |> flush() |> handle_data(chunk) |> continue()

  def handle_info({:write, _id, frames}, state), do: state |> enqueue(frames) |> continue()
  def handle_info({:cancel, id}, state), do: id |> cancel(state) |> continue()
  def handle_info(:timeout, state), do: {:noreply, flush(state)}

  def handle_info(:sweep, state) do
    if Enum.any?(state.pending, &stuck?(&1, state.cancel_timeout)) do
      {:stop, :program_stuck, state}
    else
      abandoned = for {id, {caller, _ref}} <- state.pending, is_pid(caller), not Process.alive?(caller), do: id
      abandoned |> Enum.reduce(%{state | sweeping: false}, &cancel/2) |> schedule_sweep() |> continue()
    end
  end

  def handle_info({port, {:exit_status, status}}, %{port: port} = state), do: {:stop, {:program_exited, status}, state}
  def handle_info({:EXIT, port, reason}, %{port: port} = state), do: {:stop, {:program_exited, reason}, state}
  def handle_info(_other, state), do: continue(state)

  @impl true
  def terminate(_reason, state), do: Program.stop(state.port)

  defp continue(%{batched: 0} = state), do: {:noreply, state}
  defp continue(%{batched: count} = state) when count >= @max_batch, do: {:noreply, flush(state)}
  defp continue(state), do: {:noreply, state, 0}

  defp enqueue(state, frames), do: %{state | batch: [state.batch | frames], batched: state.batched + 1}

  defp flush(%{batched: 0} = state), do: state

  defp flush(state) do
    Program.write(state.port, state.batch)
    %{state | batch: [], batched: 0}
  end

  defp handle_data(state, chunk) do
    {frames, buffer} = Frame.decode(state.buffer, chunk)
    handle_frames(frames, %{state | buffer: buffer})
  end

  defp handle_frames([], state), do: state
  defp handle_frames([frame | frames], state), do: handle_frames(frames, handle_frame(frame, state))

  defp handle_frame({kind, id, term}, state) when kind in [:return, :raise, :item] do
    with %{^id => {caller, ref}} when is_pid(caller) <- state.pending, do: send(ref, {ref, kind, term})
    if kind == :item, do: state, else: %{state | pending: Map.delete(state.pending, id)}
  end

  defp handle_frame({:message, _id, term}, state) do
    {pid, message} = :erlang.binary_to_term(term)
    send(pid, message)
    state
  end

  defp handle_frame({:log, _id, term}, state) do
    {level, {file, line}, fields} = :erlang.binary_to_term(term)
    {message, fields} = Keyword.pop(fields, :message, "")
    fields = for {key, value} <- fields, do: {if(key in @reserved_metadata, do: :"rust_#{key}", else: key), value}
    Logger.bare_log(level, "#{message}", [beamline: state.name, file: to_charlist(file), line: line] ++ fields)
    state
  end

  defp handle_frame({:probe, _id, _term}, state), do: state
  defp handle_frame({:ready, _id, _term}, state), do: %{state | ready: true}

  defp handle_frame({:failed, _id, term}, state) do
    reason = {:program_failed, :erlang.binary_to_term(term)}
    if state.ready, do: exit(reason), else: throw({:stop, reason})
  end

  defp cancel(id, state) do
    case state.pending do
      %{^id => {caller, _ref}} when is_pid(caller) ->
        enqueue(put_in(state.pending[id], {:cancelled, now()}), Frame.encode(:cancel, id, nil))

      _ ->
        state
    end
  end

  defp stuck?({_id, {:cancelled, time}}, limit), do: limit != :infinity and now() - time > limit
  defp stuck?(_call, _limit), do: false

  defp schedule_sweep(%{sweeping: false, pending: pending} = state) when map_size(pending) > 0 do
    Process.send_after(self(), :sweep, @sweep_interval)
    %{state | sweeping: true}
  end

  defp schedule_sweep(state), do: state

  defp now, do: System.monotonic_time(:millisecond)
end
