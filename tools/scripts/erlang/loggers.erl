%% Takes back the memory that a log filter has added to idle processes. The logger copies the filter
%% into each process that logs, and one that then goes idle would keep its larger heap for good. It
%% cannot collect that itself, because the copy is in use until the filter has returned.
%%
%% The value is `fun(Table, Max, Report)`. It empties a table of `{Pid}`, and starts a helper that
%% visits at most `Max` of them, because a process can be slow to answer. The helper then calls
%% `Report([{Pid, small | collected | kept}], Unvisited)`.
begin
    %% A smaller heap has not grown by much, and a larger one takes too long to collect each second.
    MinWords = 987,
    MaxWords = 12000,

    %% Measuring a heap walks the mailbox. A collection can kill a process that has a limit.
    Shrink = fun(Pid, Limit) ->
        case process_info(Pid, total_heap_size) of
            undefined -> small;
            {_, Words} ->
                case {Words < MinWords, Words =< MaxWords andalso Limit =:= 0} of
                    {true, _} -> small;
                    {_, true} -> garbage_collect(Pid), collected;
                    _ -> kept
                end
        end
    end,

    %% A process that has exited holds nothing, and a busy one collects its garbage soon.
    Visit = fun({Pid}) ->
        case process_info(Pid, [status, message_queue_len, max_heap_size]) of
            [{_, waiting}, {_, Queue}, {_, Limit}] ->
                {Pid, case Queue < 100 of true -> Shrink(Pid, map_get(size, Limit)); false -> kept end};
            _ ->
                {Pid, small}
        end
    end,

    fun(Table, Max, Report) ->
        Rows = ets:tab2list(Table),
        ets:delete_all_objects(Table),
        Chosen = lists:sublist(Rows, Max),
        Unvisited = length(Rows) - length(Chosen),
        Helper = fun() -> Report(lists:map(Visit, Chosen), Unvisited) end,
        %% By this initial call, scans know the processes of tools.
        Rows =/= [] andalso spawn(erl_eval, expr, [{call, 0, {var, 0, 'Helper'}, []}, [{'Helper', Helper}], none])
    end
end
