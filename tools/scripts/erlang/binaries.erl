%% Returns `{IsLast, Pids}`: the 50 processes that refer to the most binary memory, among `Count` processes from the
%% position `First` on. Interpreted loops are slow, so library functions do all the work for each process.
All = processes(),
Alive = ets:match_spec_compile([{{'$1', {'_', '$2'}}, [], [{{'$1', '$2'}}]}]),
Measure = fun(Pids) ->
    Each = fun(Value, List) -> lists:duplicate(length(List), Value) end,
    Replies = lists:zipwith(fun erlang:process_info/2, Pids, Each(garbage_collection_info, Pids)),
    {Found, Infos} = lists:unzip(ets:match_spec_run(lists:zip(Pids, Replies), Alive)),
    Words = fun(Key) -> lists:zipwith(fun proplists:get_value/2, Each(Key, Infos), Infos) end,
    lists:zip(lists:zipwith(fun erlang:'+'/2, Words(bin_vheap_size), Words(bin_old_vheap_size)), Found)
end,
Sweep = fun
    Next([], Leaders) ->
        Leaders;
    Next(Pids, Leaders) ->
        Chunk = lists:sublist(Pids, 2000),
        Next(lists:nthtail(length(Chunk), Pids), lists:sublist(lists:reverse(lists:sort(Measure(Chunk) ++ Leaders)), 50))
end,
Share = lists:sublist(lists:nthtail(min(First, length(All)), All), Count),
{First + Count >= length(All), [Pid || {Words, Pid} <- Sweep(Share, []), Words > 0]}
