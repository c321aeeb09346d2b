%% Lists the processes that fit into the heap, and reads their counters for the first time. The oldest come first. If
%% even their list is too large, only those with a name are scanned.
%%
%% Variable: `TimeLimit`, in milliseconds.
Deadline = erlang:monotonic_time(millisecond) + TimeLimit,
ProcessCount = erlang:system_info(process_count),
%% A small heap grows in large steps, so each process counts for more in it. The second term is the inverse of the limit
%% in `pacer.erl`.
MaxProcesses = max(Spare div 1000, (MaxHeap - 24000000) div (250 * Frugality)),
Listed =
    if
        ProcessCount =< MaxProcesses ->
            processes();
        %% The plain list takes less than a third of that.
        ProcessCount =< 3 * MaxProcesses ->
            lists:sublist(processes(), MaxProcesses);
        true ->
            Named = lists:map(fun erlang:whereis/1, lists:sublist(registered(), MaxProcesses)),
            lists:filter(fun erlang:is_pid/1, Named)
    end,
Unlisted = if ProcessCount =< MaxProcesses -> 0; true -> ProcessCount - length(Listed) end,
{Started, Backlogged} = lists:mapfoldl(Start, [], Chunks(Listed)),
