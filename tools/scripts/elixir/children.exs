# Processes that belong to a cell. They stop when the cell is rerun or deleted, or the session ends.
#
# Each one has a keeper process, which monitors the session. A cell is identified by its group leader.
%{call: call, define: define, leader: leader} = bridge

# Holds `{{leader, keeper}, child}`.
keepers = :ets.new(:beamline_children, [:public, :ordered_set])

# Longer than a supervisor's default, so that the supervisor can kill its own child first.
shutdown_ms = 6000

shut_down = fn child ->
  Process.exit(child, :shutdown)
  timer = :erlang.start_timer(shutdown_ms, self(), nil)

  receive do
    {:EXIT, ^child, _} -> :erlang.cancel_timer(timer)
    {:timeout, ^timer, _} -> Process.exit(child, :kill)
  end
end

keep = fn caller, cell, start_link ->
  Process.flag(:trap_exit, true)
  Process.group_leader(self(), cell)
  Process.monitor(session)
  child = start_link.()

  try do
    :ets.insert(keepers, {{cell, self()}, child})
    send(caller, {self(), child})

    receive do
      {:EXIT, ^child, _} -> :ok
      _stop_or_session_down -> shut_down.(child)
    end

    :ets.delete(keepers, {cell, self()})
  rescue
    # The table was deleted with the session.
    ArgumentError -> Process.exit(child, :kill)
  end
end

# Runs `start_link` in a new keeper, and returns the pid that it returns.
start = fn start_link ->
  {caller, cell} = {self(), leader.()}
  {keeper, monitor} = spawn_monitor(fn -> keep.(caller, cell, start_link) end)

  receive do
    {^keeper, child} -> tap(child, fn _ -> Process.demonitor(monitor, [:flush]) end)
    {:DOWN, ^monitor, _, _, reason} -> exit(reason)
  end
end

# Stops the matching children, including any that they start in the meantime, and waits for them to exit.
stop = fn stop, pattern ->
  with [_ | _] = entries <- :ets.match_object(keepers, pattern) do
    for {{_, keeper}, _} <- entries, do: send(keeper, :stop)

    for {{_, keeper} = key, _} <- entries do
      monitor = Process.monitor(keeper)
      receive do: ({:DOWN, ^monitor, _, _, _} -> :ets.delete(keepers, key))
    end

    stop.(stop, pattern)
  end
end

# Each child has its own supervisor, so that it can start other children while it initialises.
define.(Kino, :start_child, fn specification ->
  specification = Supervisor.child_spec(specification, [])
  supervisor = start.(fn -> with {:ok, pid} <- DynamicSupervisor.start_link(strategy: :one_for_one), do: pid end)
  result = DynamicSupervisor.start_child(supervisor, specification)
  if result == :ignore or elem(result, 0) == :error, do: stop.(stop, {:_, supervisor})
  result
end)

define.(Kino, :start_child!, fn specification ->
  case call.(Kino, :start_child, [specification]) do
    {:error, reason} -> raise "cannot start #{inspect(specification)}: #{Exception.format_exit(reason)}"
    :ignore -> raise "cannot start #{inspect(specification)}: it returned :ignore"
    started -> elem(started, 1)
  end
end)

define.(Kino, :terminate_child, fn pid ->
  {_, dictionary} = Process.info(pid, :dictionary) || {:dictionary, []}
  parent = for {:"$ancestors", [parent | _]} when is_pid(parent) <- dictionary, do: parent

  case Enum.find([pid | parent], &(:ets.match_object(keepers, {:_, &1}) != [])) do
    nil -> {:error, :not_found}
    child -> with [] <- stop.(stop, {:_, child}), do: :ok
  end
end)

folder_name = "beamline-#{System.pid()}-#{System.os_time()}"

remove_with_session = fn path ->
  monitor = Process.monitor(session)
  receive do: ({:DOWN, ^monitor, _, _, _} -> File.rm_rf(path))
end

define.(Kino, :tmp_dir, fn ->
  if parent = System.tmp_dir() do
    path = Path.join(parent, folder_name)

    with :ok <- File.mkdir(path) do
      spawn(fn -> remove_with_session.(path) end)
      File.chmod!(path, 0o700)
    end

    path
  end
end)

%{spawn_child: fn run -> start.(fn -> spawn_link(run) end) end, stop_cell: &stop.(stop, {{&1, :_}, :_})}
