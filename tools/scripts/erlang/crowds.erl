%% Samples the places where processes wait, and reads a few plain facts. `evidence/work.rs` describes the reply.
%%
%% Variable: `Listeners`, which is the listening ports of the last run, or `all` to search for them.
Waits = ets:match_spec_compile([
    {{'_', ['_', {'_', '$1'}]}, [{is_map_key, {{{element, 1, '$1'}, {element, 2, '$1'}}}, {const, #{
        {gen_server, loop} => 0, {gen_server, loop_hibernate} => 0, {gen_statem, loop_receive} => 0, {gen_statem, loop_hibernate} => 0,
        {gen_event, fetch_msg} => 0, {gen_fsm, loop} => 0, {erlang, hibernate} => 0, {prim_inet, accept0} => 0, {prim_eval, 'receive'} => 0,
        {application_master, main_loop} => 0, {application_master, loop_it} => 0, {erts_dirty_process_signal_handler, msg_loop} => 0
    }}}], [[]]},
    {{'$1', [{'_', waiting}, {'_', '$2'}]}, [], [[['$2', '$1']]]},
    {{'$1', [{'_', suspended}, {'_', '$2'}]}, [], [[['$2', '$1']]]}
]),
BySize = fun(Lists) -> lists:zip(lists:map(fun erlang:length/1, Lists), Lists) end,
Group = fun(Pairs) -> maps:to_list(maps:groups_from_list(fun erlang:hd/1, fun lists:last/1, Pairs)) end,

%% Requests are the newest processes. Many idle connections in one function must not crowd the others out of the sample.
Fits = fun(Item) -> 100 * erlang:system_info(Item) =< Spare end,
Newest = fun(Count, All) -> lists:reverse(lists:nthtail(max(0, length(All) - Count), All)) end,
Recent = case Fits(process_count) of true -> Newest(min(10000, Spare div 1000), processes()); false -> [] end,
Waiting = lists:append(lists:flatmap(
    fun(Chunk) -> ets:match_spec_run(lists:zip(Chunk, With(Ask, Chunk, [status, current_function])), Waits) end,
    Chunks(Recent)
)),
ByFunction = Largest(40, 1, BySize(Column(2, Group(Waiting)))),
PerFunction = max(20, 1000 div max(1, length(Select(ByFunction, [{{'$1', '_'}, [{'>', '$1', 20}], [true]}])))),

%% A deep stack takes tens of kilobytes, so only its hash is kept.
Stack = fun(Pid) -> hd(ets:match_spec_run([Ask(Pid, current_stacktrace)], AnyStack)) end,
Hashes = fun(Pids) -> lists:map(fun erlang:phash2/1, With(Ask, Pids, current_stacktrace)) end,
Pairs = ets:match_spec_compile([{{'$1', '$2'}, [], [['$1', '$2']]}]),
ByStack = fun
    ({1, [Pid]}) ->
        [{1, hd(Hashes([Pid])), [Pid]} || ets:match_spec_run(Stack(Pid), OwnFrames) =/= []];
    ({Count, Pids}) ->
        Sampled = lists:sublist(Pids, min(PerFunction, 300)),
        Known = ets:match_spec_run(lists:zip(lists:flatmap(Hashes, Parts(ChunkSize div 5, Sampled)), Sampled), Pairs),
        [{length(Same) * Count div length(Sampled), Hash, Same} || {Hash, Same} <- Group(Known)]
end,
Stacks = Largest(20, 1, lists:flatmap(ByStack, ByFunction)),

