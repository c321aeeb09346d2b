%% Keeps a script within the memory that it is given. It follows `processes.erl`.
%%
%% Variables:
%% - `MaxHeap`: the bytes at which the script is killed.
%% - `MaxCopy`: the same for one large copy from a process or table.
%% - `Frugality`: divides what the script plans with, after an earlier one was killed.
%%
%% The VM checks a heap's limit only after a copy has been made, so each copy needs an estimate first.
Word = erlang:system_info(wordsize),
%% What is left beyond the script itself. A garbage collection counts a heap about twice.
Spare = (MaxHeap - 3500000) div Frugality,

%% A stack takes several kilobytes, and a whole chunk of them must fit.
ChunkSize = max(20, min(500, Spare div 25000)),
Parts = fun
    Next(_, []) ->
        [];
    Next(Size, List) ->
        Chunk = lists:sublist(List, Size),
        [Chunk | Next(Size, lists:nthtail(length(Chunk), List))]
end,
Chunks = fun(List) -> Parts(ChunkSize, List) end,

%% Returns `Function(Argument)`, which copies up to `Bytes`, or else `too_large`. A large copy is made in another
%% process, so that the limit on the heap ends only that one.
Within = fun
    (Bytes, Function, Argument) when Bytes =< Spare div 8 ->
        Function(Argument);
    (Bytes, _, _) when Bytes > MaxCopy div 2 ->
        too_large;
    (_, Function, Argument) ->
        Limit = #{size => MaxCopy div Word, kill => true, error_logger => false},
        Work = fun() -> exit(try {done, Function(Argument)} catch _:_ -> failed end) end,
        {_, Monitor} = spawn_opt(Work, [monitor, {max_heap_size, Limit}]),
        receive
            {'DOWN', Monitor, _, _, {done, Value}} -> Value;
            {'DOWN', Monitor, _, _, _} -> too_large
        end
end,

%% Applies a function of lists to the items of `[{Item, Bytes}]`: to the small ones together, and to each other one
%% alone. Returns the joined results, and the items that were too large.
InParts = fun(Function, Sized) ->
    case lists:sum(Column(2, Sized)) =< Spare div 4 of
        _ when Sized =:= [] ->
            {[], []};
        true ->
            {Function(Column(1, Sized)), []};
        false ->
            Share = Spare div (4 * length(Sized)),
            Small = Select(Sized, [{{'$1', '$2'}, [{'=<', '$2', Share}], ['$1']}]),
            Large = Select(Sized, [{{'_', '$1'}, [{'>', '$1', Share}], ['$_']}]),
            Alone = [{Item, Within(Bytes, Function, [Item])} || {Item, Bytes} <- Large],
            Results = [Function(Small) | [Result || {_, Result} <- Alone, Result =/= too_large]],
            {lists:append(Results), [Item || {Item, too_large} <- Alone]}
    end
end,

%% Returns the most that the links and monitors of each process can take. They are what its memory has outside its
%% heaps and its queue. A process with a long queue is not measured, and is taken to have one with every other process.
ToRelations = (fun() ->
    [Memory, HeapWords, Queued] = ['$1', '$2', '$3'],
    Reply = [{memory, Memory}, {total_heap_size, HeapWords}, {message_queue_len, Queued}],
    Outside = {'-', Memory, {'*', Word, {'+', HeapWords, {'*', 4, Queued}}}},
    ets:match_spec_compile([
        {Reply, [{'>', Queued, MaxWalked}], [100 * erlang:system_info(process_count)]},
        {Reply, [], [Outside]},
        {'_', [], [0]}
    ])
end)(),
RelationBytes = fun(Pids) ->
    ets:match_spec_run(AskSizes(Pids, [memory, total_heap_size, message_queue_len]), ToRelations)
end,

%% Like `InParts`, for a function that reads the links or monitors of processes. Each row has a pid and its memory in
%% the second and third place. `Omitted` returns the processes that have had too many so far.
WithRelations = fun(Function, Rows) ->
    Sizes = Column(3, Rows),
    %% The estimate for a long queue is at least this large, and leaves the links and monitors out.
    AreMeasured = lists:max([0 | Sizes]) < 10 * Word * MaxWalked,
    case AreMeasured andalso lists:sum(Sizes) =< Spare div 4 of
        true ->
            Function(Rows);
        false ->
            {Results, TooLarge} = InParts(Function, lists:zip(Rows, RelationBytes(Column(2, Rows)))),
            [put({omitted, element(2, Row)}, true) || Row <- TooLarge],
            Results
    end
end,
Omitted = fun() -> lists:sublist([Pid || {omitted, Pid} <- get_keys()], 10) end,
