defmodule Beamline.Activity.Handler do
  @moduledoc false
  # Handles the `:telemetry` events, in the processes that emit them. It reads and writes ETS tables, and sends no message.
  # The package does not depend on `:telemetry`, so it calls it through `apply/3`.

  alias Beamline.Activity.{Counts, Libraries, Requests, Responses, Running, Unreadable}

  @typedoc "What an event means. A start has the outcome for a process that dies. A step has why it failed, or `nil`."
  @type action ::
          {:start, Running.slot(), Counts.unit(), Running.if_lost()}
          | {:stop, Running.slot(), Counts.unit(), Counts.outcome()}
          | {:step, Counts.step(), Counts.reason() | nil}
          | {:inserted, [Counts.unit()]}
          | {:repo, term()}

  @repos __MODULE__
  @max_repos 100

  @spec create() :: term()
  def create, do: :ets.new(@repos, [:named_table, :public])

  @doc "Attaches the events that are not among `attached`, and returns all that are attached now."
  @spec attach([[atom()]], [Libraries.event()]) :: [Libraries.event()]
  def attach(spans, attached) do
    events = Libraries.events(spans, for({prefix} <- :ets.tab2list(@repos), do: prefix))

    for {name, config} = event <- if(attached?(), do: events -- attached, else: events) do
      apply(:telemetry, :attach, [{__MODULE__, event}, name, &__MODULE__.handle/4, config])
    end

    events
  catch
    _class, _not_started -> []
  end

  @doc "Returns whether the handlers are in place. They go if the application `:telemetry` stops."
  @spec attached?() :: boolean()
  def attached?, do: own_handlers([:beamline, :serve, :start]) != []

  @spec detach() :: :ok
  def detach do
    Enum.each(own_handlers([]), &apply(:telemetry, :detach, [&1]))
  catch
    :exit, _stopping -> :ok
  end

  defp own_handlers(prefix) do
    handlers = if function_exported?(:telemetry, :list_handlers, 1), do: apply(:telemetry, :list_handlers, [prefix])
    for %{id: {__MODULE__, _event} = id} <- handlers || [], do: id
  catch
    _class, _not_started -> []
  end

  @doc "Handles one event. `:telemetry` would detach it if it raised, as it does for odd metadata or without its tables."
  @spec handle([atom()], map(), map(), {term(), atom()}) :: term()
  def handle(name, measurements, metadata, {source, ending}) do
    case Libraries.read(source, ending, metadata) do
      :unreadable -> Unreadable.add(name)
      action -> act(action, measurements)
    end
  catch
    _class, _reason -> Unreadable.add(name)
  end

  defp act(nil, _measurements), do: :ok
  defp act({:request, action}, measurements), do: Requests.act(action, duration(measurements))
  defp act({:response, action}, _measurements), do: Responses.act(action, Libraries.page() != nil)
  defp act({:start, slot, unit, if_lost}, _measurements), do: Running.put(slot, Running.run(unit, if_lost))
  defp act({:step, step, nil}, _measurements), do: Running.step_succeeded(step)
  defp act({:step, step, reason}, _measurements), do: Running.step_failed(step, reason, Libraries.page() != nil)
  defp act({:inserted, units}, _measurements), do: Enum.each(units, &Counts.add_inserted/1)
  defp act({:repo, prefix}, _measurements), do: add_repo(prefix)

  defp act({:stop, slot, unit, outcome}, measurements) do
    {_run, duration, failed_step} = Running.take(self(), slot, duration(measurements))
    Counts.add(unit, outcome, duration, failed_step)
    Running.note_outcome(unit, outcome)

    # A span is also a step of the work around it, but a step that has failed inside the span says more.
    case {unit, outcome, failed_step} do
      {{:span, _prefix}, {_class, reason}, nil} -> Running.step_failed(unit, reason, false)
      {{:span, _prefix}, fine, _step} when fine in [:ok, :declined] -> Running.step_succeeded(unit)
      _other -> :ok
    end
  end

  defp duration(%{duration: duration}) when duration in 0..0xFFFFFFFFFFFFFF, do: duration
  defp duration(_measurements), do: nil

  @doc "Counts the crash of this process if it is a page. No event reports a crash in `handle_info/2` or in a channel."
  @spec count_crash(atom()) :: term()
  def count_crash(kind) do
    page = Libraries.page()
    counted? = match?({:page, _name}, Running.just_crashed())
    if page && not counted?, do: act({:stop, :page, {:page, page}, {:panic, kind}}, %{})
  end

  @doc "Returns the work that an error in this process belongs to."
  @spec work() :: Counts.unit() | nil
  def work do
    page = Libraries.page()
    Running.current() || Running.just_crashed() || (page && {:page, page})
  end

  @doc "Notes a repo's prefix. The server attaches to it later, because attaching waits for another process."
  @spec add_repo(term()) :: boolean()
  def add_repo(prefix) do
    is_list(prefix) and length(prefix) in 1..16 and Enum.all?(prefix, &is_atom/1) and
      :ets.info(@repos, :size) < @max_repos and :ets.insert(@repos, {prefix})
  end

  @doc """
  Counts the work of the processes that have died. Cowboy reports a request just after its process has exited, so those
  processes are returned, and counted if they are still there in the next round.
  """
  @spec count_lost(MapSet.t(pid())) :: MapSet.t(pid())
  def count_lost(earlier) do
    {waiting, lost} = Enum.split_with(Running.dead(), &(&1 not in earlier and Requests.awaits_cowboy?(&1)))

    for pid <- lost, {run, duration, failed_step} <- Running.take_all(pid), run.if_lost != :reported do
      Requests.forget(run)
      # A linked task that fails takes the process with it.
      outcome = with :abandoned when failed_step != nil <- Requests.lost(run), do: {:fault, :killed}
      Requests.count(run.unit, outcome, duration, failed_step)
    end

    MapSet.new(waiting)
  end
end
