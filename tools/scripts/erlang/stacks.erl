%% Samples the stacks of the processes that are running or runnable. `evidence/samples.rs` describes
%% the reply.
%%
%% Variables: `Pids`, a list or `all`, and `Count`, the number of samples. Runnable does not mean
%% working, so each stack is weighed by the reductions that its process gains next.
Busy = ets:match_spec_compile([
    {{'$1', {'_', Status}}, [], [{{'$1', Status}}]}
 || Status <- [running, runnable, garbage_collecting]
]),

%% Makes rows of `{Pid, InitialCall, Status, Reductions, Stack}`, without the processes of tools.
WithStack = ets:match_spec_compile([
    {
        {{'$1', '$3'}, Call ++ [{'_', '$4'}, {'_', '$5'}]},
        [{'=/=', '$2', {{erl_eval, expr, 3}}} | Guards],
        [{{'$1', '$2', '$3', '$4', '$5'}}]
    }
 || {Call, Guards} <- CallPatterns
]),

%% Returns the rows of the busy processes in a list, and stops once it has `Left` of them.
FindBusy = fun
    Next([], _) ->
        [];
    Next(_, Left) when Left =< 0 ->
        [];
    Next(List, Left) ->
        Chunk = lists:sublist(List, 2 * ChunkSize),
        Found = ets:match_spec_run(lists:zip(Chunk, With(Ask, Chunk, status)), Busy),
        Infos = DeepInfos(Column(1, Found), CallItems ++ [reductions, current_stacktrace]),
        Rows = ets:match_spec_run(lists:zip(Found, Infos), WithStack),
        Rows ++ Next(lists:nthtail(length(Chunk), List), Left - length(Found))
end,

%% The newest processes come first, because they are the first to exit.
Candidates = fun() ->
    Fits = 200 * erlang:system_info(process_count) =< Spare,
    if
        Pids =/= all -> Pids;
        Fits -> lists:reverse(processes());
        true -> []
    end
end,

%% Takes a row and the later reductions of its process.
Weigh = ets:match_spec_compile([
    %% A native function uses time, but hardly any reductions.
    {{{'_', '_', running, '$1', '_'}, {'_', '$2'}}, [{'<', {'-', '$2', '$1'}, 100000}], [100000]},
    {{{'_', '_', '_', '$1', '_'}, {'_', '$2'}}, [], [{'-', '$2', '$1'}]},
    %% A process that has exited did all of its work just now.
    {{{'_', '_', '_', '$1', '_'}, '_'}, [{'<', '$1', 2000000}], ['$1']},
    {'_', [], [2000000]}
]),
WithoutStack = ets:match_spec_compile([
    {{{'$1', '$2', '$3', '_', '_'}, '$4'}, [], [{{'$1', '$2', '$3', '$4'}}]}
]),

Sample = fun() ->
    Rows = FindBusy(Candidates() -- [self()], 4 * ChunkSize),
    Rest(20),
    Later = With(Ask, Column(1, Rows), reductions),
    Weights = ets:match_spec_run(lists:zip(Rows, Later), Weigh),
    Heaviest = Largest(100, 2, lists:zip(Rows, Weights)),
    Stacks = Column(5, Column(1, Heaviest)),
    Frames = With(fun ets:match_spec_run/2, Stacks, OwnFrames),
    Innermost = With(fun ets:match_spec_run/2, With(fun lists:sublist/2, Stacks, 1), AnyCall),
    lists:zip3(ets:match_spec_run(Heaviest, WithoutStack), Frames, Innermost)
end,
[Sample() || _ <- lists:seq(1, Count)]
