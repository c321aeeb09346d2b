defmodule Beamline.Activity.Running do
  @moduledoc false
  # The table of the work that runs now, with a row `{pid, runs, failure}` for each process. It is not in the process's
  # dictionary, because it must outlive a process that is killed, and because a task reports its steps to its caller.
  #
  # A process has one slot for each kind of work, and a start replaces what is in its slot. So a row cannot grow, even if
  # ends are missing. `failure` is the last step that has failed, as `{step, reason, time, pid}`.

  alias Beamline.Activity.{Counts, Requests}

  @type slot :: :request | :page | :job | :message | :method | [atom()]
  @typedoc "How to count a run whose process dies. With `:reported`, its library emits an event for that."
  @type if_lost :: Requests.outcome() | :reported
  @typedoc "`head` tells how and when a request's response has begun. `earlier` has the tasks that are older than the run."
  @type run :: %{
          unit: Counts.unit(),
          started: integer(),
          if_lost: if_lost(),
          server: term(),
          head: {Requests.outcome(), integer()} | :none | nil,
          earlier: [pid()]
        }
  @type ended :: {run() | nil, duration :: non_neg_integer(), Counts.failed_step() | nil}
  @typedoc "A process that has begun a step, the callers that awaited it then, whether it is a page, and the time."
  @type origin :: {pid(), [pid()], boolean(), integer()}

  @table __MODULE__
  @max_processes 20_000
  # Pages outside a run must leave room for requests.
  @max_for_idle_pages 10_000
  @max_callers 4
  @max_monitors 16
  # The server notices a death within two of its rounds.
  @noticed_seconds 3
  @asking_ms 100

  @spec create() :: term()
  def create, do: :ets.new(@table, [:named_table, :public, write_concurrency: true])

  @doc "Returns a run that starts now."
  @spec run(Counts.unit(), if_lost(), term()) :: run()
  def run(unit, if_lost, server \\ :none),
    do: %{unit: unit, started: :erlang.monotonic_time(), if_lost: if_lost, server: server, head: nil, earlier: []}

  @doc "Excludes the tasks that earlier work of this process has started and never awaited."
  @spec without_earlier_tasks(run()) :: run()
  def without_earlier_tasks(run) do
    {:monitors, monitors} = Process.info(self(), :monitors)
    %{run | earlier: for({:process, pid} when is_pid(pid) <- Enum.take(monitors, @max_monitors), do: pid)}
  end

  @spec get(pid(), slot()) :: run() | nil
  def get(pid, slot) do
    case :ets.lookup(@table, pid) do
      [{_pid, %{^slot => run}, _failure}] -> run
      _other -> nil
    end
  end

  @doc "Puts a run of this process into its slot, unless the table is full."
  @spec put(slot(), run()) :: boolean()
  def put(slot, run) do
    case :ets.lookup(@table, self()) do
      [{pid, runs, _failure}] -> :ets.update_element(@table, pid, {2, Map.put(runs, slot, run)})
      [] -> room?(@max_processes) and :ets.insert(@table, {self(), %{slot => run}, nil})
    end
  end

  @doc "Ends the run in a slot. If its start was not seen, `duration` tells which steps belong to it."
  @spec take(term(), slot(), non_neg_integer() | nil) :: ended()
  def take(pid, slot, duration) do
    case :ets.take(@table, pid) do
      [{_pid, runs, failure}] ->
        {run, others} = Map.pop(runs, slot)
        # Another process ends only a Cowboy request. What else runs in that process is about to die with it.
        if others != %{}, do: :ets.insert(@table, {pid, others, failure})
        ended(run, duration, failure)

      [] ->
        {nil, duration || 0, nil}
    end
  end

  @doc "Ends all runs of a process that has died. A step that failed long before was not the cause."
  @spec take_all(pid()) :: [ended()]
  def take_all(pid) do
    recent = :erlang.monotonic_time() - @noticed_seconds * second()

    for {_pid, runs, failure} <- :ets.take(@table, pid), {_slot, run} <- runs do
      ended(run, nil, since(failure, recent) && failure)
    end
  end

  defp ended(nil, duration, failure) do
    # A crash has no duration, and follows the step that has caused it at once.
    window = duration || second()
    {nil, duration || 0, since(failure, :erlang.monotonic_time() - window)}
  end

  defp ended(run, duration, failure),
    do: {run, duration || :erlang.monotonic_time() - run.started, since(failure, run.started)}

  defp since({step, reason, time, _pid}, started) when time >= started, do: {step, reason}
  defp since(_failure, _started), do: nil

  @doc "Notes a failure for this process's work and for that of the callers that await it. A page keeps it even outside a run."
  @spec step_failed(Counts.step(), Counts.reason(), boolean()) :: term()
  def step_failed(step, reason, page?), do: note_step(origin(page?), step, reason)

  @doc "Forgets an earlier failure of the same step, since a retry has worked. Another task's failure stays."
  @spec step_succeeded(Counts.step()) :: term()
  def step_succeeded(step), do: forget_failure(with_callers(), step)

  @doc "Returns what another process needs to report the end of a step that this one begins now."
  @spec origin(boolean()) :: origin()
  def origin(page?), do: {self(), tl(with_awaiting_callers()), page?, :erlang.monotonic_time()}

  @doc "Returns whether a failure of this origin's step would be kept."
  @spec at_work?(origin()) :: boolean()
  def at_work?({pid, callers, page?, _time}), do: page? or Enum.any?([pid | callers], &:ets.member(@table, &1))

  @doc "Notes that a step has failed, or with the reason `nil` that it has worked."
  @spec note_step(origin(), Counts.step(), Counts.reason() | nil) :: term()
  def note_step({pid, callers, _page?, _time}, step, nil), do: forget_failure([pid | callers], step)

  def note_step({pid, callers, page?, time}, step, reason) do
    failure = {step, reason, :erlang.monotonic_time(), pid}
    # A caller may have gone on to other work since that time.
    for caller <- callers, do: :ets.update_element(@table, caller, {3, {step, reason, time, pid}})
    kept? = :ets.update_element(@table, pid, {3, failure})
    if page? and not kept? and room?(@max_for_idle_pages), do: :ets.insert_new(@table, {pid, %{}, failure})
  end

  defp forget_failure([own | _callers] = pids, step) do
    for pid <- pids,
        {_pid, _runs, {^step, _reason, _time, failed_in}} <- :ets.lookup(@table, pid),
        own in [pid, failed_in],
        do: :ets.update_element(@table, pid, {3, nil})
  end

  @doc "Returns the outermost work of this process, or else of the nearest caller that has any and awaits it."
  @spec current() :: Counts.unit() | nil
  def current do
    Enum.find_value(with_awaiting_callers(), fn pid ->
      runs = for {_pid, runs, _failure} <- :ets.lookup(@table, pid), {_slot, run} <- runs, do: {run.started, run.unit}
      if runs != [], do: elem(Enum.min(runs), 1)
    end)
  end

  @doc "Remembers work that has raised, because a library logs the exception after its event. This is one entry at most."
  @spec note_outcome(Counts.unit(), Requests.outcome()) :: term()
  def note_outcome(unit, {:panic, _kind}), do: Process.put(__MODULE__, {unit, :erlang.monotonic_time()})
  def note_outcome(_unit, _outcome), do: Process.delete(__MODULE__)

  @doc "Returns the work that has raised in this process within the last second."
  @spec just_crashed() :: Counts.unit() | nil
  def just_crashed do
    with {unit, time} <- Process.get(__MODULE__), do: if(:erlang.monotonic_time() - time <= second(), do: unit)
  end

  defp second, do: :erlang.convert_time_unit(1, :second, :native)

  defp with_callers do
    case Process.get(:"$callers") do
      callers when is_list(callers) -> [self() | Enum.take(callers, @max_callers)]
      _none -> [self()]
    end
  end

  # A task in the background also has callers, but they may have gone on to other work.
  defp with_awaiting_callers do
    [own | callers] = with_callers()
    if Enum.any?(callers, &:ets.member(@table, &1)), do: awaiting(own, callers), else: [own]
  end

  defp awaiting(task, [caller | rest]), do: [task | if(awaits?(caller, task), do: awaiting(caller, rest), else: [])]
  defp awaiting(task, []), do: [task]

  # A caller monitors the task that it awaits. For a stream of tasks, it spawns a process that does so.
  defp awaits?(caller, task) do
    watchers = Enum.take(info(task, :monitored_by) || [], @max_monitors)

    (caller in watchers or Enum.any?(watchers, &(info(&1, :parent) == caller))) and
      task not in Map.get(get(caller, :request) || %{}, :earlier, [])
  end

  defp info(pid, item) when is_pid(pid) and node(pid) == node(),
    do: with({^item, value} <- :erlang.process_info(pid, item), do: value, else: (_dead -> nil))

  defp info(_other, _item), do: nil

  defp room?(limit), do: :ets.info(@table, :size) < limit

  @doc "Removes the rows that only hold a page's failed step, once no crash has followed. Idle pages could fill the table."
  @spec forget_old_steps() :: non_neg_integer()
  def forget_old_steps do
    is_old = {:<, :"$2", :erlang.monotonic_time() - 2 * second()}
    :ets.select_delete(@table, [{{:_, :"$1", {:_, :_, :"$2", :_}}, [{:==, {:map_size, :"$1"}, 0}, is_old], [true]}])
  end

  @doc """
  Returns the processes that have died and still have a row.

  On a busy node, each `Process.alive?/1` can wait for a turn of the run queue. The list of all processes waits for none
  of them, but can be long, so it only settles those that are left after `asking_ms`.
  """
  @spec dead(non_neg_integer()) :: [pid()]
  def dead(asking_ms \\ @asking_ms) do
    pids = :ets.select(@table, [{{:"$1", :_, :_}, [], [:"$1"]}])
    dead(pids, System.monotonic_time(:millisecond) + asking_ms, [])
  end

  defp dead([], _deadline, found), do: found

  defp dead([pid | rest] = pids, deadline, found) do
    cond do
      System.monotonic_time(:millisecond) >= deadline -> found ++ (pids -- Process.list())
      Process.alive?(pid) -> dead(rest, deadline, found)
      true -> dead(rest, deadline, [pid | found])
    end
  end

  @doc "Folds over the runs without copying the whole table. It asks no process, so some may have just died."
  @spec reduce(acc, (pid(), run(), acc -> acc)) :: acc when acc: var
  def reduce(initial, add) do
    add_row = fn {pid, runs, _failure}, acc -> Enum.reduce(Map.values(runs), acc, &add.(pid, &1, &2)) end
    :ets.foldl(add_row, initial, @table)
  end
end
