defmodule Beamline.Config do
  @moduledoc false
  # What a caller needs to know about a name. Reading it copies nothing and asks no process.

  # A service has `service`. A program has its `name`, the `module` that its child names, all its `modules`, and perhaps a
  # `pool`; `packing` is the version of packed calls that it reads.
  # The other flags say whether the application has `:telemetry` and OpenTelemetry.
  defstruct [
    :service,
    :name,
    :module,
    :pool,
    modules: [],
    timeout: 5000,
    packing: 0,
    telemetry?: false,
    traces?: false
  ]

  @type t :: %__MODULE__{}

  @spec get(term()) :: t()
  def get(name), do: :persistent_term.get({__MODULE__, name}, %__MODULE__{})

  @spec put(term(), keyword()) :: :ok
  def put(name, fields), do: :persistent_term.put({__MODULE__, name}, struct!(detect(), fields))

  @spec delete(term()) :: boolean()
  def delete(name), do: :persistent_term.erase({__MODULE__, name})

  @doc """
  Forgets the modules that an earlier program under this name served, except `kept`. A program leaves its entries behind
  for its restart, so their calls would reach whichever child has its name now.
  """
  @spec forget_modules(term(), [module()]) :: :ok
  def forget_modules(name, kept) do
    for {{__MODULE__, module}, _config} <- :persistent_term.get(), module not in [name | kept] do
      if get(module).name == name, do: delete(module)
    end

    :ok
  end

  @doc "Returns the defaults, with the flags set."
  @spec detect() :: t()
  def detect,
    do: %__MODULE__{
      telemetry?: Code.ensure_loaded?(:telemetry),
      traces?: Code.ensure_loaded?(:otel_propagator_text_map)
    }
end
