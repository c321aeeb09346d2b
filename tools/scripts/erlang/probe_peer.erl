%% Asks `Peer` whether it has run out of descriptors, like `net_kernel:beamline_probe/1` on a Rust node. Returns
%% `emfile`, `ok`, `timeout` or `noconnection`.
%%
%% A ping comes first, which never opens a connection and never waits for a full one.
Timer = erlang:start_timer(5000, self(), nil),
Ping =
    case erlang:send({net_kernel, Peer}, {'$gen_call', {self(), ping}, {is_auth, node()}}, [noconnect, nosuspend]) of
        ok -> receive {ping, _} -> ok; {timeout, Timer, _} -> timeout end;
        nosuspend -> timeout;
        noconnect -> noconnection
    end,

%% While a connection waits that a BEAM node has no descriptor for, the node retries at the highest priority. With one
%% scheduler, no process of a lower priority runs.
Call = fun(Module, Function, Argument) ->
    Options = [monitor, {reply, error_only}, {priority, max}],
    Request = spawn_request(Peer, erpc, execute_call, [make_ref(), Module, Function, [Argument]], Options),
    receive
        {'DOWN', Request, _, _, {_, return, Reply}} -> Reply;
        {'DOWN', Request, _, _, Reason} when Reason =/= noconnection -> raised;
        {_, Request, _, _, _} -> unknown;
        {spawn_reply, Request, _, _} -> unknown;
        {timeout, Timer, _} -> unknown
    end
end,
case Ping =:= ok andalso Call(erlang, system_info, beamline_resources) of
    false -> Ping;
    {emfile, _} -> emfile;
    %% A BEAM node lacks that item.
    raised -> case Call(prim_file, read_file, <<"/dev/null">>) of {error, emfile} -> emfile; _ -> ok end;
    _ -> ok
end
