%% The job of `beamline trace`; see agent.erl. The worker is the tracer, and runs `Trace` from tracer.erl.
%% It follows `sizes.erl`.
%%
%% A tracer that only counts messages reacts too late to a hot function. Here the match specification takes one credit
%% per call from the node's trace control word, and the VM sends nothing while there is none. The word holds the number
%% of credits plus one. Zero means that a call has found no credit.
%%
%% The VM copies arguments and results before anything can measure them, and a copy loses the sharing of subterms. By
%% default there is therefore only one credit, which the tracer returns once it has dropped the call's copies.
fun(Options, Trace, Inspect) ->
    #{module := M, function := F, arity := Arity, max := Max, rate := Rate, millis := Millis} = Options,
    #{values := Values, burst := Burst} = Options,
    OneAtATime = Values andalso not Burst,
    Pattern = {M, F, if Arity =:= nil -> '_'; true -> Arity end},
    MaxBytes = 64 * 1024 * 1024,
    Query = fun(Ask, Items, Key) -> lists:zipwith(Ask, Items, lists:duplicate(length(Items), Key)) end,

    %% A match specification cannot measure a term, so the size of the caller's heap stands in for it.
    FindLarge = fun() ->
        MaxWords = MaxBytes div lists:min([Max, Rate, 8]) div erlang:system_info(wordsize),
        Pids = processes(),
        Sizes = lists:zip(Pids, AskSizes(Pids, [total_heap_size, message_queue_len])),
        %% The size of a process with a long queue is unknown.
        IsLarge = {'orelse', {'>', '$2', MaxWords}, {'>', '$3', MaxWalked}},
        Large = ets:match_spec_compile([{{'$1', [{'_', '$2'}, {'_', '$3'}]}, [IsLarge], [{{'$1', true}}]}]),
        maps:from_list(ets:match_spec_run(Sizes, Large))
    end,
    MatchSpec = fun(Large) ->
        MayHaveCredit = {'>', {get_tcw}, 0},
        %% `set_tcw` returns the old value atomically, so two schedulers cannot both take a single credit. If the word
        %% has just reached zero, the result is an atom, which the comparison rejects.
        TakeCredit = {'<', {'-', 1, {set_tcw, {'-', {get_tcw}, 1}}}, 0},
        Body = fun(Actions) ->
            [{'orelse', list_to_tuple(['andalso', TakeCredit, {message, {caller}} | Actions]), {message, false}}]
        end,
        [{'_', [MayHaveCredit, {is_map_key, {self}, {const, Large}}], Body([])},
         {'_', [MayHaveCredit], Body([{exception_trace} || Values])}]
    end,
    Flags = [call, monotonic_timestamp | [arity || not Values]],
    %% Returns whether a call has found no credit since the last time.
    SetCredit = fun(Calls) -> erlang:system_flag(trace_control_word, min(Calls, Rate) + 1) =:= 0 end,

    %% Setting the flags of `all` processes would stop every scheduler, so each process gets its own call. Interpreted
    %% code only handles the chunks in which a process has exited.
    SetEach = fun
        Next(_, []) ->
            ok;
        Next({Function, Arguments} = Call, Pids) ->
            Chunk = lists:sublist(Pids, 200),
            Lists = ets:match_spec_run(Chunk, ets:match_spec_compile([{'$1', [], [Arguments]}])),
            try
                lists:zipwith(fun erlang:apply/2, lists:duplicate(length(Lists), Function), Lists)
            catch
                error:badarg -> [catch apply(Function, List) || List <- Lists]
            end,
            Next(Call, lists:nthtail(length(Chunk), Pids))
    end,

    %% Each backend returns three funs. The first returns the call that sets a process's flags, with '$1' for the pid.
    %% The others set the pattern, and release the backend.
    Session = fun(Tracer) ->
        Id = trace:session_create(beamline_trace, Tracer, []),
        {fun(How, Which) -> {fun trace:process/4, [{const, Id}, '$1', How, Which]} end,
         fun(How) -> trace:function(Id, Pattern, How, [local]) end,
         fun() -> trace:session_destroy(Id) end}
    end,
    %% Before OTP 27, all tools share the flags and patterns. The VM clears our flags when the tracer exits.
    Shared = fun(Tracer, Functions, Spec) ->
        Info = fun(Items, Key) -> lists:usort(Query(fun erlang:trace_info/2, Items, Key)) end,
        Info([new_processes | processes()], tracer) -- [undefined, {tracer, []}] =:= [] orelse exit(other_tracer),
        Info(Functions, traced) =:= [{traced, false}] orelse exit(other_patterns),
        Set = fun(How) ->
            %% Keep a pattern with which another tool has replaced ours.
            (How =/= false orelse lists:member({match_spec, Spec}, Info(Functions, match_spec))) andalso
                erlang:trace_pattern(Pattern, How, [local])
        end,
        {fun(How, Which) -> {fun erlang:trace/3, ['$1', How, {const, [{tracer, Tracer} || How] ++ Which}]} end,
         Set,
         fun() -> Set(false) end}
    end,

    Prepare = fun(_Name, Relay, Tracer) ->
        code:ensure_loaded(M) =:= {module, M} orelse exit(no_module),
        Arities = lists:usort(proplists:get_all_values(F, M:module_info(functions))),
        Functions = [{M, F, A} || A <- Arities, Arity =:= nil orelse Arity =:= A],
        Functions =/= [] orelse exit({no_function, Arities}),
        erlang:system_info(trace_control_word) =:= 0 orelse exit(control_word),
        Large = if Values -> FindLarge(); true -> #{} end,
        Spec = MatchSpec(Large),
        {FlagsCall, SetPattern, Release} =
            case list_to_integer(erlang:system_info(otp_release)) >= 27 of
                true -> Session(Tracer);
                false -> Shared(Tracer, Functions, Spec)
            end,

        Install = fun() ->
            SetEach(FlagsCall(true, Flags), [new_processes]),
            SetEach(FlagsCall(true, Flags), processes() -- [Relay, Tracer]),
            SetEach(FlagsCall(true, [arity]), maps:keys(Large) -- [Relay, Tracer]),
            SetPattern(Spec),
            SetCredit(if OneAtATime -> 1; true -> Max end),
            erlang:send_after(Millis, Tracer, stop),
            erlang:send_after(1000, Tracer, refill),
            %% The tracer could be stuck in an Inspect implementation.
            erlang:send_after(Millis + 2000, Relay, stop)
        end,

        Settings = Options#{one_at_a_time => OneAtATime, max_bytes => MaxBytes},
        Uninstall = fun() -> Release(), erlang:system_flag(trace_control_word, 0) end,
        {Install, fun() -> Trace(Settings, Relay, SetPattern, SetCredit, Inspect) end, Uninstall}
    end,
    {[beamline_trace], Prepare}
end
