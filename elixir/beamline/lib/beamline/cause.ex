defmodule Beamline.Cause do
  @moduledoc false
  # The cause of a fault: an inner call was overloaded, unavailable or timed out, and the function passed that error on.
  # `FaultCause` in Rust is this module's twin, and `crates/service/protocol.md` describes how a cause travels.

  alias Beamline.Error

  @causes [:overloaded, :unavailable, :timeout]

  @type caught :: {:error | :exit | :throw, term(), list()}

  @doc "Returns the fields of the `Beamline.Error` for a fault of the function `mfa`."
  @spec fields(caught(), mfa(), boolean()) :: keyword()
  def fields({_class, _reason, stack} = caught, {module, function, _arity}, idempotent? \\ false) do
    cause = of(caught)

    if cause in [:overloaded, :unavailable] and
         (idempotent? or note(stack, :beamline_idempotent) == {module, function}),
       do: [cause: cause, plug_status: 503],
       else: [cause: cause]
  end

  @doc "Notes the cause in the top stack frame, as an exception leaves the function `mfa`."
  @spec mark(caught(), mfa(), boolean()) :: caught()
  def mark({class, reason, stack} = caught, {module, function, _arity} = mfa, idempotent?) do
    case of(caught) do
      nil ->
        caught

      cause ->
        idempotent = if idempotent?, do: [beamline_idempotent: {module, function}], else: []
        {class, reason, put_notes(stack, mfa, [beamline_cause: cause] ++ idempotent)}
    end
  end

  @doc "Raises the fault of a request with an idempotency key, whose text starts with its cause."
  @spec raise_keyed(String.t(), mfa()) :: no_return()
  def raise_keyed(text, mfa) do
    {:current_stacktrace, [_process_info | stack]} = Process.info(self(), :current_stacktrace)

    case String.split(text, ": ", parts: 2) do
      ["inner call " <> name, message] ->
        cause = Enum.find(@causes, &(Atom.to_string(&1) == name))
        :erlang.raise(:error, {:entity, :exited, message}, put_notes(stack, mfa, beamline_cause: cause))

      _no_cause ->
        :erlang.raise(:error, {:entity, :exited, text}, stack)
    end
  end

  defp of({:throw, _value, _stack}), do: nil
  defp of({_class, reason, stack}), do: known(note(stack, :beamline_cause)) || of_reason(reason)

  defp of_reason(%{__struct__: Error, kind: kind, cause: cause}), do: known(cause) || known(kind)
  defp of_reason(%ErlangError{original: reason}), do: of_reason(reason)
  defp of_reason({:entity, :start_failed, _message}), do: :unavailable
  defp of_reason({:entity, kind, _message}), do: known(kind)
  defp of_reason({why, {_module, _function, arity}}) when is_integer(arity), do: of_exit(why)
  defp of_reason(_reason), do: nil

  # Each function that passes an exit on adds its own name.
  defp of_exit({why, {_module, _function, arity}}) when is_integer(arity), do: of_exit(why)
  defp of_exit(why) when why in [:no_replica, :noproc] or elem(why, 0) == :program_down, do: :unavailable
  defp of_exit(why), do: known(why)

  defp known(kind), do: if(kind in @causes, do: kind)

  defp note([{_module, _function, _arity, location} | _stack], key) when is_list(location),
    do: :proplists.get_value(key, location, nil)

  defp note(_stack, _key), do: nil

  defp put_notes([{module, function, arity, location} | stack], _mfa, notes) do
    location = Enum.reject(location, &match?({key, _value} when key in [:beamline_cause, :beamline_idempotent], &1))
    [{module, function, arity, location ++ notes} | stack]
  end

  defp put_notes(stack, {module, function, arity}, notes), do: [{module, function, arity, notes} | stack]
end
