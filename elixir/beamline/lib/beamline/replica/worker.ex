defmodule Beamline.Replica.Worker do
  @moduledoc false
  # The process of one call. It decodes the arguments and encodes the result, so that its session only moves bytes.

  require Logger

  alias Beamline.{Cause, Deadline, Frame, Level, Reply, Telemetry}
  alias Beamline.Replica.{Abandoned, Forwarder, Limiter, Producer, Rejection}

  @level_named Level.since!(2)

  @doc "Runs the call, and sends its last frame to the session."
  @spec run(map()) :: no_return()
  def run(call) do
    if call.traces?, do: Telemetry.continue_trace(call.carrier)
    Telemetry.continue_request(call.carrier)
    if call.deadline, do: Deadline.put(call.deadline, call.abandoned)
    {_name, arguments} = :erlang.binary_to_term(call.term)
    {call, arguments} = split_sink(call, arguments)

    {ending, frame} = run_in_turn(call, arguments)

    send(call.session, {:done, call.id, ending, frame})
    # With `:normal`, the tasks and agents that the function has linked would live on.
    exit({:shutdown, self()})
  end

  @doc "Returns the frame for a call that did not run."
  @spec rejection(non_neg_integer(), atom(), term(), list()) :: iodata()
  def rejection(id, why, reason, stack), do: Frame.encode(:rejected, id, {why, {:error, reason, stack}})

  defp split_sink(%{kind: :call} = call, arguments), do: {call, arguments}

  defp split_sink(call, arguments) do
    {sink, arguments} = List.pop_at(arguments, -1)
    {forwarder, journal} = Forwarder.start(call, sink)
    {Map.merge(call, %{sink: sink, session: forwarder, journal: journal}), arguments}
  end

  # Such a client would ignore the `ITEMS` frames, and take the stream for an empty one.
  defp run_in_turn(%{level: level, sink: sink} = call, _arguments)
       when level < @level_named and not is_map_key(sink, :lists) do
    error = %ArgumentError{message: "the caller " <> Level.outdated_reason()}
    {:rejected, rejection(call.id, :not_understood, error, [])}
  end

  defp run_in_turn(call, arguments) do
    with :overloaded <- Limiter.run(call.limiter, call.name, call.deadline, fn -> begin(call, arguments) end) do
      {:rejected, rejection(call.id, :overloaded, :overloaded, [])}
    end
  end

  defp begin(call, arguments),
    do: if(Abandoned.begin?(call.abandoned, call.turn), do: outcome(call, arguments), else: {:rejected, []})

  defp outcome(call, arguments) do
    location = location_of(call, arguments)

    {:ok,
     Frame.encode(:return, call.id, Telemetry.span(call.telemetry?, :serve, location, fn -> work(call, arguments) end))}
  catch
    class, reason ->
      case __STACKTRACE__ do
        [{module, name, arguments, [error_info: %{rejected_in: worker}]}] when worker == self() ->
          {:rejected, rejection(call.id, :not_understood, reason, [{module, name, arguments, []}])}

        stack ->
          location = location_of(call, arguments)
          log_fault(call, location, {class, reason, stack})
          {:error, Frame.encode(:raise, call.id, Cause.mark({class, reason, stack}, location, call.idempotent?))}
      end
  end

  defp location_of(call, arguments), do: {call.module, call.name, length(arguments)}

  # That is how a stream's function refuses.
  defp log_fault(%{kind: :stream}, _location, {:error, {:error, _refusal}, _stack}), do: :ok

  # A Rust caller only shows the reason, so the stack would be nowhere.
  defp log_fault(_call, {module, name, arity}, {:error, reason, stack}),
    do:
      Logger.error(
        "#{Exception.format_mfa(module, name, arity)} has failed: #{Exception.format(:error, reason, stack)}"
      )

  defp log_fault(_call, _location, _throw_or_exit), do: :ok

  defp work(call, arguments) do
    case Rejection.run({call.module, call.name, arguments}, call.evidence) do
      {:ok, value} ->
        deliver(call, value)

      # The span must end with the exception, so its stack carries a mark that no other code can have set.
      {:rejected, {module, name, arguments}} ->
        :erlang.raise(:error, :function_clause, [{module, name, arguments, [error_info: %{rejected_in: self()}]}])
    end
  end

  defp deliver(%{kind: :call}, value), do: value

  defp deliver(%{kind: :stream} = call, items),
    do: Producer.run(Reply.check_stream!(items), call)
end
