%% Counts the calls of the functions that fail, without spoiling anybody's profile or trace.
%%
%% A function has one counter, which `cprof` and other tools share with us. The table has a row
%% `{{counter, Function}, LastCount}` for each counter that we have started, and so must stop.
%%
%% `trace_info` stops all schedulers for the keys `all` and `call_time`, but not for these.

%% Returns `false` if the function has no counter, and `undefined` if it is not loaded.
CallCount = fun(Function) -> element(2, erlang:trace_info(Function, call_count)) end,

%% A profile of a whole module includes this function, which is on no stack.
IsProfiled = fun({Module, _, _}) -> is_integer(CallCount({Module, module_info, 0})) end,

%% A counter would replace a global trace pattern.
IsTraced = fun(Function) -> erlang:trace_info(Function, traced) =/= {traced, false} end,

%% Starting a profile resets the counters. From then on, they belong to whoever did that.
ReadCounter = fun(Table, Function) ->
    Calls = CallCount(Function),
    case ets:lookup(Table, {counter, Function}) of
        [{Key, LastCalls}] when is_integer(Calls) ->
            case Calls < LastCalls orelse IsProfiled(Function) of
                true -> ets:delete(Table, Key);
                false -> ets:insert(Table, {Key, Calls})
            end;
        _ ->
            ok
    end,
    Calls
end,

%% Returns a reading, which is `{Function, Calls, Time}`. A counter that exists is only read.
StartCounter = fun(Table, Function) ->
    CallCount(Function) =:= false andalso not IsTraced(Function) andalso
        not IsProfiled(Function) andalso
        begin
            ets:insert(Table, {{counter, Function}, 0}),
            erlang:trace_pattern(Function, true, [call_count])
        end,
    {Function, ReadCounter(Table, Function), erlang:monotonic_time(millisecond)}
end,

StopCounter = fun(Table, Function) ->
    ReadCounter(Table, Function),
    ets:member(Table, {counter, Function}) andalso
        erlang:trace_pattern(Function, false, [call_count]),
    ets:delete(Table, {counter, Function})
end,

%% Returns the readings of exactly these functions.
SwitchCounters = fun(Table, Readings, Functions) ->
    [StopCounter(Table, It) || {It, _, _} <- Readings, not lists:member(It, Functions)],
    Kept = [Reading || {It, _, _} = Reading <- Readings, lists:member(It, Functions)],
    Kept ++ [StartCounter(Table, It) || It <- Functions, not lists:keymember(It, 1, Kept)]
end,

%% Returns `[{Function, Calls, Millis}]` since the last readings, and the new readings. A counter
%% slows its function down, so one with more than `MaxCalls` in a second is stopped.
ReadCounters = fun(Table, Readings, MaxCalls) ->
    Time = erlang:monotonic_time(millisecond),
    Rates = [
        {Function, Calls - Earlier, Time - At}
     || {Function, Earlier, At} <- Readings,
        Calls <- [ReadCounter(Table, Function)],
        is_integer(Earlier), is_integer(Calls), Calls >= Earlier
    ],
    Hot = [Function || {Function, Calls, Span} <- Rates, 1000 * Calls > MaxCalls * max(Span, 100)],
    [StopCounter(Table, Function) || Function <- Hot],
    {Rates, [StartCounter(Table, It) || {It, _, _} <- Readings, not lists:member(It, Hot)]}
end,
