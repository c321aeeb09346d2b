%% Looks at every process and table once, and returns only leaders and sums. `evidence/scan/beam.rs` describes the reply.
%%
%% Variables: `Followed`, the pids to report in any case; `CountsFiles`; `HasBinaries`; and `TimeLimit` in milliseconds.
Deadline = erlang:monotonic_time(millisecond) + TimeLimit,
Chunks = fun
    Next([]) -> [];
    Next(List) -> Chunk = lists:sublist(List, 500), [Chunk | Next(lists:nthtail(length(Chunk), List))]
end,

%% Each row is `{Key, Example, Count, Memory, Binaries, Queue or Rows, Reductions, Files}`.
Sums = ets:new(beamline_scan, [private]),
Sum = fun(Key, Example, Amounts) ->
    Steps = [{{Position, Amount}} || {Position, Amount} <- lists:zip(lists:seq(3, 2 + length(Amounts)), Amounts)],
    [[{const, Sums}, Key, Steps, {{Key, Example, 0, 0, 0, 0, 0, 0}}]]
end,
Add = fun(Updates) -> lists:zipwith(fun erlang:apply/2, Each(fun ets:update_counter/4, Updates), Updates) end,
Totals = fun(Tag) -> ets:match_object(Sums, {{Tag, '_'}, '_', '_', '_', '_', '_', '_', '_'}) end,
Leaders = fun(Count, Positions, Rows) -> lists:usort(lists:append([Largest(Count, It, Rows) || It <- Positions])) end,

%% A process is `{Kind, Pid, Memory, Current, Binaries, Queue, Rate, Reductions, Free, Status}`, in bytes and per second.
Word = erlang:system_info(wordsize),
Sizes = #{
    heap_block_size => '$10', old_heap_block_size => '$11', heap_size => '$12', old_heap_size => '$13',
    bin_vheap_size => '$14', bin_old_vheap_size => '$15'
},
Heap = [{'_', maps:get(Key, Sizes, '_')} || {Key, _} <- element(2, process_info(self(), garbage_collection_info))],
Items = CallItems ++ [memory, current_function, message_queue_len, reductions, status, garbage_collection_info],
Replies = [{'_', '$3'}, {'_', '$4'}, {'_', '$5'}, {'_', '$6'}, {'_', '$7'}, {'_', Heap}],
Row = {'$2', '$1', '$3', '$4', {'*', Word, {'+', '$14', '$15'}}, '$5', {'div', {'*', 1000, {'-', '$6', '$8'}}, '$9'}, '$6',
    {'*', Word, {'-', {'+', '$10', '$11'}, {'+', '$12', '$13'}}}, '$7'},
IsApplication = {'=/=', '$2', {{erl_eval, expr, 3}}},
ToRows = ets:match_spec_compile([
    {{'$1', {'$8', '$9'}, Call ++ Replies}, [IsApplication | Guards], [{Row}]} || {Call, Guards} <- CallPatterns
]),
AnyCounts = ets:match_spec_compile([{[{'_', '$1'}, {'_', '$2'}], [], [{{'$1', '$2'}}]}, {'_', [], [{{0, 0}}]}]),
HasUnread = ets:match_spec_compile([{{'_', '$1'}, [{'>', '$1', 0}], ['$_']}]),
%% Wakes no process. Adds to the longest queues, and returns what `Measure` needs for the rates.
Start = fun(Pids, Longest) ->
    {Reductions, Queues} = lists:unzip(ets:match_spec_run(With(Ask, Pids, [reductions, message_queue_len]), AnyCounts)),
    Unread = ets:match_spec_run(lists:zip(Pids, Queues), HasUnread),
    {{Pids, Reductions, erlang:monotonic_time(millisecond)}, Largest(20, 2, Unread ++ Longest)}
end,
Measure = fun({Pids, Reductions, Time}) ->
    Before = lists:zip(Reductions, Each(1 + erlang:monotonic_time(millisecond) - Time, Pids)),
    Classify(ets:match_spec_run(lists:zip3(Pids, Before, With(Ask, Pids, Items)), ToRows))
