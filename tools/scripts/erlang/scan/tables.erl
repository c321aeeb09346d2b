%% Sums the ETS tables by name. `Tables` returns `{Name, Count, Memory, Rows, Owner, Binaries | unknown}` for the
%% largest.
%%
%% Variables: `HasBinaries`, whether the node has enough binary memory to look for it in tables, and `HasPlenty`,
%% whether it has the room for a row of unknown size.

%% A table's memory leaves out its large binaries. Listing them takes about as much as the table or the row that refers
%% to them.
AllBinaries = fun(Table) -> lists:sum(Column(2, ets:info(Table, binary))) end,
EstimatedBinaries = fun({Table, Size}) ->
    Steps = min(Size, 20),
    Step = fun(_, Key) ->
        Bytes = lists:sum(Column(2, erts_internal:ets_lookup_binary_info(Table, Key))),
        {Bytes, erts_internal:ets_raw_next(Table, Key)}
    end,
    {Sizes, _} = lists:mapfoldl(Step, erts_internal:ets_raw_first(Table), lists:seq(1, Steps)),
    lists:sum(Sizes) * Size div Steps
end,
Binaries = fun(Table) ->
    Bytes = Word * ets:info(Table, memory),
    case {ets:info(Table, protection), ets:info(Table, type), ets:info(Table, size)} of
        {_, _, 0} -> 0;
        {private, _, _} -> unknown;
        {_, _, Size} when Size =< 1000, Bytes =< Spare div 8 -> AllBinaries(Table);
        {_, Type, Size} when Type =:= set; Type =:= ordered_set ->
            Within(if HasPlenty -> min(Bytes, MaxCopy div 2); true -> Bytes end, EstimatedBinaries, {Table, Size});
        %% In a bag, one key can have any number of rows, so there is no estimate.
        {_, _, Size} when Size =< 1000 -> Within(Bytes, AllBinaries, Table);
        _ -> unknown
    end
end,

Tables = fun() ->
    [Id, Name, Words, Size] = ['$1', '$2', '$3', '$4'],
    ByName = ets:match_spec_compile([{
        {Id, {Name, Words, Size}},
        [{is_integer, Words}, {is_integer, Size}, {'=/=', Name, beamline_scan}],
        Sum({{table, Name}}, Id, [{SumCount, 1}, {SumMemory, {'*', Word, Words}}, {SumQueue, Size}])
    }]),
    AddChunk = fun(Chunk) ->
        [ItsNames, ItsWords, ItsSizes] = [With(fun ets:info/2, Chunk, Fact) || Fact <- [name, memory, size]],
        Add(ets:match_spec_run(lists:zip(Chunk, lists:zip3(ItsNames, ItsWords, ItsSizes)), ByName))
    end,
    lists:foreach(AddChunk, Chunks(ets:all())),
    Sized = Leaders(if HasBinaries -> 40; true -> 15 end, [SumMemory, SumQueue], Totals(table)),
    OwnerPids = lists:usort(With(fun ets:info/2, Column(SumExample, Sized), owner)),
    Owners = Identify(lists:filter(fun erlang:is_pid/1, OwnerPids)),
    [
        {element(2, Key), Count, Memory, Rows, lists:keyfind(ets:info(Table, owner), PidAt, Owners),
            try HasBinaries andalso Count * Binaries(Table) of false -> 0; Bytes -> Bytes catch _:_ -> unknown end}
     || {Key, Table, Count, Memory, _, Rows, _, _} <- Sized
    ]
end,

%% Tables with different names take this much each.
TableSums =
    case 800 * erlang:system_info(ets_count) =< Spare of
        true -> Tables();
        false -> skipped
    end,
