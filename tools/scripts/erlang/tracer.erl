%% The tracer of `beamline trace`, which turns trace messages into events and hands out credit; see trace.erl.
fun(Options, Relay, SetPattern, SetCredit, Inspect) ->
    #{module := M, function := F, max := Max, rate := Rate, values := Values, raw := Raw} = Options,
    #{one_at_a_time := OneAtATime, max_bytes := MaxBytes} = Options,

    %% The functions of Erlang modules also handle Elixir's structs.
    UseInspect = erlang:module_loaded(elixir) andalso not Raw,
    Show = fun(Term) ->
        Text =
            case UseInspect of
                true -> Inspect(Term, 500, [{limit, 50}, {printable_limit, 500}, {width, infinity}]);
                false -> unicode:characters_to_binary(io_lib:format("~0tP", [Term, 50], [{chars_limit, 1000}]))
            end,
        case string:slice(Text, 0, 1000) of Text -> Text; Start -> <<Start/binary, "...">> end
    end,
    WallTime = fun(Time) -> (Time + erlang:time_offset(nanosecond)) div 1000 end,

    %% `Left` counts the calls still to show. `Open` lists the calls that have not returned, newest first.
    Handle = fun
        ({trace_ts, _, call, {Module, Function, _}, _, _}, _, _) when {Module, Function} =/= {M, F} ->
            exit(other_patterns);
        %% If there are several credits, two schedulers can take the same one.
        ({trace_ts, Pid, call, _, _, _}, 0, Open) ->
            {0, [{Pid, surplus} || lists:keymember(Pid, 1, Open)] ++ Open};
        ({trace_ts, Pid, call, {_, _, Arguments}, Caller, Time}, Left, Open) ->
            Left =:= 1 andalso SetPattern(false),
            Copied = is_list(Arguments),
            Values andalso not Copied andalso (Relay ! {event, large_process}),
            Shown = if Copied -> lists:map(Show, Arguments); true -> lists:duplicate(Arguments, <<"_">>) end,
            Relay ! {event, {call, WallTime(Time), pid_to_list(Pid), Shown, Caller}},
            {Left - 1, [{Pid, Time} || Copied] ++ Open};
        ({trace_ts, Pid, Tag, {_, _, A}, Result, Time}, Left, Open) ->
            case lists:keyfind(Pid, 1, Open) of
                {_, Began} when is_integer(Began) ->
                    {Kind, Value} = if Tag =:= return_from -> {return, Result}; true -> Result end,
                    Relay ! {event, {result, WallTime(Time), pid_to_list(Pid), A, Kind, Show(Value), Time - Began}};
                _ ->
                    ok
            end,
            {Left, lists:keydelete(Pid, 1, Open)};
        ({trace_ts, _, call, _, _}, _, _) ->
            exit(other_patterns);
        (refill, Left, Open) ->
            erlang:send_after(1000, self(), refill),
            %% A killed process never returns, but its last trace messages may still be on their way.
            [erlang:trace_delivered(Pid) || {Pid, _} <- lists:ukeysort(1, Open), not is_process_alive(Pid)],
            {Left, Open};
        ({trace_delivered, Pid, _}, Left, Open) ->
            {Left, [Call || Call <- Open, element(1, Call) =/= Pid]};
        (_, Left, Open) ->
            {Left, Open}
    end,

    %% Hands out credit after each event. With a single credit, `Gate` says where that is and how many more calls
    %% this second allows: `{granted, Spare}`, `{taken, Spare}`, or `exhausted` if the rate holds it back.
    Report = fun(Skipped, Event) -> Skipped andalso (Relay ! {event, Event}) end,
    Grant = fun
        Next(_, {0, _}, Gate) ->
            Gate;
        Next(refill, {Left, _}, Gate) when not OneAtATime ->
            Report(SetCredit(Left), throttled),
            Gate;
        Next(_, _, Gate) when not OneAtATime ->
            Gate;
        Next(refill, _, exhausted) ->
            Report(SetCredit(1), throttled),
            {granted, Rate};
        Next(refill, _, {Where, _}) ->
            Report(erlang:system_info(trace_control_word) =:= 0, overlapped),
            {Where, Rate};
        Next(call, Calls, {granted, Spare}) ->
            Next(other, Calls, {taken, Spare - 1});
        Next(_, {_, []}, {taken, 0}) ->
            exhausted;
        Next(_, {_, []}, {taken, Spare}) ->
            Report(SetCredit(1), overlapped),
            {granted, Spare};
        Next(_, _, Gate) ->
            Gate
    end,

    %% No variable holds the message once this returns.
    Receive = fun({Left, Open}) ->
        receive
            stop ->
                exit(stopped);
            {'DOWN', _, _, Relay, _} ->
                exit(orphaned);
            Message ->
                {memory, Bytes} = process_info(self(), memory),
                Bytes > MaxBytes andalso exit({too_large, Bytes}),
                Kind = if element(3, Message) =:= call -> call; Message =:= refill -> refill; true -> other end,
                {Kind, Handle(Message, Left, Open)}
        end
    end,
    Trace = fun
        Loop({0, []}, _) ->
            complete;
        Loop(Calls, Gate) ->
            {Kind, Remaining} = Receive(Calls),
            OneAtATime andalso garbage_collect(),
            Loop(Remaining, Grant(Kind, Remaining, Gate))
    end,

    %% A garbage collection would duplicate a huge copy before the tracer can look at it. This also stops an
    %% Inspect implementation that allocates without end.
    MaxWords = 3 * MaxBytes div erlang:system_info(wordsize),
    process_flag(max_heap_size, #{size => MaxWords, kill => true, error_logger => false}),
    Trace({Max, []}, {granted, Rate})
end
