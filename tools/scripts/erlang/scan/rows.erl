%% Measures processes. Each becomes a row with these columns, in bytes and per second. `Classify` relies on the first
%% four.
[KindAt, PidAt, MemoryAt, CurrentAt, BinariesAt, QueueAt, RateAt, ReductionsAt, _FreeAt, StatusAt] = lists:seq(1, 10),

%% In a match specification on rows, this is the value of a column.
Cell = fun(At) -> {element, At, '$_'} end,
%% Compiles a match specification for the rows whose column matches one of the patterns.
Having = fun(At, Patterns, Body) ->
    ets:match_spec_compile([{erlang:make_tuple(10, '_', [{At, It}]), [], [Body]} || It <- Patterns])
end,

%% `Its` gives a name to each variable of the match specification that makes a row. `CallPatterns` bind the second.
HeapItems = [heap_block_size, old_heap_block_size, heap_size, old_heap_size, bin_vheap_size, bin_old_vheap_size],
Items = [memory, current_function, message_queue_len, reductions, status],
Slots = [pid, kind, earlier_reductions, milliseconds] ++ Items ++ HeapItems,
Numbered = [list_to_atom([$$ | integer_to_list(It)]) || It <- lists:seq(1, length(Slots))],
Variables = maps:from_list(lists:zip(Slots, Numbered)),
Its = fun(Slot) -> maps:get(Slot, Variables, '_') end,
[[{_, OwnHeap}]] = AskSizes([self()], [garbage_collection_info]),
HeapReply = {'_', [{'_', Its(It)} || {It, _} <- OwnHeap]},
Replies = [{'_', Its(It)} || It <- Items] ++ [HeapReply],
Reserved = {'+', Its(heap_block_size), Its(old_heap_block_size)},
Filled = {'+', Its(heap_size), Its(old_heap_size)},
Row = {
    Its(kind),
    Its(pid),
    Its(memory),
    Its(current_function),
    {'*', Word, {'+', Its(bin_vheap_size), Its(bin_old_vheap_size)}},
    Its(message_queue_len),
    {'div', {'*', 1000, {'-', Its(reductions), Its(earlier_reductions)}}, Its(milliseconds)},
    Its(reductions),
    %% The unused part of its heaps.
    {'*', Word, {'-', Reserved, Filled}},
    Its(status)
},
IsApplication = {'=/=', Its(kind), {{erl_eval, expr, 3}}},
ToRows = ets:match_spec_compile([
    {{Its(pid), {Its(earlier_reductions), Its(milliseconds)}, Call ++ Replies}, [IsApplication | Guards], [{Row}]}
 || {Call, Guards} <- CallPatterns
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
    Infos = AskSizes(Pids, CallItems ++ Items ++ [garbage_collection_info]),
    Classify(ets:match_spec_run(lists:zip3(Pids, Before, Infos), ToRows))
end,
MeasureNow = fun(Pids) -> lists:append([Measure(element(1, Start(Chunk, []))) || Chunk <- Chunks(Pids)]) end,

%% Pairs each row of a process or a sum with the process's registered name, or else with its label unless that is large.
%%
%% Variable: `MaxLabelled`, the size of the largest process whose label may be copied.
LabelItem = Keyed('$process_label', registered_name),
ShortLabels = fun(Pids) ->
    Labels = ets:match_spec_run(With(Ask, Pids, LabelItem), AnyStack),
    Sized = lists:zip3(Pids, Labels, lists:map(fun erlang:external_size/1, Labels)),
    Select(Sized, [{{'$1', '$2', '$3'}, [{'<', '$3', 2000}], [{{'$1', '$2'}}]}])
end,
Names = fun(Rows) ->
    Pids = Column(PidAt, Rows),
    Infos = lists:zip(Pids, AskSizes(Pids, [registered_name, memory, message_queue_len])),
    Registered = Select(Infos, [{{'$1', [{'_', '$2'}, '_', '_']}, [{is_atom, '$2'}], [{{'$1', '$2'}}]}]),
    HasLabels = LabelItem =/= registered_name,
    MayCopy = [HasLabels, {'=<', '$2', MaxLabelled}, {'orelse', HasPlenty, {'=<', '$3', MaxWalked}}],
    Unnamed = Select(Infos, [{{'$1', [{'_', []}, {'_', '$2'}, {'_', '$3'}]}, MayCopy, [{{'$1', '$2'}}]}]),
    Known = maps:from_list(Registered ++ element(1, InParts(ShortLabels, Unnamed))),
    lists:zip(Rows, lists:zipwith3(fun maps:get/3, Pids, Each(Known, Pids), Each([], Pids)))
end,
