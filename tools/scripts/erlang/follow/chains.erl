%% The first part of the probe: follows the waits of a few processes to their end on this node.
%%
%% Variables:
%% - `Suspects` count only if they have unread messages.
%% - `Wanted` are the processes that other nodes wait for.
%% - `Callers` are processes of Rust nodes.
MaxProcesses = min(150, 2 * ChunkSize),

%% The functions in which a process waits for another one.
WaitFunctions = Calls ++ [
    {erpc, '_', '_'}, {rpc, '_', '_'},
    {proc_lib, sync_start, '_'}, {proc_lib, sync_start_link, '_'}, {proc_lib, sync_start_monitor, '_'},
    {proc_lib, stop, '_'},
    {gen_server, mc_recv, '_'}, {gen_server, rec_nodes, '_'},
    {'Elixir.Task', '_', '_'},
    {'Elixir.Task.Supervised', stream_reduce, '_'}, {'Elixir.Task.Supervised', stream_monitor_loop, '_'},
    {supervisor, shutdown, '_'}, {supervisor, wait_dynamic_children, '_'},
    {'Elixir.DynamicSupervisor', wait_children, '_'}
],
Waits = ets:match_spec_compile([{{'$1', {'_', It}}, [], ['$1']} || It <- WaitFunctions]),

%% Returns the local pids among pids and names.
Local = fun(Targets) ->
    Named = lists:map(fun erlang:whereis/1, Select(Targets, [{'$1', [{is_atom, '$1'}], ['$1']}])),
    lists:usort(Select(Named ++ Targets, [{'$1', [{is_pid, '$1'}, {'=:=', {node, '$1'}, {node}}], ['$1']}]))
end,
Unread = fun(Pids) ->
    Queues = lists:zip(Pids, With(Ask, Pids, message_queue_len)),
    Select(Queues, [{{'$1', {'_', '$2'}}, [{'>', '$2', 0}], ['$1']}])
end,
Waiting = fun(Pids) -> ets:match_spec_run(lists:zip(Pids, With(Ask, Pids, current_function)), Waits) end,
%% Returns the links or monitors of a process, or none if it has exited.
ListOf = fun(Pid, Relation) -> hd(ets:match_spec_run([Ask(Pid, Relation)], AnyStack)) end,

%% The target of a call has no fixed place among the monitors. Of many, only those that wait or have unread messages
%% count.
Candidates = fun
    (Pid, {proc_lib, sync_start_link, _}) ->
        lists:sublist(lists:reverse(Local(ListOf(Pid, links))), 3);
    (Pid, {_, stream_monitor_loop, _}) ->
        %% It monitors the tasks, and also the process that waits for them and monitors it.
        Monitored = Local(Column(2, lists:sublist(ListOf(Pid, monitors), 5000))),
        lists:sublist(Monitored -- ListOf(Pid, monitored_by), 3);
    (Pid, _) ->
        Monitors = lists:sublist(ListOf(Pid, monitors), 5000),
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
    Watchers = ListOf(Pid, monitored_by),
    Remote = Select(Watchers, [{'$1', [{is_pid, '$1'}, {'=/=', {node, '$1'}, {node}}], ['$1']}]),
    IsWaiting = ets:match_spec_run([{Pid, {nil, Current}}], Waits) =/= [],
    #{
        targets => if IsWaiting -> Candidates(Pid, Current); true -> [] end,
        monitors => {length(Watchers), erlang:phash2(Watchers)},
        remote => lists:sublist(Remote, 2 * ChunkSize)
    }
end,
RelationsIfSmall = fun(Pid, Current) ->
    case Within(hd(RelationBytes([Pid])), Relations, {Pid, Current}) of
        too_large ->
            put({omitted, Pid}, true),
            #{targets => [], monitors => {0, 0}, remote => []};
        Known ->
            Known
    end
end,

%% Returns a list with the description of a process, which is empty if that has exited.
Describe = fun
    ({Kind, Pid, _, Current, Name}, [{_, Status}, {_, Reductions}, {_, Queue}, {_, Heap}, {_, Words}, {_, Stack}]) ->
        Related = RelationsIfSmall(Pid, Current),
        [Related#{
            identity => {Kind, Pid, 0, Current, Name},
            reductions => Reductions,
            queue => Queue,
            status => Status,
            heap => {proplists:get_value(heap_size, Heap), Words},
            stack => ets:match_spec_run(Stack, AnyCall),
            frames => ets:match_spec_run(Stack, OwnFrames)
        }];
    (_, undefined) ->
        []
end,
DescribeAll = fun(Identities) ->
    Items = [status, reductions, message_queue_len, garbage_collection_info, total_heap_size, current_stacktrace],
    lists:append(lists:zipwith(Describe, Identities, DeepInfos(Column(2, Identities), Items)))
end,
Follow = fun
    Next([], _) ->
        [];
    Next(Pids, Earlier) ->
        Found = lists:flatmap(DescribeAll, Parts(ChunkSize div 5, Identify(Pids))),
        Seen = Pids ++ Earlier,
        New = Local(lists:append([Targets || #{targets := Targets} <- Found])) -- Seen,
        Found ++ Next(lists:sublist(New, max(0, MaxProcesses - length(Seen))), Seen)
end,

%% A Rust process does not list the monitors of its calls, so the registered processes are asked instead.
WithCallers = fun(Pids) ->
    Replies = lists:zip(Pids, With(Ask, Pids, monitored_by)),
    Monitored = Select(Replies, [{{'$1', {'_', '$2'}}, [{'=/=', '$2', []}], [{{'$1', '$2'}}]}]),
    [Pid || {Pid, Watchers} <- Monitored, Callers -- Watchers =/= Callers]
end,
CalledAmong = fun(Pids) -> element(1, InParts(WithCallers, lists:zip(Pids, RelationBytes(Pids)))) end,
Called =
    case Callers =/= [] andalso 100 * erlang:system_info(process_count) =< Spare of
        true -> lists:flatmap(CalledAmong, Chunks(Local(lists:sublist(registered(), 5000))));
        false -> []
    end,
