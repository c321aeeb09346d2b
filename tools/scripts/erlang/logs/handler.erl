%% Returns `{Add, Remove}`, which add and remove the handler of job.erl. Both first wait for their turn.
%%
%% Each change makes the `logger` process copy the keys of all persistent terms. The tool has checked that they fit.
%%
%% The logger removes a handler in two steps: it reads the primary configuration, and later writes it back without the
%% handler. Any change between those steps is undone. Two removals at once therefore bring one id back without its
%% handler, which breaks `logger:get_handler_config/0` and `Logger.flush/0`.
begin
    %% The registered name is a lock for all tools, which the VM releases.
    Lock = fun Retry() ->
        try
            register(beamline_logger, self())
        catch
            error:badarg ->
                Monitor = monitor(process, beamline_logger),
                receive {'DOWN', Monitor, _, _, _} -> Retry() end
        end
    end,

    %% The application does not take that lock. While one of its changes is under way, the logger monitors a helper.
    %% This waits for at most 30 s.
    AwaitIdle = fun Poll(Attempts) ->
        case process_info(whereis(logger), [status, monitors]) of
            [{status, waiting}, {monitors, []}] ->
                ok;
            _ when Attempts =:= 0 ->
                busy;
            _ ->
                Timer = erlang:start_timer(10, self(), nil),
                receive {timeout, Timer, _} -> Poll(Attempts - 1) end
        end
    end,

    %% A removal by the application or by an older tool can still bring one of our ids back. No function of the logger
    %% deletes such an id, so this edits its table, inside its process. If the table has another shape, nothing changes.
    IsDead = fun(Id) ->
        lists:prefix("beamline_", atom_to_list(Id)) andalso element(1, logger:get_handler_config(Id)) =:= error
    end,
    DeleteDeadIds = fun(State) ->
        [{Key, #{handlers := Ids} = Config}] = ets:lookup(logger, '$primary_config$'),
        ets:insert(logger, {Key, Config#{handlers := [Id || Id <- Ids, not IsDead(Id)]}}),
        State
    end,
    Settle = fun() ->
        AwaitIdle(3000),
        lists:any(IsDead, logger:get_handler_ids()) andalso (catch sys:replace_state(logger, DeleteDeadIds))
    end,

    %% The change runs in its own process, so that it keeps the lock to its end even if the agent is killed.
    Exclusively = fun(Change) ->
        Work = fun() ->
            Lock(),
            Settle(),
            Result = Change(),
            Settle(),
            %% The logger is mostly idle, and would keep its copy of the keys.
            garbage_collect(whereis(logger)),
            Result
        end,
        {_, Monitor} = spawn_opt(fun() -> exit(catch Work()) end, [monitor, {priority, high}]),
        receive {'DOWN', Monitor, _, _, Outcome} -> Outcome end
    end,

    Add = fun(Name, Relay, Config) ->
        Owned = Config#{config => #{relay => Relay}},
        Exclusively(fun() ->
            case {is_process_alive(Relay), logger:get_handler_config(Name)} of
                %% Its worker may have cleaned up already.
                {false, _} -> orphaned;
                %% An earlier run has left this handler. Taking it over copies nothing.
                {true, {ok, _}} -> logger:set_handler_config(Name, Owned);
                %% The module must export log/2, but is never called.
                {true, _} -> logger:add_handler(Name, logger, Owned)
            end
        end)
    end,

    %% Without the room for a removal, the handler is only switched off.
    Remove = fun(Name, Relay, HasRoom) ->
        Exclusively(fun() ->
            case logger:get_handler_config(Name) of
                {ok, #{config := #{relay := Relay}}} when HasRoom ->
                    logger:remove_handler(Name);
                {ok, #{config := #{relay := Relay}}} ->
                    logger:set_handler_config(Name, #{level => none, filter_default => stop});
                %% The application has removed it, or the next agent with this name has taken it over.
                _ ->
                    ok
            end
        end)
    end,
    {Add, Remove}
end
