%% Runs the script `Job` in short slices at high priority, so that it gets through on a saturated node and yet delays no
%% other process for long. Between slices it is suspended, and so takes at most `Percent` of one scheduler.
%%
%% `Job` is `{source, Text}` or `{parsed, Binary}`, and sees `Variables`, `MaxHeap` and `Rest`, a fun that sleeps. The
%% reply is `{Microseconds, Value, Parsed}`. A job whose heap exceeds `MaxHeap`, which is at most `Allowed` bytes, is
%% killed, and this process with it.
process_flag(priority, high),
MaxHeap = min(Allowed, 24000000 + 250 * erlang:system_info(process_count) + 800 * erlang:system_info(ets_count)),
MaxWords = MaxHeap div erlang:system_info(wordsize),
Pacer = self(),

Run = fun() ->
    try
        {Form, Parsed} =
            case Job of
                {source, Text} ->
                    {ok, [Block]} = erl_parse:parse_exprs(element(2, erl_scan:string(binary_to_list(Text)))),
                    {Block, term_to_binary(Block, [compressed])};
                {parsed, Binary} ->
                    {binary_to_term(Binary), nil}
            end,
        Rest = fun(Time) -> Pacer ! {rest, Time}, receive continue -> ok end end,
        Sorted = lists:keysort(1, [{'MaxHeap', MaxHeap}, {'Rest', Rest} | Variables]),
        %% Since OTP 25, the variables can be a map, which makes a long script about twice as fast.
        Bindings = case erlang:system_info(otp_release) >= "25" of true -> maps:from_list(Sorted); false -> Sorted end,
        Value = erl_eval:expr(Form, Bindings, none, none, value),
        Pacer ! {done, term_to_binary(Value, [{compressed, 1}]), Parsed}
    catch
        %% An error would go to the node's log.
        _:Reason -> exit(Reason)
    end
end,

Limit = #{size => MaxWords, kill => true, error_logger => false},
Call = {call, 0, {var, 0, 'Run'}, []},
Options = [link, {priority, high}, {min_heap_size, min(50000, MaxWords div 50)}, {max_heap_size, Limit}],
%% By this initial call, scans know the workers of other tools.
Worker = spawn_opt(erl_eval, expr, [Call, [{'Run', Run}], none], Options),

Sleep = fun(Time) ->
    Timer = erlang:start_timer(Time, Pacer, nil),
    receive {timeout, Timer, _} -> ok end
end,
%% A slice takes 1 to 2 ms. It lasts longer if the system runs other programs meanwhile, which costs the node nothing.
%% `statistics(runtime)` would tell the two apart, but it resets the application's "time since the last call".
MaxCounted = 3000,
Pace = fun Next(Used) ->
    Start = erlang:monotonic_time(microsecond),
    Timer = erlang:start_timer(1, Pacer, nil),
    Event =
        receive
            {timeout, Timer, _} -> catch erlang:suspend_process(Worker), pause;
            Message when element(1, Message) =/= timeout -> Message
        end,
    Slice = erlang:monotonic_time(microsecond) - Start,
    Pause = 1 + Slice * (100 - Percent) div Percent div 1000,
    Total = Used + min(Slice, MaxCounted),
    case Event of
        {done, Value, Parsed} ->
            {Total, Value, Parsed};
        {rest, Time} ->
            Sleep(max(Time, Pause)),
            Worker ! continue,
            Next(Total);
        pause ->
            Sleep(Pause),
            catch erlang:resume_process(Worker),
            Next(Total)
    end
end,
Pace(0)
