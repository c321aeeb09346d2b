defmodule Beamline.Config do
  @moduledoc false
  # What a caller needs to know about a name. Reading it copies nothing and asks no process.

  # `service` is `nil` for a program. The flags say whether the application has `:telemetry` and OpenTelemetry.
  defstruct timeout: 5000, service: nil, telemetry?: false, traces?: false

  @type t :: %__MODULE__{}

  @spec get(atom()) :: t()
  def get(name), do: :persistent_term.get({__MODULE__, name}, %__MODULE__{})

  @spec put(atom(), timeout(), map() | nil) :: :ok
  def put(name, timeout, service),
    do: :persistent_term.put({__MODULE__, name}, %{detect() | timeout: timeout, service: service})

  @doc "Returns the defaults, with the flags set."
  @spec detect() :: t()
  def detect,
    do: %__MODULE__{
      telemetry?: Code.ensure_loaded?(:telemetry),
      traces?: Code.ensure_loaded?(:otel_propagator_text_map)
    }
end