end,
ByKind = ets:match_spec_compile([{{'$1', '$2', '$3', '_', '$4', '$5', '$6', '_', '_', '_'}, [],
    Sum({{kind, '$1'}}, '$2', [1, '$3', '$4', '$5', '$6'])}]),
In = fun(Functions) -> ets:match_spec_compile([{{'_', '_', '_', It, '_', '_', '_', '_', '_', '_'}, [], ['$_']} || It <- Functions]) end,
[InCall, InErpc, InCheckout, InFile] = [In(It) || It <- [Calls, [{erpc, '_', '_'}], [Checkout], [{file_io_server, '_', '_'}]]],
Supervisors = ets:match_spec_compile([{{{supervisor, '_', '_'}, '$1', '$2', '_', '_', '_', '_', '$3', '_', '_'}, [], [{{'$1', '$2', '$3'}}]}]),
Suspended = ets:match_spec_compile([{{'_', '$1', '_', '_', '_', '_', '_', '_', '_', suspended}, [], ['$1']}]),

{Started, Backlogged} = lists:mapfoldl(Start, [], Chunks(processes())),
OnBacklog = ets:match_spec_compile([{{process, '$1'}, [{is_map_key, '$1', {const, maps:from_list(Backlogged)}}], ['$_']}]),

%% Returns `{Row, Target, NumberOfTargets}` for the first few processes that each waiter monitors, and those with the longest queues.
Targets = fun
    ([]) ->
        [];
    (Rows) ->
        All = ets:match_spec_run(With(Ask, Column(2, Rows), monitors), AnyStack),
        Monitors = lists:zipwith(fun erlang:'++'/2, With(fun lists:sublist/2, All, 50), With(fun ets:match_spec_run/2, All, OnBacklog)),
        Lists = lists:map(fun lists:usort/1, Monitors),
        Counts = lists:map(fun erlang:length/1, Lists),
        Repeated = [lists:append(lists:zipwith(fun lists:duplicate/2, Counts, It)) || It <- [Rows, Counts]],
        Select(lists:zip3(hd(Repeated), lists:append(Lists), lists:last(Repeated)), [
            {{'$1', {process, '$2'}, '$3'}, [], [{{'$1', '$2', '$3'}}]}
        ])
end,
%% Counts the callers of remote processes, and of local ones with unread messages.
CountCallers = fun
    ([]) ->
        false;
    (Waits) ->
        Local = Select(Waits, [{{'_', '$1', '_'}, [{is_pid, '$1'}, {'=:=', {node, '$1'}, {node}}], ['$_']}]),
        Queues = With(Ask, Column(2, Local), message_queue_len),
        Unread = Select(lists:zip(Local, Queues), [{{'$1', {'_', '$2'}}, [{'>', '$2', 0}], ['$1']}]),
        Remote = Select(Waits, [
            {{'_', '$1', '_'}, [{'=/=', {node, '$1'}, {node}}], ['$_']}, {{'_', {'_', '$1'}, '_'}, [{'=/=', '$1', {node}}], ['$_']}
        ]),
        Key = {{callers, {{'$2', {element, 1, '$1'}, {'=:=', '$3', 1}}}}},
        ets:info(Sums, size) < 20000 andalso
            Add(Select(Unread ++ Remote, [{{'$1', '$2', '$3'}, [], Sum(Key, {element, 2, '$1'}, [1])}]))
end,
ByNode = ets:match_spec_compile([{{'$1', '$2', '_'}, [], Sum({{erpc, {{{node, '$2'}, {element, 1, '$1'}}}}}, '$2', [1])}]),

%% A port is linked to its owner. An open file or a `socket` monitors its owner, which for `file:open` is a server.
ByFiles = ets:match_spec_compile([{{'$1', '$2'}, [{'>', '$2', 0}],
    Sum({{kind, {element, 1, '$1'}}}, {element, 2, '$1'}, [0, 0, 0, 0, 0, '$2'])}]),
