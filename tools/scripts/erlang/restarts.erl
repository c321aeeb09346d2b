%% Reads the recent restarts of each of the supervisors `Pids`. `evidence/restarts.rs` describes the reply.
%% It follows `sizes.erl`.
%%
%% A supervisor's state has the arguments of its children. A copy would lose their sharing, and so can have any size.
%% The supervisor therefore picks out times, pids and atoms itself. Errors do not leave the node, because they can quote
%% the state.
%%
%% Variable: `Seen`, with the reductions that each supervisor had after its last reading. A reading is work too.
Now = erlang:monotonic_time(second),
Newest = fun(Pairs) -> lists:sublist(lists:reverse(lists:keysort(1, Pairs)), 50) end,
Label = fun(Pid, Id, Start) ->
    case is_pid(Pid) andalso node(Pid) =:= node() andalso process_info(Pid, registered_name) of
        {registered_name, Name} -> Name;
        _ when is_atom(Id), Id =/= undefined -> Id;
        _ -> element(1, Start)
    end
end,
%% Each returns `[{Pid, Id, Start, RestartType}]`.
Children = fun
    (#{children := Dynamic}) ->
        Running = Newest(maps:to_list(Dynamic)),
        [{Pid, undefined, element(1, Spec), element(2, Spec)} || {Pid, Spec} <- Running, tuple_size(Spec) > 2];
    (State) ->
        {_, Specs} = element(4, State),
        Static = [{element(2, Spec), Spec} || Spec <- lists:sublist(maps:values(Specs), 1000)],
        Running =
            case element(5, State) of
                {_, #{} = Dynamic} -> [{Pid, Spec} || {_, Spec} <- Static, {Pid, _} <- Newest(maps:to_list(Dynamic))];
                _ -> Newest(Static)
            end,
        [{Pid, element(3, Spec), element(4, Spec), element(5, Spec)} || {Pid, Spec} <- Running]
end,
RecentRestarts = fun(State) ->
    Restarts = if is_map(State) -> map_get(restarts, State); element(1, State) =:= state -> element(8, State) end,
    lists:sublist(Restarts, 200)
end,
Restartable = fun(State) ->
    [{Pid, Label(Pid, Id, Start)} || {Pid, Id, Start, Type} <- Children(State), Type =/= temporary]
end,

%% `sys` keeps the old state if the fun raises. The fun must catch its own errors, whose reasons would be copied.
Inside = fun(Supervisor, Pick) ->
    try
        sys:replace_state(Supervisor, fun(State) -> throw(try {picked, Pick(State)} catch _:_ -> failed end) end, 500)
    catch
        error:{callback_failed, _, {throw, {picked, Value}}} -> Value
    end
end,
Read = fun(Supervisor) ->
    case [Time || Time <- Inside(Supervisor, RecentRestarts), Now - Time < 60] of
        [] -> {[], []};
        Recent -> {Recent, Inside(Supervisor, Restartable)}
    end
end,
Reductions = fun(Pid) -> case process_info(Pid, reductions) of {_, Count} -> Count; undefined -> 0 end end,
Try = fun(Pid) ->
    case hd(AskSizes([Pid], [reductions, total_heap_size, garbage_collection, message_queue_len])) of
        undefined ->
            {[], []};
        [{_, Count} | _] when Count < map_get(Pid, Seen) + ActiveReductions ->
            unchanged;
        [_, {_, Words}, {_, Settings}, {_, Queued}] ->
            %% The funs need some room on its heap, whose size is unknown next to a long queue.
            case proplists:get_value(max_heap_size, Settings) of
                #{size := MaxWords} when MaxWords > 0, Queued > MaxWalked -> busy;
                #{size := MaxWords} when MaxWords > 0, MaxWords < 8 * Words + 200000 -> unrecognised;
                _ -> try Read(Pid) catch exit:{timeout, _} -> busy; exit:_ -> {[], []}; _:_ -> unrecognised end
            end
    end
end,
{Now, [begin Reply = Try(Pid), {Reply, Reductions(Pid)} end || Pid <- Pids]}
