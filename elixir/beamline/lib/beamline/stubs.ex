defmodule Beamline.Stubs do
  @moduledoc false
  # Finds and runs the stubs of `Beamline.Test`. A stub runs in the calling process.

  alias Beamline.{Failure, Ownership, Route, TestMode}

  @type subject :: :service | :entity

  @doc "Returns the stub for a call, or `nil` if the child `name` gets it. Raises in a test that has neither."
  @spec find(mfa(), atom(), keyword()) :: function() | nil
  def find(mfa, name, options), do: if(TestMode.active?(), do: lookup(mfa, name, options))

  @spec call(function(), subject(), mfa(), list(), keyword()) :: term()
  def call(stub, subject, mfa, arguments, options) do
    arguments = if is_function(stub, length(arguments)), do: arguments, else: arguments ++ [options]
    Failure.capture(options, fn -> stub |> apply(arguments) |> check(subject, mfa, options) end)
  end

  @doc "Returns a stream that runs the stub when it is read."
  @spec stream(function(), subject(), mfa(), list(), keyword()) :: Enumerable.t()
  def stream(stub, subject, mfa, arguments, options) do
    Failure.check_stream!(options)

    [stub]
    |> Stream.flat_map(&items(call(&1, subject, mfa, arguments, options), mfa, options))
    |> Stream.map(&check(&1, subject, mfa, options))
  end

  @doc "Raises the error for a call without a stub."
  @spec missing!(mfa()) :: no_return()
  def missing!({module, function, arity}) do
    parameters = Enum.map_join(1..arity//1, ",", fn _position -> " _" end)

    raise """
    cannot call #{Exception.format_mfa(module, function, arity)}: #{inspect(self())} has no stub for it. Add one to the test:

        Beamline.Test.stub(#{inspect(module)}, #{inspect(function)}, fn#{parameters} -> .. end)

    A process that is not a task or a LiveView of the test also needs Beamline.Test.allow/1.
    To run the Rust code, use Beamline.Test.start_program!/2 or start_node!/2.
    """
  end

  defp lookup({module, function, arity} = mfa, name, options) do
    stub = Ownership.find({:stub, module, function})

    cond do
      is_function(stub, arity) or is_function(stub, arity + 1) ->
        stub

      stub != nil ->
        raise ArgumentError,
              "the stub for #{Exception.format_mfa(module, function, arity)} must have the arity #{arity}, " <>
                "or #{arity + 1} to get the options too"

      TestMode.enabled?() and not Route.started?(name, options) ->
        missing!(mfa)

      true ->
        nil
    end
  end

  defp items({:error, _reason} = refusal, mfa, options),
    do: Failure.report(:stream, {:error, refusal, []}, mfa, options)

  defp items(items, _mfa, _options), do: items

  defp check({__MODULE__, kind}, subject, mfa, options) do
    {source, class, reason} = failure(kind, subject, mfa)
    {:current_stacktrace, stack} = Process.info(self(), :current_stacktrace)
    Failure.report(source, {class, reason, stack}, mfa, options)
  end

  defp check(value, _subject, _mfa, _options), do: value

  defp failure(:overloaded, :entity, _mfa), do: {:entity, :error, {:entity, :overloaded, "the stub is overloaded"}}
  defp failure(:fault, :entity, _mfa), do: {:entity, :error, {:entity, :exited, "the stub has failed"}}
  defp failure(:fault, :service, _mfa), do: {{:function, node()}, :error, %RuntimeError{message: "the stub has failed"}}
  defp failure(:unavailable, _subject, mfa), do: {:transport, :exit, {:no_replica, mfa}}
  defp failure(:node_down, _subject, mfa), do: {:transport, :exit, {{:replica_down, node()}, mfa}}
  defp failure(kind, _subject, mfa), do: {:transport, :exit, {kind, mfa}}
end
