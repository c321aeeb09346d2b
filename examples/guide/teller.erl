%% The code of the guide for Erlang callers. example/0 calls the bank in apps/bank.
-module(teller).
-export([start_link/0, call/3, example/0]).

%% Call this once, for example from your supervisor.
start_link() ->
    pg:start_link(beamline_services).

call(Service, Function, Arguments) ->
    erpc:call(node(replica(Service, 50)), Service, Function, Arguments, 5000).

%% A new scope is empty until it has heard from its peers, so this waits for up to 5 s.
replica(Service, Attempts) ->
    case pg:get_members(beamline_services, Service) of
        [] when Attempts > 0 -> timer:sleep(100), replica(Service, Attempts - 1);
        [] -> error({no_replica, Service});
        Replicas -> lists:nth(rand:uniform(length(Replicas)), Replicas)
    end.

example() ->
    {ok, 121} = call('Elixir.Bank.Interest', forecast, [#{cents => 100, percent => 10, years => 2}]),
    0 = call(account, call, [<<"ada">>, balance]),
    {ok, 500} = call(account, call, [<<"ada">>, {deposit, #{cents => 500}}]),
    {error, too_little} = call(account, call, [<<"ada">>, {withdraw, #{cents => 900}}]),
    Keyed = {beamline_stored_v1, {keyed, <<"rent">>, {deposit, #{cents => 100}}}},
    {reply, {ok, 600}} = call(account, call, [<<"ada">>, Keyed]),
    {reply, {ok, 600}} = call(account, call, [<<"ada">>, Keyed]),
    ok.
