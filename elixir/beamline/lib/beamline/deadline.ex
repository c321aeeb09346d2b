defmodule Beamline.Deadline do
  @moduledoc false
  # When this process is killed, if it serves a call of a replica. Its own calls pass that on as a hint, which tells an
  # overloaded queue what to refuse. The hint shortens no timeout.

  @doc "Sets the deadline, in monotonic milliseconds."
  @spec put(integer()) :: term()
  def put(deadline), do: Process.put(__MODULE__, deadline)

  @doc "Returns how long anybody waits for the reply to a call with this timeout."
  @spec limit(timeout()) :: timeout()
  def limit(timeout) do
    case :erlang.get(__MODULE__) do
      :undefined -> timeout
      deadline -> min(timeout, max(deadline - System.monotonic_time(:millisecond), 0))
    end
  end
end
