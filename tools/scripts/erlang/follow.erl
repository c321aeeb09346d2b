%% Follows the waits of a few processes to their end on this node. `evidence/probe.rs` describes the reply.
%%
%% Variables: `Suspects`, which count only if they have unread messages; `Wanted`, which other nodes wait for; `Callers`, which
%% are processes of Rust nodes; `Senders`, which were suspended; and `HasPools`.
MaxProcesses = min(150, 2 * ChunkSize),
Waits = ets:match_spec_compile([{{'$1', {'_', It}}, [], ['$1']} || It <- Calls ++ [
    {erpc, '_', '_'}, {rpc, '_', '_'}, {proc_lib, sync_start, '_'}, {proc_lib, sync_start_link, '_'},
    {proc_lib, sync_start_monitor, '_'}, {proc_lib, stop, '_'}, {gen_server, mc_recv, '_'}, {gen_server, rec_nodes, '_'},
    {'Elixir.Task', '_', '_'}, {'Elixir.Task.Supervised', stream_reduce, '_'}, {'Elixir.Task.Supervised', stream_monitor_loop, '_'},
    {supervisor, shutdown, '_'}, {supervisor, wait_dynamic_children, '_'}, {'Elixir.DynamicSupervisor', wait_children, '_'}
]]),
Local = fun(Targets) ->
    Named = lists:map(fun erlang:whereis/1, Select(Targets, [{'$1', [{is_atom, '$1'}], ['$1']}])),
    lists:usort(Select(Named ++ Targets, [{'$1', [{is_pid, '$1'}, {'=:=', {node, '$1'}, {node}}], ['$1']}]))
end,
Unread = fun(Pids) -> Select(lists:zip(Pids, With(Ask, Pids, message_queue_len)), [{{'$1', {'_', '$2'}}, [{'>', '$2', 0}], ['$1']}]) end,
Waiting = fun(Pids) -> ets:match_spec_run(lists:zip(Pids, With(Ask, Pids, current_function)), Waits) end,

%% The target of a call has no fixed place among the monitors. Of many, only those that wait or have unread messages count.
Candidates = fun
    (Pid, {proc_lib, sync_start_link, _}) ->
        lists:sublist(lists:reverse(Local(hd(ets:match_spec_run([Ask(Pid, links)], AnyStack)))), 3);
    (Pid, {_, stream_monitor_loop, _}) ->
        %% It monitors the tasks, and also the process that waits for them and monitors it.
        [Monitors, Waiters] = ets:match_spec_run([Ask(Pid, monitors), Ask(Pid, monitored_by)], AnyStack),
        lists:sublist(Local(Column(2, lists:sublist(Monitors, 5000))) -- Waiters, 3);
    (Pid, _) ->
        Monitors = lists:sublist(hd(ets:match_spec_run([Ask(Pid, monitors)], AnyStack)), 5000),
        case lists:usort(Select(Monitors, [{{process, {'$1', node()}}, [], ['$1']}, {{process, '$1'}, [], ['$1']}])) of
            Few when length(Few) =< 10 ->
                Few;
            Many ->
                Pids = Local(Many),
                Remote = Select(Many -- Pids, [{'$1', [{'not', {is_atom, '$1'}}], ['$1']}]),
                %% The empty list stands for the others.
                [[] | lists:sublist(lists:usort(Unread(Pids) ++ Waiting(Pids)) ++ Remote, 10)]
        end
end,
Relations = fun({Pid, Current}) ->
    By = hd(ets:match_spec_run([Ask(Pid, monitored_by)], AnyStack)),
    #{
        targets => [It || ets:match_spec_run([{Pid, {nil, Current}}], Waits) =/= [], It <- Candidates(Pid, Current)],
        monitors => {length(By), erlang:phash2(By)},
        remote => lists:sublist(Select(By, [{'$1', [{is_pid, '$1'}, {'=/=', {node, '$1'}, {node}}], ['$1']}]), 2 * ChunkSize)
    }
end,
Describe = fun({Kind, Pid, Memory, Current, Name}) ->
    Items = [status, reductions, message_queue_len, garbage_collection_info, total_heap_size, current_stacktrace],
    [
        Related#{
            identity => {Kind, Pid, 0, Current, Name},
            reductions => Reductions,
            queue => Queue,
            status => Status,
            heap => {proplists:get_value(heap_size, Heap), Words},
            stack => ets:match_spec_run(Stack, AnyCall),
            frames => ets:match_spec_run(Stack, OwnFrames)
        }
     || [{_, Status}, {_, Reductions}, {_, Queue}, {_, Heap}, {_, Words}, {_, Stack}] <- [Ask(Pid, Items)],
        Bytes <- ets:match_spec_run([[{memory, Memory}, {total_heap_size, Words}, {message_queue_len, Queue}]], ToRelations),
        Related <- [
            case Within(Bytes, Relations, {Pid, Current}) of
                too_large -> put({omitted, Pid}, true), #{targets => [], monitors => {0, 0}, remote => []};
                Known -> Known
            end
        ]
    ]
