%% The job that counts a node's errors for the checks; see agent.erl. `evidence/errors.rs` describes its events.
%%
%% It makes three changes, and undoes each: it adds a log handler like that of logs.erl, raises `backtrace_depth`, and counts the
%% calls of the functions that the tool names. The table has `Describe`, the errors of this second, and what must be undone.
fun({Described, Counted, Depth, MaxCalls}, Describe) ->
    %% Runs in the process that logs. The logger copies it each time, so it is short.
    Filter = fun
        (#{meta := #{pid := Pid}}, _) when node(Pid) =/= node() ->
            stop;
        (Event, {Worker, Total, Table}) ->
            Count = atomics:add_get(Total, 1, 1),
            Count =:= Counted andalso (Worker ! flood),
            Count =< Described andalso (catch (ets:lookup_element(Table, record, 2))(Event, Table)),
            stop
    end,
    Record = fun(Event, Table) ->
        [{_, Words}, {_, #{size := MaxWords}}] = process_info(self(), [total_heap_size, max_heap_size]),
        %% The interpreter needs some room on the heap.
        Error = (MaxWords =:= 0 orelse MaxWords > 8 * Words + 200000) andalso (ets:lookup_element(Table, describe, 2))(Event),
        ets:update_counter(Table, {error, Error}, 1, {nil, 0}),
        %% A small process that now goes idle would otherwise keep that heap.
        Words < 20000 andalso garbage_collect()
    end,

    %% The flag can only be read by setting it, which could lower it. The length of a deep stack shows it too.
    Nest = fun
        Next(0) -> length(element(2, process_info(self(), current_stacktrace)));
        Next(Left) -> hd(lists:map(Next, [Left - 1]))
    end,
    Raise = fun(Table) ->
        Nest(Depth div 2) < Depth andalso
            case erlang:system_flag(backtrace_depth, Depth) of
                Before when Before < Depth -> ets:insert(Table, {depth, Before});
                Before -> Before > Depth andalso erlang:system_flag(backtrace_depth, Before)
            end
    end,
    Restore = fun(Table) ->
        %% A value that the application has set meanwhile stays.
        [erlang:system_flag(backtrace_depth, Before) || {_, Before} <- ets:take(Table, depth), Nest(Depth) =:= Depth]
    end,

    %% A function that somebody else counts is only read, and one that is traced in another way is left alone.
    Calls = fun(Function) -> element(2, erlang:trace_info(Function, call_count)) end,
    Start = fun(Table, Function) ->
        erlang:trace_info(Function, all) =:= {all, false} andalso
            ets:insert(Table, {{counts, Function}, true}) andalso erlang:trace_pattern(Function, true, [call_count]),
        {Function, Calls(Function), erlang:monotonic_time(millisecond)}
    end,
    Stop = fun(Table, Function) ->
        ets:member(Table, {counts, Function}) andalso erlang:trace_pattern(Function, false, [call_count]),
        ets:delete(Table, {counts, Function})
    end,

    Prepare = fun(Name, Relay, Worker) ->
        Total = atomics:new(1, []),
        Table = ets:new(beamline_errors, [public, {heir, Worker, nil}]),
        Now = fun() -> erlang:monotonic_time(millisecond) end,
        Install = fun() ->
            ets:insert(Table, [{record, Record}, {describe, Describe}]),
            logger:remove_handler(Name),
            Filters = [{Name, {Filter, {Worker, Total, Table}}}],
            ok = logger:add_handler(Name, logger, #{level => error, filter_default => stop, filters => Filters}),
            Relay ! {event, {worker, Worker}},
            Worker ! installed
        end,
        Uninstall = fun() ->
            Restore(Table),
            [Stop(Table, Function) || [Function] <- ets:match(Table, {{counts, '$1'}, '_'})],
            logger:remove_handler(Name)
        end,
        %% Returns the calls of each function since its last reading, and the readings of those that stay counted.
        Read = fun(Readings) ->
            Time = Now(),
            Rates = [{Function, Count - Before, Time - At} || {Function, Before, At} <- Readings, is_integer(Before),
                Count <- [Calls(Function)], is_integer(Count), Count >= Before],
            Hot = [Function || {Function, Count, Span} <- Rates, 1000 * Count > MaxCalls * max(Span, 100)],
            [Stop(Table, Function) || Function <- Hot],
            {Rates, [Start(Table, Function) || {Function, _, _} <- Readings, not lists:member(Function, Hot)]}
        end,
        Mark = fun(New, Closed, Rates) -> [{It, Closed =:= open} || It <- New] ++ Rates end,
        %% The handler was open from `Opened`, and if a flood has raised its level, `Closed` has the time and the errors until then.
        %% The calls of that time are read separately, because errors come in bursts, and describing them slows the process that logs.
        Work = fun Loop(Opened, Closed, Readings, Rates) ->
            receive
                installed ->
                    process_flag(priority, high),
                    Raise(Table),
                    erlang:send_after(1000, self(), tick),
                    Loop(Now(), open, [], []);
                flood ->
                    %% Other processes run while the logger changes the level, so both counts are read before.
                    End = {Now(), atomics:get(Total, 1)},
                    {Watched, Left} = Read(Readings),
                    logger:set_handler_config(Name, level, none),
                    Loop(Opened, End, Left, Mark(Watched, Closed, Rates));
                {count, Functions} ->
                    [Stop(Table, Function) || {Function, _, _} <- Readings, not lists:member(Function, Functions)],
                    erlang:send_after(100, self(), read),
                    Kept = [It || It <- Readings, lists:member(element(1, It), Functions)],
                    Loop(Opened, Closed, Kept ++ [Start(Table, It) || It <- Functions, not lists:keymember(It, 1, Kept)], Rates);
                read ->
                    {Early, Left} = Read(Readings),
                    Loop(Opened, Closed, Left, Mark(Early, Closed, Rates));
                tick ->
                    Raise(Table),
                    {Latest, Left} = Read(Readings),
                    Errors = [{Error, Count} || [Key] <- ets:match(Table, {{error, '$1'}, '_'}), {{_, Error}, Count} <- ets:take(Table, {error, Key})],
                    All = atomics:exchange(Total, 1, 0),
                    {End, Seen} = if Closed =:= open -> {Now(), All}; true -> Closed end,
                    #{level := Level} = logger:get_primary_config(),
                    Second = {second, End - Opened, Seen, Errors, Mark(Latest, Closed, Rates), Level},
                    %% While the tool is behind, seconds are left out. That bounds the relay's queue.
                    process_info(Relay, message_queue_len) < {message_queue_len, 3} andalso (Relay ! {event, Second}),
                    erlang:send_after(1000, self(), tick),
                    case Closed of
                        open ->
                            Loop(End, open, Left, []);
                        _ ->
                            logger:set_handler_config(Name, level, error),
                            {_, Fresh} = Read(Left),
                            Loop(Now(), open, Fresh, [])
                    end;
                {'DOWN', _, _, Relay, _} ->
                    orphaned
            end
        end,
        {Install, fun() -> Work(0, open, [], []) end, Uninstall}
    end,
    {[list_to_atom("beamline_errors_" ++ [Digit]) || Digit <- "12345678"], Prepare}
end
