defmodule Beamline.StoredCall do
  @moduledoc false
  # The requests to a stored entity that can be repeated. Rust's client has the same rules.
  #
  # A request with an effect is only repeated once its last attempt has ended or is lost. An attempt that we abandon
  # would stay in the entity's queue, and a slow method that fails would run once for each of them.

  alias Beamline.Call

  @timeout 30_000
  # The first attempt to read events waits this long, since its host may be frozen. Each timeout adds as much.
  @patience 2000
  @first_pause 20
  @max_pause 1000
  # No entity has this many events, so it reports a gap as soon as it gets to this request.
  @probe {:events, Integer.to_string(2 ** 62), :terms}

  @doc "Calls a method under an idempotency key."
  @spec call(atom(), String.t(), term(), String.t(), keyword()) :: term()
  def call(kind, id, request, key, options) do
    case repeat(kind, id, {:keyed, key, request}, @probe, Keyword.get(options, :timeout, @timeout)) do
      {:reply, reply} -> reply
      {:fault, message} -> :erlang.error({:entity, :exited, message})
      {:invalid, message} -> :erlang.error({:entity, :invalid_request, message})
    end
  end

  @doc "Returns the next events after a cursor, and the new cursor."
  @spec page(atom(), String.t(), {String.t(), :terms | :typed}, keyword()) :: {[map()], String.t()}
  def page(kind, id, {cursor, form}, options) do
    timeout = max(Keyword.get(options, :timeout, @timeout), @patience)

    case repeat(kind, id, {:events, cursor, form}, nil, timeout, Keyword.take(options, [:to])) do
      {:ok, []} -> {[], cursor}
      {:ok, events} -> {events, List.last(events).cursor}
      {:error, gap} -> :erlang.error({:entity, gap, "cannot follow the events after #{cursor}"})
    end
  end

  @doc "Erases an entity's data."
  @spec erase(atom(), String.t(), keyword()) :: :ok | {:error, :messages_waiting}
  def erase(kind, id, options) do
    case repeat(
           kind,
           id,
           {:erase, Keyword.get(options, :force, false)},
           @probe,
           Keyword.get(options, :timeout, @timeout)
         ) do
      :erased -> :ok
      :messages_waiting -> {:error, :messages_waiting}
    end
  catch
    :error, {:entity, :not_understood, message} ->
      cause = "the entity's owner runs an older release of Beamline, or its kind is not stored"
      :erlang.error({:entity, :not_understood, "#{cause}: #{message}"})
  end

  defp repeat(kind, id, request, probe, timeout, route \\ []) do
    options = [probe: probe && arguments(id, probe)] ++ route
    call = &Call.attempt({kind, :call, 2}, arguments(id, request), [timeout: &1] ++ options, nil)
    deadline = if timeout == :infinity, do: :infinity, else: now() + timeout
    patience = if probe, do: :infinity, else: @patience
    attempt(call, %{deadline: deadline, patience: patience, pause: @first_pause, uncertain: nil})
  end

  defp arguments(id, request), do: [id, {:beamline_stored_v1, request}]

  defp attempt(call, state) do
    call.(min(state.patience, time_left(state)))
  catch
    class, reason ->
      failure = {class, reason, __STACKTRACE__}
      verdict = classify(class, reason)
      state = record(state, verdict, failure)

      if verdict == :final or time_left(state) <= state.pause do
        # The caller must learn that an earlier attempt may have run.
        {class, reason, stack} = state.uncertain || failure
        :erlang.raise(class, reason, stack)
      else
        Process.sleep(Enum.random(div(state.pause, 2)..state.pause))
        attempt(call, %{state | pause: min(2 * state.pause, @max_pause)})
      end
  end

  defp classify(:exit, {:timeout, _location}), do: :timeout
  defp classify(:exit, {{:replica_down, _node}, _location}), do: :uncertain
  defp classify(:exit, {reason, _location}) when reason in [:no_replica, :overloaded], do: :not_run
  defp classify(:error, {:entity, :timeout, _message}), do: :timeout
  defp classify(:error, {:entity, kind, _message}) when kind in [:owner_down, :exited], do: :uncertain
  defp classify(:error, {:entity, kind, _message}) when kind in [:unavailable, :overloaded, :start_failed], do: :not_run
  defp classify(_class, _reason), do: :final

  defp record(state, :timeout, failure) when is_integer(state.patience),
    do: %{state | uncertain: failure, patience: state.patience + @patience}

  defp record(state, verdict, failure) when verdict in [:timeout, :uncertain], do: %{state | uncertain: failure}
  defp record(state, _verdict, _failure), do: state

  defp time_left(%{deadline: :infinity}), do: :infinity
  defp time_left(%{deadline: deadline}), do: max(deadline - now(), 0)

  defp now, do: System.monotonic_time(:millisecond)
end
