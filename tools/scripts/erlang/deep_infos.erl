%% Reads stacks at their full depth. It follows the shared definitions and `depth.erl`.

%% Runs in a helper, because the pacer would suspend the script while the depth is raised. A hundred
%% stacks take about a millisecond. The time limit is for a process that is slow to answer.
ReadDeeply = fun(Pids, Items) ->
    {Holder, _} = HoldDepth(20),
    Infos = AskSizes(Pids, Items),
    %% The next helper must not mistake this depth for the application's.
    Monitor = monitor(process, Holder),
    Holder ! release,
    receive
        {'DOWN', Monitor, _, _, _} -> Infos
    end
end,

ReadInHelper = fun(Pids, Items) ->
    %% An error would go to the node's log.
    Helper = fun() -> exit({infos, catch ReadDeeply(Pids, Items)}) end,
    {_, Monitor} = SpawnHelper(Helper, [monitor]),
    receive
        {'DOWN', Monitor, _, _, {infos, Infos}} -> Infos;
        {'DOWN', Monitor, _, _, Reason} -> exit(Reason)
    end
end,

%% Like `AskSizes`, for a list of items that includes `current_stacktrace`.
DeepInfos = fun(Pids, Items) ->
    lists:append(With(ReadInHelper, Parts(ChunkSize div 5, Pids), Items))
end,