BothLists = ets:match_spec_compile([{[{'_', '$1'}, {'_', '$2'}], [], [{{'$1', '$2'}}]}, {'_', [], [{{[], []}}]}]),
CountFiles = fun(Rows) ->
    Servers = ets:match_spec_run(Rows, InFile),
    Owners = Rows -- Servers,
    Lists = ets:match_spec_run(With(Ask, Column(2, Owners), [links, monitored_by]), BothLists),
    Count = fun(Position, Test) ->
        lists:map(fun erlang:length/1, lists:zipwith(fun lists:filter/2, Each(Test, Lists), Column(Position, Lists)))
    end,
    Counts = lists:zipwith(fun erlang:'+'/2, Count(1, fun erlang:is_port/1), Count(2, fun erlang:is_reference/1)),
    Openers = [{It, 1} || Servers =/= [], It <- Identify([Pid || {_, Pid, _} <- Targets(Servers), is_pid(Pid), node(Pid) =:= node()])],
    Add(ets:match_spec_run(lists:zip(Owners, Counts) ++ Openers, ByFiles)),
    lists:zip(Column(2, Owners), Counts)
end,

%% Only rows that beat the weakest leader of a measure are sorted.
Merge = fun
    (_, _, [], Best) -> Best;
    (Count, Position, Rows, Best) when length(Best) < Count -> Largest(Count, Position, Rows ++ Best);
    (Count, Position, Rows, Best) ->
        Better = Select(Rows, [{'$1', [{'>', {element, Position, '$1'}, element(Position, lists:last(Best))}], ['$1']}]),
        Largest(Count, Position, Better ++ Best)
end,
Sweep = fun(Chunk, #{skipped := Skipped, uncounted := Uncounted} = Found) ->
    case erlang:monotonic_time(millisecond) > Deadline of
        true ->
            Found#{skipped := Skipped + length(element(1, Chunk))};
        false ->
            #{best := Best, supervisors := Busiest, owners := Owners, senders := Senders} = Found,
            Rows = Measure(Chunk),
            CountCallers(Targets(ets:match_spec_run(ets:match_spec_run(Rows, InCall), Uncounted))),
            Add(ets:match_spec_run(Rows, ByKind)),
            Add(ets:match_spec_run(Targets(ets:match_spec_run(Rows, InErpc)), ByNode)),
            Found#{
                best := [{Position, Merge(50, Position, Rows, It)} || {Position, It} <- Best],
                supervisors := Merge(300, 3, ets:match_spec_run(Rows, Supervisors), Busiest),
                owners := if CountsFiles -> Merge(10, 2, CountFiles(Rows), Owners); true -> [] end,
                senders := lists:sublist(Senders ++ ets:match_spec_run(Rows, Suspended), 1000),
                checkouts := map_get(checkouts, Found) + length(ets:match_spec_run(Rows, InCheckout))
            }
    end
end,

%% A table's memory leaves out its large binaries. Their sizes are estimated from a few rows of a large table. In a bag, one
%% key can have any number of rows, so there is no estimate.
Binaries = fun
    (Table, Size) when Size =< 1000 ->
        lists:sum(Column(2, ets:info(Table, binary)));
    (Table, Size) ->
        true = lists:member(ets:info(Table, type), [set, ordered_set]),
        Step = fun(_, Key) -> {erts_internal:ets_lookup_binary_info(Table, Key), erts_internal:ets_raw_next(Table, Key)} end,
        {Infos, _} = lists:mapfoldl(Step, erts_internal:ets_raw_first(Table), lists:seq(1, 20)),
        lists:sum(Column(2, lists:append(Infos))) * Size div 20
