%% Reads a few plain facts about listeners, Mnesia and `global`. It follows `crowds.erl`, and
%% `evidence/work.rs` describes the reply.
%%
%% Variable: `Listeners`, which is the listening ports of the last run, or `all` to search for them.

%% A listener is a TCP port that has never received anything.
Quiet = fun(Ports) ->
    Inputs = With(fun erlang:port_info/2, Ports, input),
    Drivers = With(fun erlang:port_info/2, Ports, name),
    Select(lists:zip3(Ports, Inputs, Drivers), [{{'$1', {'_', 0}, {'_', "tcp_inet"}}, [], ['$1']}])
end,
Candidates =
    case os:type() =:= {unix, linux} andalso Fits(port_count) of
        true when Listeners =:= all ->
            lists:sublist(lists:flatmap(Quiet, Chunks(lists:sublist(erlang:ports(), 50000))), 500);
        true ->
            Listeners;
        false ->
            []
    end,

%% Linux has the state of a socket in the first byte of TCP_INFO, where 10 means listening. A
%% listener has the length of its queue at byte 24.
TcpInfos = With(fun prim_inet:getopts/2, Candidates, [{raw, 6, 11, 32}]),
Listening = [
    {Port, Number, Clients, Owner, NameOf(Pid, 3)}
 || {Port, {ok, [{raw, _, _, TcpInfo}]}} <- lists:zip(Candidates, TcpInfos),
    <<10, _:23/binary, Clients:32/native, _/binary>> <- [TcpInfo],
    {ok, {_, Number}} <- [prim_inet:sockname(Port)],
    {_, Pid} <- [erlang:port_info(Port, connected)],
    Owner <- Identify([Pid])
],

%% Returns the seconds since Mnesia has lost a node. The key of a loss differs between releases.
LossAges = fun(Node) ->
    Now = calendar:datetime_to_gregorian_seconds(erlang:localtime()),
    Losses = ets:lookup(mnesia_decision, Node) ++ ets:lookup(mnesia_decision, {node, Node}),
    [
        Now - calendar:datetime_to_gregorian_seconds({Date, Time})
     || {mnesia_down, _, Date, Time} <- Losses
    ]
end,
%% Mnesia answers from its own table while it runs. Otherwise it would ask the other members.
Mnesia =
    try
        true = is_pid(whereis(mnesia_controller)),
        yes = mnesia:system_info(is_running),
        Members = mnesia:system_info(db_nodes),
        Absent = Members -- mnesia:system_info(running_db_nodes),
        [{Members, [{Node, LossAges(Node)} || Node <- Absent]}]
    catch
        _:_ -> []
    end,

%% Each time that `global`'s own lock is taken, it gets a new monitor, and so a new hash.
Lock = [
    {erlang:phash2(Holders), Holder, Identify([Holder || node(Holder) =:= node()])}
 || ets:whereis(global_locks) =/= undefined,
    {_, _, [{Holder, _} | _] = Holders} <- ets:lookup(global_locks, global),
    is_pid(Holder)
],
{Crowds, Listening, Mnesia, Lock, Fits(process_count) andalso Fits(port_count)}
