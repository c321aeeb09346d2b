defmodule Beamline.Replica.Worker do
  @moduledoc false
  # The process of one call. It decodes the arguments and encodes the result, so that its session only moves bytes.

  alias Beamline.{Frame, Reply, Telemetry}
  alias Beamline.Replica.Limiter

  @doc "Runs the call, and sends its last frame to the session."
  @spec run(map()) :: no_return()
  def run(call) do
    Telemetry.continue_trace(call.carrier)
    {_name, arguments} = :erlang.binary_to_term(call.term)
    arguments = if call.kind == :stream, do: Enum.drop(arguments, -1), else: arguments

    {ending, frame} =
      with :overloaded <- Limiter.run(call.limiter, call.name, fn -> outcome(call, arguments) end) do
        {:refused, refusal(call.id, :overloaded, :overloaded, [])}
      end

    send(call.session, {:done, call.id, ending, frame})
    # With `:normal`, the tasks and agents that the function has linked would live on.
    exit({:shutdown, self()})
  end

  @doc "Returns the frame for a call that did not run."
  @spec refusal(non_neg_integer(), atom(), term(), list()) :: iodata()
  def refusal(id, why, reason, stack), do: Frame.encode(:refused, id, {why, {:error, reason, stack}})

  defp outcome(%{module: module, name: name} = call, arguments) do
    location = {module, name, length(arguments)}
    work = fn -> deliver(call, apply(module, name, arguments)) end
    {:ok, Frame.encode(:return, call.id, Telemetry.span(call.telemetry?, :serve, location, work))}
  catch
    class, reason ->
      if {class, reason} == {:error, :function_clause} and
           rejected?(__STACKTRACE__, module, name, arguments),
         do: {:refused, refusal(call.id, :not_understood, reason, [{module, name, arguments, []}])},
         else: {:error, Frame.encode(:raise, call.id, {class, reason, __STACKTRACE__})}
  end

  # Only the call from this module can fail with these very arguments, so the function has done nothing. The frame has another
  # name if the compiler has inlined the clauses.
  defp rejected?([{module, failed, arguments, _location}, {__MODULE__, _, _, _} | _], module, name, arguments),
    do: "#{failed}" in ["#{name}", "-inlined-#{name}/#{length(arguments)}-"]

  defp rejected?(_stack, _module, _name, _arguments), do: false

  defp deliver(%{kind: :call}, value), do: value

  # The session replies once the client wants the item. A message would be visible to the function's own `receive`.
  defp deliver(%{kind: :stream} = call, items) do
    Enum.reduce_while(Reply.check_stream!(items), :ok, fn item, :ok ->
      {GenServer.call(call.session, {:item, call.id, Frame.encode(:item, call.id, item)}, :infinity), :ok}
    end)
  end
end
