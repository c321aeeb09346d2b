%% Counts the processes that wait in a call, by their kind and their target.
OnBacklog = ets:match_spec_compile([
    {{process, '$1'}, [{is_map_key, '$1', {const, maps:from_list(Backlogged)}}], ['$_']}
]),

%% Returns `{Row, Target, NumberOfTargets}` for the first few processes that each waiter monitors, and those with the
%% longest queues.
[Waiter, Target, TargetCount] = ['$1', '$2', '$3'],
Monitored = fun(Rows) ->
    All = ets:match_spec_run(With(Ask, Column(PidAt, Rows), monitors), AnyStack),
    FirstFew = With(fun lists:sublist/2, All, 50),
    Monitors = lists:zipwith(fun erlang:'++'/2, FirstFew, With(fun ets:match_spec_run/2, All, OnBacklog)),
    Lists = lists:map(fun lists:usort/1, Monitors),
    Counts = lists:map(fun erlang:length/1, Lists),
    Repeated = [lists:append(lists:zipwith(fun lists:duplicate/2, Counts, It)) || It <- [Rows, Counts]],
    Select(lists:zip3(hd(Repeated), lists:append(Lists), lists:last(Repeated)), [
        {{Waiter, {process, Target}, TargetCount}, [], [{{Waiter, Target, TargetCount}}]}
    ])
end,
Targets = fun
    ([]) -> [];
    (Rows) -> WithRelations(Monitored, Rows)
end,

%% Counts the callers of remote processes, and of local ones with unread messages.
CallersKey = {{callers, {{Target, {element, KindAt, Waiter}, {'=:=', TargetCount, 1}}}}},
ByTarget = ets:match_spec_compile([
    {{Waiter, Target, TargetCount}, [], Sum(CallersKey, {element, PidAt, Waiter}, [{SumCount, 1}])}
]),
CountCallers = fun
    ([]) ->
        false;
    (Waits) ->
        Local = Select(Waits, [{{'_', Target, '_'}, [{is_pid, Target}, {'=:=', {node, Target}, {node}}], ['$_']}]),
        Queues = With(Ask, Column(2, Local), message_queue_len),
        Unread = Select(lists:zip(Local, Queues), [{{'$1', {'_', '$2'}}, [{'>', '$2', 0}], ['$1']}]),
        Remote = Select(Waits, [
            {{'_', Target, '_'}, [{'=/=', {node, Target}, {node}}], ['$_']},
            {{'_', {'_', '$1'}, '_'}, [{'=/=', '$1', {node}}], ['$_']}
        ]),
        ets:info(Sums, size) < min(20000, Spare div 1000) andalso Add(ets:match_spec_run(Unread ++ Remote, ByTarget))
end,
ByNode = ets:match_spec_compile([{{Waiter, Target, '_'}, [],
    Sum({{erpc, {{{node, Target}, {element, KindAt, Waiter}}}}}, Target, [{SumCount, 1}])}]),
InCall = Having(CurrentAt, Calls, '$_'),
InErpc = Having(CurrentAt, [{erpc, '_', '_'}], '$_'),

%% The callers of the longest queues are counted first on a large node, because the time may not suffice for all
%% processes.
LocalWatchers = fun(Pids) ->
    IsLocal = [{'$1', [{is_pid, '$1'}, {'=:=', {node, '$1'}, {node}}], ['$1']}],
    lists:append([lists:sublist(Select(By, IsLocal), 10 * ChunkSize) || {_, By} <- With(Ask, Pids, monitored_by)])
end,
CountFirstCallers = fun() ->
    Servers = [Pid || ProcessCount > 50000 orelse Unlisted > 0, {Pid, _} <- lists:sublist(Backlogged, 5)],
    Watchers = lists:usort(element(1, InParts(LocalWatchers, lists:zip(Servers, RelationBytes(Servers))))),
    [CountCallers(Targets(ets:match_spec_run(MeasureNow(Chunk), InCall))) || Chunk <- Chunks(Watchers)],
    Watchers
end,
