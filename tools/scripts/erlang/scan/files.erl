%% Counts open files by their owner. A port is linked to its owner. An open file or a `socket` monitors its owner, which
%% for `file:open` is a server.
InFile = Having(CurrentAt, [{file_io_server, '_', '_'}], '$_'),
BothLists = ets:match_spec_compile([{[{'_', '$1'}, {'_', '$2'}], [], [{{'$1', '$2'}}]}, {'_', [], [{{[], []}}]}]),
ByFiles = ets:match_spec_compile([{{'$1', '$2'}, [{'>', '$2', 0}],
    Sum({{kind, {element, KindAt, '$1'}}}, {element, PidAt, '$1'}, [{SumFiles, '$2'}])}]),

%% Returns `{Row, Count}` for each row.
OwnFiles = fun(Rows) ->
    Lists = ets:match_spec_run(With(Ask, Column(PidAt, Rows), [links, monitored_by]), BothLists),
    Count = fun(Position, Test) ->
        lists:map(fun erlang:length/1, lists:zipwith(fun lists:filter/2, Each(Test, Lists), Column(Position, Lists)))
    end,
    Ports = Count(1, fun erlang:is_port/1),
    Handles = Count(2, fun erlang:is_reference/1),
    lists:zip(Rows, lists:zipwith(fun erlang:'+'/2, Ports, Handles))
end,

%% Adds to the sums, and returns `{Pid, Count}` for each owner.
CountFiles = fun(Rows) ->
    Servers = ets:match_spec_run(Rows, InFile),
    Counted = WithRelations(OwnFiles, Rows -- Servers),
    OpenerPids = [Pid || {_, Pid, _} <- Targets(Servers), is_pid(Pid), node(Pid) =:= node()],
    Openers = [{It, 1} || Servers =/= [], It <- Identify(OpenerPids)],
    Add(ets:match_spec_run(Counted ++ Openers, ByFiles)),
    lists:zip(Column(PidAt, Column(1, Counted)), Column(2, Counted))
end,
