%% Pings each of `Peers` over its existing connection, and returns those that stay silent for five seconds.
%%
%% It never opens a connection, and never waits for a full one. A ping that did not fit is repeated.
Ping = fun(Peer) ->
    Request = {'$gen_call', {self(), Peer}, {is_auth, node()}},
    erlang:send({net_kernel, Peer}, Request, [noconnect, nosuspend]) =:= ok
end,
Wait = fun
    Next([], _, _) ->
        [];
    Next(Silent, _, 0) ->
        Silent -- (Silent -- nodes(connected));
    Next(Silent, Unsent, Steps) ->
        Left = [Peer || Peer <- Unsent, not Ping(Peer)],
        receive
            {Replied, _} -> Next(lists:delete(Replied, Silent), Left, Steps);
            step -> erlang:send_after(100, self(), step), Next(Silent, Left, Steps - 1)
        end
end,
Connected = Peers -- (Peers -- nodes(connected)),
erlang:send_after(100, self(), step),
Wait(Connected, Connected, 50)