end,
Follow = fun
    Next([], _) ->
        [];
    Next(Pids, Seen) ->
        Found = lists:flatmap(Describe, Identify(Pids)),
        New = Local(lists:append([Targets || #{targets := Targets} <- Found])) -- (Pids ++ Seen),
        Found ++ Next(lists:sublist(New, max(0, MaxProcesses - length(Pids ++ Seen))), Pids ++ Seen)
end,

%% A Rust process does not list the monitors of its calls, so the registered processes are asked instead.
WithCallers = fun(Pids) ->
    Monitored = Select(lists:zip(Pids, With(Ask, Pids, monitored_by)), [{{'$1', {'_', '$2'}}, [{'=/=', '$2', []}], [{{'$1', '$2'}}]}]),
    [Pid || {Pid, By} <- Monitored, Callers -- By =/= Callers]
end,
Called = [
    Pid
 || Callers =/= [], 100 * erlang:system_info(process_count) =< Spare, Pids <- Chunks(Local(lists:sublist(registered(), 5000))),
    Pid <- element(1, InParts(WithCallers, lists:zip(Pids, RelationBytes(Pids))))
],

%% A connection of an Ecto pool is a table whose heir is the pool. Its owner has checked it out. The pool itself owns a queue.
Named = fun(Name) ->
    [Table || HasPools, 400 * erlang:system_info(ets_count) =< Spare, All <- [ets:all()], Table <- Select(lists:zip(All, With(fun ets:info/2, All, name)), [{{'$1', Name}, [], ['$1']}])]
end,
Tables = Named('Elixir.DBConnection.Holder'),
Queues = Named('Elixir.DBConnection.ConnectionPool.Queue'),
Connections = lists:zip3(With(fun ets:info/2, Tables, heir), With(fun ets:info/2, Tables, owner), Tables),
CountWaiters = fun(Pool) ->
    Waiters = Local(hd(ets:match_spec_run([Ask(Pool, monitored_by)], AnyStack))),
    lists:sum([length(Select(With(Ask, It, current_function), [{{'_', Checkout}, [], [true]}])) || It <- Chunks(Waiters)])
end,
Pools = [
    #{
        pid => Pool,
        name => NameOf(Pool, 3),
        size => length(Own),
        waiters => Waiters,
        holders => [
            {It, erlang:phash2(element(3, lists:keyfind(element(2, It), 2, Own))), Reductions, ets:match_spec_run(Stack, OwnFrames)}
         || It <- Identify(lists:sublist([Owner || {_, Owner, _} <- Own, is_pid(Owner)], min(100, ChunkSize))),
            [{_, Reductions}, {_, Stack}] <- [Ask(element(2, It), [reductions, current_stacktrace])]
        ]
    }
 || Pool <- Local(Select(Column(1, Connections) ++ With(fun ets:info/2, Queues, owner), [{'$1', [{is_pid, '$1'}], ['$1']}])),
    Own <- [Select(Connections, [{{Pool, '_', '_'}, [], ['$_']}])],
    not lists:keymember(Pool, 2, Own),
    Waiters <- [Within(hd(RelationBytes([Pool])), CountWaiters, Pool)],
    is_integer(Waiters) orelse begin put({omitted, Pool}, true), false end
],

%% A connection between nodes is a port, or with TLS a process that sends to one.
IsFull = fun
    (Port) when is_port(Port) ->
        case erlang:port_info(Port, queue_size) of {_, Bytes} -> Bytes > 0; _ -> false end;
    (Pid) ->
        case Ask(Pid, current_function) of {_, {Module, _, _}} -> lists:member(Module, [prim_inet, erts_internal, erlang, gen]); _ -> false end
end,
Suspended = Select(lists:zip(Senders, With(Ask, Senders, [status, current_function, reductions, message_queue_len])), [
    {{'_', ['_', {'_', {prim_inet, '_', '_'}}, '_', '_']}, [], [[]]},
    {{'_', ['_', {'_', {'_', port_command, '_'}}, '_', '_']}, [], [[]]},
    {{'$1', [{'_', suspended}, '_', {'_', '$2'}, {'_', '$3'}]}, [], [[{{'$1', '$2', '$3'}}]]}
]),
Stopped = lists:append(Suspended),

Processes = Follow(lists:sublist(lists:usort(Unread(Local(Suspects)) ++ Local(Wanted) ++ Called), MaxProcesses), []),
#{
    processes => Processes,
    omitted => Omitted(),
    pools => Pools,
    senders => {lists:flatmap(Identify, Chunks(Column(1, Stopped))), Stopped},
    full => [Node || Stopped =/= [], {Node, Controller} <- erlang:system_info(dist_ctrl), IsFull(Controller)]
}
