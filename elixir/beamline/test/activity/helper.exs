defmodule Beamline.Activity.Helper do
  @moduledoc false

  # Like the real package, it runs each handler in the emitting process, and detaches one that raises.
  @stand_in """
  defmodule :telemetry do
    def attach(id, name, function, config), do: :ets.insert_new(:handlers, {id, name, function, config})
    def detach(id), do: :ets.delete(:handlers, id)

    def list_handlers(prefix),
      do: for({id, name, _, _} <- :ets.tab2list(:handlers), List.starts_with?(name, prefix), do: %{id: id})

    def execute(name, measurements, metadata) do
      for {id, _name, function, config} <- :ets.match_object(:handlers, {:_, name, :_, :_}) do
        try do
          function.(name, measurements, metadata, config)
        catch
          _class, _reason -> detach(id)
        end
      end
    end
  end
  """

  @doc "Loads a stand-in for `:telemetry` until the module's tests have ended."
  def load_telemetry do
    :ets.new(:handlers, [:named_table, :public])
    Code.compile_string(@stand_in)

    ExUnit.Callbacks.on_exit(fn ->
      :code.purge(:telemetry)
      :code.delete(:telemetry)
      :code.purge(:telemetry)
    end)
  end

  def recorded(file \\ "recorded.txt"), do: elem(Code.eval_file(file, __DIR__), 0)
  def emit(name, metadata, measurements \\ %{}), do: apply(:telemetry, :execute, [name, measurements, metadata])
  def handlers, do: apply(:telemetry, :list_handlers, [[]])
  def row(name), do: Enum.find(Beamline.Activity.report().work, &(&1.name == name))

  @doc "Returns the handlers that have our log filter."
  def filtered,
    do:
      for(%{id: id, filters: all} <- :logger.get_handler_config(), List.keymember?(all, :beamline_activity, 0), do: id)

  @doc "Runs the server's next round now."
  def tick do
    send(Beamline.Activity, :tick)
    :sys.get_state(Beamline.Activity)
  end

  @doc "Runs a function in a new process, and returns its exit reason."
  def in_process(run) do
    {_pid, monitor} = spawn_monitor(run)
    receive do: ({:DOWN, ^monitor, _, _, reason} -> reason)
  end

  @doc "Returns a sorted `{name, outcome}` for each run that has ended, and for each failure also its reason and step."
  def outcomes, do: Beamline.Activity.report().work |> Enum.flat_map(&outcomes/1) |> Enum.sort()

  defp outcomes(row) do
    counts = [ok: row.ended - row.faults - row.panics - row.declined, declined: row.declined, abandoned: row.abandoned]
    fine = Enum.flat_map(counts, fn {outcome, count} -> List.duplicate(outcome, count) end)
    for outcome <- fine ++ failures(row), do: {row.name, outcome}
  end

  # A report does not say which of a row's failures were exceptions, so those are given apart.
  defp failures(row) do
    details = for it <- row.failures, _ <- 1..it.count, do: {it.reason, it.step && {it.step, it.step_reason}}
    List.duplicate(:fault, row.faults) ++ List.duplicate(:panic, row.panics) ++ details
  end

  @doc "Returns `{name, {class, reason, step}}` and the other outcomes in the form of `outcomes/0`."
  def expand(expected) do
    expand = fn
      {name, {class, reason, step}} -> [{name, class}, {name, {reason, step}}]
      other -> [other]
    end

    expected |> Enum.flat_map(expand) |> Enum.sort()
  end
end
