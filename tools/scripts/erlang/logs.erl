%% The job of `beamline logs`; see agent.erl.
%%
%% It adds a handler whose filter does all the work and then stops the event, so the handler needs no module. Unlike a
%% primary filter, it runs after the filters with which the application drops, redacts or translates events.
%%
%% The logger copies the filter into each process that logs, so the large `Funs` for log_format.erl stay in a table.
fun({Threshold, Rate}, Raw, Funs) ->
    Levels = [debug, info, notice, warning, error, critical, alert, emergency],
    Slots = lists:seq(1, length(Levels)),

    %% Runs in the process that logs. Formatting there means that a large term is never copied.
    Filter = fun
        (#{meta := #{pid := Pid}}, _) when node(Pid) =/= node() ->
            stop;
        (#{level := Level, meta := Meta} = Event, {Relay, Worker, Counts, SlotOf, Table}) ->
            Count = atomics:add_get(Counts, map_get(Level, SlotOf), 1),
            Count =:= Rate + 100 andalso (Worker ! {flood, map_get(Level, SlotOf)}),
            Count =< Rate andalso
                begin
                    Time = logger:timestamp(),
                    Source = case Meta of #{pid := Pid} when is_pid(Pid) -> Pid; _ -> self() end,
                    {_, Words} = process_info(self(), total_heap_size),
                    %% The table is gone if the relay has just exited.
                    Text = try (ets:lookup_element(Table, format, 2))(Event, Raw, Table) catch _:_ -> hidden end,
                    Text =:= hidden orelse (Relay ! {event, {log, Time, Level, pid_to_list(Source), Text}}),
                    %% A small process that now goes idle would otherwise keep the heap that formatting needed.
                    Words < 20000 andalso garbage_collect()
                end,
            stop
    end,

    Prepare = fun(Name, Relay, Worker) ->
        Counts = atomics:new(length(Levels), []),
        ResetCounts = fun() ->
            Dropped = lists:sum([max(0, atomics:exchange(Counts, Slot, 0) - Rate) || Slot <- Slots]),
            Dropped > 0 andalso (Relay ! {event, {dropped, Dropped}})
        end,
        Install = fun() ->
            %% A handler remains if both processes of an earlier run were killed at once.
            logger:remove_handler(Name),
            Table = ets:new(beamline_logs, [{read_concurrency, true}]),
            ets:insert(Table, Funs),
            Filters = [{Name, {Filter, {Relay, Worker, Counts, maps:from_list(lists:zip(Levels, Slots)), Table}}}],
            %% The module must export log/2, but is never called.
            ok = logger:add_handler(Name, logger, #{level => Threshold, filter_default => stop, filters => Filters}),
            erlang:send_after(1000, Worker, tick),
            #{level := Primary} = logger:get_primary_config(),
            lists:member(Primary, Levels) andalso (Relay ! {event, {node_level, Primary}})
        end,
        %% Even counting is slow in the interpreter, so a flood raises the handler's level until the budget is renewed.
        Work = fun Loop(Muted) ->
            receive
                {flood, Slot} ->
                    Slot > Muted andalso logger:set_handler_config(Name, level, lists:nth(Slot + 1, Levels ++ [none])),
                    Loop(max(Slot, Muted));
                tick ->
                    erlang:send_after(1000, self(), tick),
                    %% While the tool is behind, the budget is not renewed. That bounds the relay's queue.
                    case process_info(Relay, message_queue_len) of
                        {_, Queued} when Queued < 100 ->
                            ResetCounts(),
                            Muted > 0 andalso logger:set_handler_config(Name, level, Threshold),
                            Loop(0);
                        _ ->
                            Loop(Muted)
                    end;
                {'DOWN', _, _, Relay, _} ->
                    orphaned
            end
        end,
        {Install, fun() -> Work(0) end, fun() -> logger:remove_handler(Name), ResetCounts() end}
    end,
    {[list_to_atom("beamline_logs_" ++ [Digit]) || Digit <- "12345678"], Prepare}
end
