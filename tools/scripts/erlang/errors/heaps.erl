%% Takes back the memory that describing an error has added to a process, and counts what remains.
%%
%% A description takes some thousand words. If they do not fit, the VM enlarges the heap, and a
%% process that then goes idle keeps it for good.

%% Returns the words of an idle process, and otherwise 0. A busy one collects its garbage soon.
IdleWords = fun(Pid) ->
    case process_info(Pid, [status, message_queue_len]) of
        [{_, waiting}, {_, Queue}] when Queue < 100 ->
            case process_info(Pid, total_heap_size) of
                {_, Words} -> Words;
                undefined -> 0
            end;
        _ ->
            0
    end
end,

%% From 131 072 words in use, a collection waits for a dirty scheduler, and its process with it.
MaxCollected = 100000,

%% A collection counts the old and the new heap, so it can kill a process that has a limit.
CanCollect = fun(Pid) ->
    case process_info(Pid, [max_heap_size, garbage_collection_info]) of
        [{_, #{size := 0}}, {_, Sizes}] ->
            Areas = [heap_size, old_heap_size, mbuf_size, stack_size],
            lists:sum([proplists:get_value(Area, Sizes) || Area <- Areas]) =< MaxCollected;
        _ ->
            false
    end
end,

%% Returns the words that a process still has of those that it gained during the description.
Shrink = fun({{heap, Pid}, Before, {_, After}}) ->
    case IdleWords(Pid) of
        Words when Words =< Before ->
            0;
        _ ->
            CanCollect(Pid) andalso garbage_collect(Pid),
            max(0, min(After, IdleWords(Pid)) - Before)
    end
end,

%% Sends the worker `{retained, Bytes}`. It uses a helper, because a process can be slow to answer.
ShrinkHeaps = fun(Table) ->
    Worker = self(),
    Rows = ets:match_object(Table, {{heap, '_'}, '_', '_'}),
    [ets:delete(Table, Key) || {Key, _, _} <- Rows],
    Helper = fun() ->
        process_flag(priority, normal),
        Worker ! {retained, lists:sum(lists:map(Shrink, Rows)) * erlang:system_info(wordsize)}
    end,
    Rows =/= [] andalso SpawnHelper(Helper, [])
end,

%% The same for the processes that have logged other lines. Their earlier size is unknown, so each
%% that is not collected counts as `Bytes`, and only once. `Seen` is an array of recent pids' hashes.
SeenSlots = 16384,
ChargeLoggers = fun(Worker, Seen, Bytes) ->
    IsNew = fun(Pid) ->
        Hash = erlang:phash2(Pid) + 1,
        atomics:exchange(Seen, Hash rem SeenSlots + 1, Hash) =/= Hash
    end,
    fun(Visited, Unvisited) ->
        New = [Outcome || {Pid, Outcome} <- Visited, Outcome =/= small, IsNew(Pid)],
        %% Those that were not visited are taken to be like the others.
        Count = length([kept || kept <- New]) + Unvisited * length(New) div length(Visited),
        Worker ! {retained, Count * Bytes}
    end
end,
