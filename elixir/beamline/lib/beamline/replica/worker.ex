defmodule Beamline.Replica.Worker do
  @moduledoc false
  # The process of one call. It decodes the arguments and encodes the result, so that its session only moves bytes.

  alias Beamline.{Deadline, Frame, Reply, Telemetry}
  alias Beamline.Replica.{Abandoned, Limiter, Rejection}

  @doc "Runs the call, and sends its last frame to the session."
  @spec run(map()) :: no_return()
  def run(call) do
    Telemetry.continue_trace(call.carrier)
    if call.deadline, do: Deadline.put(call.deadline, call.abandoned)
    {_name, arguments} = :erlang.binary_to_term(call.term)
    arguments = if call.kind == :stream, do: Enum.drop(arguments, -1), else: arguments

    {ending, frame} =
      with :overloaded <- Limiter.run(call.limiter, call.name, call.deadline, fn -> begin(call, arguments) end) do
        {:refused, refusal(call.id, :overloaded, :overloaded, [])}
      end

    send(call.session, {:done, call.id, ending, frame})
    # With `:normal`, the tasks and agents that the function has linked would live on.
    exit({:shutdown, self()})
  end

  @doc "Returns the frame for a call that did not run."
  @spec refusal(non_neg_integer(), atom(), term(), list()) :: iodata()
  def refusal(id, why, reason, stack), do: Frame.encode(:refused, id, {why, {:error, reason, stack}})

  defp begin(call, arguments),
    do: if(Abandoned.begin?(call.abandoned, call.turn), do: outcome(call, arguments), else: {:refused, []})

  defp outcome(%{module: module, name: name} = call, arguments) do
    location = {module, name, length(arguments)}

    {:ok,
     Frame.encode(:return, call.id, Telemetry.span(call.telemetry?, :serve, location, fn -> work(call, arguments) end))}
  catch
    class, reason ->
      case __STACKTRACE__ do
        [{module, name, arguments, [error_info: %{rejected_in: worker}]}] when worker == self() ->
          {:refused, refusal(call.id, :not_understood, reason, [{module, name, arguments, []}])}

        stack ->
          {:error, Frame.encode(:raise, call.id, {class, reason, stack})}
      end
  end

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

  # The session replies once the client wants the item. A message would be visible to the function's own `receive`.
  defp deliver(%{kind: :stream} = call, items) do
    Enum.reduce_while(Reply.check_stream!(items), :ok, fn item, :ok ->
      {GenServer.call(call.session, {:item, call.id, Frame.encode(:item, call.id, item)}, :infinity), :ok}
    end)
  end
end
