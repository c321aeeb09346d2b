defmodule Beamline.TestMode do
  @moduledoc false
  # Whether this VM runs tests. Outside tests, a call only pays for `active?/0`.

  @doc "Returns whether `:testing` is set. Children do not start if it is."
  @spec enabled?() :: boolean()
  def enabled? do
    case Application.get_env(:beamline, :testing, false) do
      enabled? when is_boolean(enabled?) -> enabled?
      other -> raise ArgumentError, "config :beamline, :testing must be true or false, not #{inspect(other)}"
    end
  end

  @doc "Returns whether calls must look for stubs."
  @spec active?() :: boolean()
  def active?, do: :persistent_term.get(__MODULE__, false)

  @spec activate() :: :ok
  def activate, do: :persistent_term.put(__MODULE__, true)

  @doc "Prints a warning for the whole suite. ExUnit would hide it in the log of a test that passes."
  @spec warn_once(String.t()) :: :ok
  def warn_once(message) do
    if not :persistent_term.get({__MODULE__, message}, false) do
      :persistent_term.put({__MODULE__, message}, true)
      IO.warn(message, [])
    end

    :ok
  end

  @doc "Starts a child, unless stubs replace it."
  @spec start_child((() -> GenServer.on_start())) :: GenServer.on_start()
  def start_child(start) do
    if enabled?() do
      activate()
      :ignore
    else
      start.()
    end
  end
end
