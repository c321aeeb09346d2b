defmodule Beamline.Activity.Unreadable do
  @moduledoc false
  # The events whose metadata had an unknown form, as after a library has changed. The handler only notes them, because it
  # runs in the application's processes. The server then logs each of them once.

  require Logger

  @table __MODULE__

  @spec create() :: term()
  def create, do: :ets.new(@table, [:named_table, :public, :ordered_set])

  @spec add([atom()]) :: boolean()
  def add(event) do
    :ets.insert_new(@table, {event, :new})
  rescue
    # The table has gone with its owner.
    ArgumentError -> false
  end

  @spec all() :: [[atom()]]
  def all, do: for({event, _state} <- :ets.tab2list(@table), do: event)

  @spec log_new() :: term()
  def log_new do
    for {event, :new} <- :ets.tab2list(@table) do
      :ets.insert(@table, {event, :logged})

      Logger.warning(
        "Beamline.Activity cannot read the event #{inspect(event)}, so `beamline health` may miss failures; " <>
          "check that Beamline supports this release of the library"
      )
    end
  end
end