end,
Tables = fun() ->
    ByName = ets:match_spec_compile([{{'$1', {'$2', '$3', '$4'}}, [{is_integer, '$3'}, {is_integer, '$4'}, {'=/=', '$2', beamline_scan}],
        Sum({{table, '$2'}}, '$1', [1, {'*', Word, '$3'}, 0, '$4'])}]),
    [
        Add(ets:match_spec_run(lists:zip(Chunk, lists:zip3(Names, Words, Rows)), ByName))
     || Chunk <- Chunks(ets:all()), [Names, Words, Rows] <- [[With(fun ets:info/2, Chunk, It) || It <- [name, memory, size]]]
    ],
    Sized = Leaders(if HasBinaries -> 40; true -> 15 end, [4, 6], Totals(table)),
    Owners = Identify([Owner || Owner <- lists:usort(With(fun ets:info/2, Column(2, Sized), owner)), is_pid(Owner)]),
    [
        {Name, Count, Memory, Rows, lists:keyfind(ets:info(Table, owner), 2, Owners),
            try HasBinaries andalso Count * Binaries(Table, ets:info(Table, size)) of false -> 0; Bytes -> Bytes catch _:_ -> 0 end}
     || {{_, Name}, Table, Count, Memory, _, Rows, _, _} <- Sized
    ]
end,

TableSums = Tables(),
Rest(200),

%% On a large node, the callers of the longest queues are counted first, because the time may not suffice for all processes.
Watchers = lists:usort(lists:append([
    lists:sublist(Select(By, [{'$1', [{is_pid, '$1'}, {'=:=', {node, '$1'}, {node}}], ['$1']}]), 5000)
 || length(Started) > 100, {_, By} <- With(Ask, Column(1, lists:sublist(Backlogged, 5)), monitored_by)
])),
[CountCallers(Targets(ets:match_spec_run(Measure(element(1, Start(Chunk, []))), InCall))) || Chunk <- Chunks(Watchers)],
IsCounted = {is_map_key, {element, 2, '$1'}, {const, maps:from_list(lists:zip(Watchers, Watchers))}},
Empty = #{
    best => [{It, []} || It <- [3, 5, 6, 7, 8]], supervisors => [], owners => [], senders => [], checkouts => 0, skipped => 0,
    uncounted => ets:match_spec_compile([{'$1', [{'not', IsCounted}], ['$1']}])
},
Result = lists:foldl(Sweep, Empty, Started),

Kinds = Leaders(40, [3, 4, 5, 6, 7, 8], Totals(kind)),
Leading = lists:ukeysort(2, lists:append(Column(2, map_get(best, Result)))),
Processes = Leading ++ Measure(element(1, Start(lists:usort(Column(1, Backlogged) ++ Followed) -- Column(2, Leading), []))),
%% Returns the registered name or else the label of each process, unless that is large.
LabelItem = Keyed('$process_label', registered_name),
Names = fun(Rows) ->
    Infos = With(Ask, Column(2, Rows), [registered_name, LabelItem]),
    Found = Select(Infos, [{[{'_', '$1'}, '_'], [{is_atom, '$1'}], ['$1']}, {['_', {'_', '$1'}], [], ['$1']}, {'_', [], [[]]}]),
    Bytes = lists:map(fun erlang:external_size/1, Found),
    lists:zip(Rows, Select(lists:zip(Found, Bytes), [{{'$1', '$2'}, [{'<', '$2', 2000}], ['$1']}, {'_', [], [[]]}]))
end,
Owned = map_get(owners, Result),
(maps:without([best, uncounted], Result))#{
    processes => Names(Processes),
    kinds => Names(Kinds),
    tables => TableSums,
    owners := [{It, element(2, lists:keyfind(element(2, It), 1, Owned))} || It <- Identify(Column(1, Owned))],
    groups => [{Key, Example, Count} || {{_, Key}, Example, Count, _, _, _, _, _} <- Largest(100, 3, Totals(callers))],
    erpc => [{Key, Count} || {{_, Key}, _, Count, _, _, _, _, _} <- Largest(10, 3, Totals(erpc))],
    count => lists:sum(Column(3, Totals(kind)))
}
