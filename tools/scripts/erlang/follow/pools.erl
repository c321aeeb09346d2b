%% Finds the Ecto pools that have no free connection. Variable: `HasPools`.
%%
%% A connection is a table whose heir is the pool, and whose owner has checked it out. The pool itself owns a queue.
TablesNamed = fun(Name) ->
    All = case HasPools andalso 400 * erlang:system_info(ets_count) =< Spare of true -> ets:all(); false -> [] end,
    Select(lists:zip(All, With(fun ets:info/2, All, name)), [{{'$1', Name}, [], ['$1']}])
end,
Tables = TablesNamed('Elixir.DBConnection.Holder'),
Connections = lists:zip3(With(fun ets:info/2, Tables, heir), With(fun ets:info/2, Tables, owner), Tables),
QueueOwners = With(fun ets:info/2, TablesNamed('Elixir.DBConnection.ConnectionPool.Queue'), owner),

CountWaiters = fun(Pool) ->
    InCheckout = fun(Pids) -> length(Select(With(Ask, Pids, current_function), [{{'_', Checkout}, [], [true]}])) end,
    lists:sum(lists:map(InCheckout, Chunks(Local(ListOf(Pool, monitored_by)))))
end,

%% Describes the processes that hold `Own`, the connections of one pool.
Holders = fun(Own) ->
    Owners = lists:sublist([Owner || {_, Owner, _} <- Own, is_pid(Owner)], min(100, ChunkSize)),
    Identities = Identify(Owners),
    Infos = DeepInfos(Column(2, Identities), [reductions, current_stacktrace]),
    [
        {Holder, erlang:phash2(Table), Reductions, ets:match_spec_run(Stack, OwnFrames)}
     || {{_, Pid, _, _, _} = Holder, [{_, Reductions}, {_, Stack}]} <- lists:zip(Identities, Infos),
        {_, _, Table} <- [lists:keyfind(Pid, 2, Own)]
    ]
end,

%% Returns a list with the description of a pool, which is empty if that has a free connection.
IfExhausted = fun(Pool) ->
    Own = Select(Connections, [{{Pool, '_', '_'}, [], ['$_']}]),
    case lists:keymember(Pool, 2, Own) orelse Within(hd(RelationBytes([Pool])), CountWaiters, Pool) of
        true ->
            [];
        too_large ->
            put({omitted, Pool}, true),
            [];
        Waiters ->
            [#{pid => Pool, name => NameOf(Pool, 3), size => length(Own), waiters => Waiters, holders => Holders(Own)}]
    end
end,
PoolPids = Local(Select(Column(1, Connections) ++ QueueOwners, [{'$1', [{is_pid, '$1'}], ['$1']}])),
Pools = lists:flatmap(IfExhausted, PoolPids),
