%% Raises `backtrace_depth` for a moment. The 8 frames that the VM keeps by default do not get past
%% a database driver or an HTTP client.
%%
%% The flag applies to the whole node. The VM skips repeated frames, so with a larger depth each
%% exception can walk a whole recursion, and code that catches many becomes many times slower.
FullDepth = 32,

%% Starts a process with the initial call by which scans know the processes of tools.
SpawnHelper = fun(Helper, Options) ->
    Run = {call, 0, {var, 0, 'Helper'}, []},
    spawn_opt(erl_eval, expr, [Run, [{'Helper', Helper}], none], [{priority, high} | Options])
end,

%% A value that the application has set meanwhile stays.
RestoreDepth = fun(Usual) ->
    Current = erlang:system_flag(backtrace_depth, Usual),
    Current =:= FullDepth orelse erlang:system_flag(backtrace_depth, Current)
end,

%% The flag can only be read by setting it. If it was at the full depth already, then another tool
%% may have raised it, and that tool restores it.
GuardDepth = fun(Holder, Millis) ->
    monitor(process, Holder),
    erlang:send_after(Millis, self(), release),
    Found = erlang:system_flag(backtrace_depth, FullDepth),
    Found > FullDepth andalso RestoreDepth(Found),
    Holder ! {self(), Found < FullDepth},
    receive
        _ -> Found < FullDepth andalso RestoreDepth(Found)
    end
end,

%% Raises the depth until `Millis` have passed, the caller exits, or the guard gets a message. The
%% guard is not linked, so it also restores the depth if the caller is killed, suspended or blocked.
%% Returns the guard, and whether the depth has changed.
HoldDepth = fun(Millis) ->
    Holder = self(),
    Pid = SpawnHelper(fun() -> GuardDepth(Holder, Millis) end, []),
    receive
        {Pid, IsRaised} -> {Pid, IsRaised}
    end
end,