Queued = fun(Pids) -> lists:sum(Select(With(Ask, Pids, message_queue_len), [{{'_', '$1'}, [], ['$1']}])) end,
IdentifyAny = fun([]) -> []; (Pids) -> Identify(Pids) end,
%% A call monitors its target. What a process monitors besides is usually idle.
Targets = fun({_, Pid, Memory, _, _}) when Memory < 1000000 ->
        Monitors = Column(2, lists:sublist(hd(ets:match_spec_run([Ask(Pid, monitors)], AnyStack)), 4)),
        Pids = [case It of {Name, Node} when Node =:= node() -> whereis(Name); _ -> It end || length(Monitors) < 4, It <- Monitors],
        [{It, NameOf(Target, 3), Queued([Target]), Stack(Target)} || {_, Target, _, _, _} = It <- IdentifyAny([It || It <- Pids, is_pid(It), node(It) =:= node()])];
    (_) ->
        []
end,
%% Some of a crowd have moved on by now.
Member = fun
    Next(_, []) -> [];
    Next(Hash, [Pid | Others]) ->
        Info = Ask(Pid, current_stacktrace),
        case erlang:phash2(Info) =:= Hash andalso Info of
            {_, Frames} -> [{Pid, Frames}];
            _ -> Next(Hash, Others)
        end
end,
Describe = fun({Count, Hash, Pids}) ->
    [
        {Count, lists:min(Pids), Example, Queued(Pids) * Count div length(Pids), Frames, Targets(Example)}
     || {Pid, Frames} <- Member(Hash, lists:sublist(lists:reverse(lists:sort(Pids)), 5)), Example <- Identify([Pid])
    ]
end,
Crowds = lists:flatmap(Describe, Stacks),

%% Linux has the state of a socket in the first byte of TCP_INFO, and for a listener the length of its queue at byte 24.
Quiet = fun(Ports) ->
    Infos = lists:zip3(Ports, With(fun erlang:port_info/2, Ports, input), With(fun erlang:port_info/2, Ports, name)),
    Select(Infos, [{{'$1', {'_', 0}, {'_', "tcp_inet"}}, [], ['$1']}])
end,
Candidates =
    case os:type() =:= {unix, linux} andalso Fits(port_count) of
        true when Listeners =:= all -> lists:sublist(lists:flatmap(Quiet, Chunks(lists:sublist(erlang:ports(), 50000))), 500);
        true -> Listeners;
        false -> []
    end,
Listening = [
    {Port, Number, Clients, Owner, NameOf(Pid, 3)}
 || {Port, {ok, [{raw, _, _, <<10, _:23/binary, Clients:32/native, _/binary>>}]}} <-
        lists:zip(Candidates, With(fun prim_inet:getopts/2, Candidates, [{raw, 6, 11, 32}])),
    {ok, {_, Number}} <- [prim_inet:sockname(Port)],
    {_, Pid} <- [erlang:port_info(Port, connected)],
    Owner <- Identify([Pid])
],

%% Mnesia answers from its own table while it runs. Otherwise it would ask the other members.
Mnesia =
    try
        true = is_pid(whereis(mnesia_controller)),
        yes = mnesia:system_info(is_running),
        Members = mnesia:system_info(db_nodes),
        Absent = Members -- mnesia:system_info(running_db_nodes),
        Seconds = fun calendar:datetime_to_gregorian_seconds/1,
        %% The key of a loss differs between releases.
        Losses = fun(Node) -> ets:lookup(mnesia_decision, Node) ++ ets:lookup(mnesia_decision, {node, Node}) end,
        Age = fun(Node) -> [Seconds(erlang:localtime()) - Seconds({Date, Time}) || {mnesia_down, _, Date, Time} <- Losses(Node)] end,
        [{Members, [{Node, Age(Node)} || Node <- Absent]}]
    catch
        _:_ -> []
    end,

%% Each time that `global`'s own lock is taken, it gets a new monitor.
Lock = [
    {erlang:phash2(Holders), Holder, Identify([Holder || node(Holder) =:= node()])}
 || ets:whereis(global_locks) =/= undefined, {_, _, [{Holder, _} | _] = Holders} <- ets:lookup(global_locks, global), is_pid(Holder)
],
{Crowds, Listening, Mnesia, Lock, Fits(process_count) andalso Fits(port_count)}
