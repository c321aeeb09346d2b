%% Lists the rings that would admit one of `Names`, and the Horde supervisors that count every visible node in a quorum.
%% survey.rs describes the reply. It follows `sizes.erl`.
%%
%% It reads the options that each one was started with, and never sends a message to a ring, a cache or Horde's server.
%% Only names and matching patterns leave the node. Errors do not, because they can quote a supervisor's state.
fun(Tool, Names, Timeout) ->
    MaxRegistered = 50000,
    MaxItems = 100,
    MaxSupervisorBytes = 1024 * 1024,
    MaxHeapWords = 8 * 1024 * 1024,

    Unchecked = fun(Library, Name, Reason) -> [{unchecked, #{library => Library, name => Name, reason => Reason}}] end,

    %% Checks the first `MaxItems` of a library's `{Name, Data}` pairs.
    Each = fun(Library, Items, Check) ->
        Results = [
            try Check(Name, Data) catch
                throw:Reason when is_atom(Reason) -> Unchecked(Library, Name, Reason);
                exit:{timeout, _} -> Unchecked(Library, Name, busy);
                _:_ -> Unchecked(Library, Name, unrecognised)
            end
         || {Name, Data} <- lists:sublist(Items, MaxItems)
        ],
        lists:append(Results) ++ if length(Items) > MaxItems -> Unchecked(Library, nil, too_many); true -> [] end
    end,

    Matches = fun(Name, Regex) ->
        case re:run(Name, Regex, [{capture, none}, {match_limit, 100000}, report_errors]) of
            match -> true;
            nomatch -> false;
            {error, {compile, _}} -> false
        end
    end,

    %% Both libraries accept a regex, or a string that is either the whole name or a regex.
    Matching = fun(Name, Patterns) ->
        Match = fun
            (#{source := Source, re_pattern := Regex}) -> [Source || Matches(Name, Regex)];
            (Text) when is_binary(Text) -> [Text || Text =:= Name orelse Matches(Name, Text)];
            (_) -> throw(unrecognised)
        end,
        lists:flatmap(Match, Patterns)
    end,

    %% In both libraries, a list of included names overrides the excluded ones.
    Ring = fun(Details, Includes, Excludes) ->
        {Filter, Admitted} =
            case {Includes, Excludes} of
                {[_ | _], _} ->
                    {includes, [
                        {Name, string:slice(Source, 0, 100)}
                     || Name <- Names, [Source | _] <- [Matching(Name, Includes)]
                    ]};
                {[], undefined} ->
                    {default, [{Name, <<>>} || Name <- Names, not Matches(Name, <<"^rem(sh|-)">>)]};
                {[], _} ->
                    {excludes, [{Name, <<>>} || Name <- Names, Matching(Name, Excludes) =:= []]}
            end,
        [{ring, Details#{filter => Filter, admitted => Admitted}}]
    end,

    %% Another kind of process could crash on a supervisor's request, and a large state costs the node a copy.
    Supervisor = fun(Pid) ->
        [[{_, Bytes}, {_, Queued}]] = AskSizes([Pid], [memory, message_queue_len]),
        Queued =< MaxWalked orelse throw(busy),
        Bytes =< MaxSupervisorBytes orelse throw(too_large),
        {supervisor, Module, _} = proc_lib:translate_initial_call(Pid),
        Module
    end,

    %% Returns the middle of each registered name with this prefix and suffix. One regex does the scan, because an
    %% interpreted loop would be far slower.
    Registered = fun(Prefix, Suffix) ->
        Atoms = registered(),
        length(Atoms) =< MaxRegistered orelse throw(too_many),
        Lines = lists:join($\n, lists:map(fun erlang:atom_to_binary/1, Atoms)),
        Regex = ["^\\Q", Prefix, "\\E(.+)\\Q", Suffix, "\\E$"],
        case re:run(iolist_to_binary(Lines), Regex, [global, multiline, {capture, all_but_first, binary}]) of
            {match, Found} -> [{binary_to_existing_atom(Name), Name} || [Name] <- lists:sublist(Found, MaxItems + 1)];
            nomatch -> []
        end
    end,

    Libring = fun() ->
        true = erlang:module_loaded('Elixir.HashRing.Worker'),
        %% Before 1.8, a ring starts with every connected node, whatever its node type.
        StartsWithConnected =
            case application:get_key(libring, vsn) of
                {ok, Version} -> Matches(Version, <<"^(0|1\\.[0-7])\\.">>);
                undefined -> true
            end,
        Each(libring, Registered("libring_", ""), fun(Name, Text) ->
            Server = binary_to_existing_atom(<<"libring_", Text/binary>>),
            %% Older versions have no table, and other defaults.
            Pid = ets:info(Server, owner),
            {parent, Parent} = process_info(Pid, parent),
            Supervisor(Parent),
            %% A DynamicSupervisor has no request that returns a child's arguments.
            [{'Elixir.HashRing.Worker', start_link, [Options]}] =
                case sys:get_state(Parent, 1000) of
                    #{children := #{Pid := Child}} ->
                        [element(1, Child)];
                    State ->
                        {_, Children} = element(4, State),
                        [element(4, Child) || Child <- maps:values(Children), element(2, Child) =:= Pid]
                end,
            Type = proplists:get_value(node_type, Options, all),
            case proplists:get_value(monitor_nodes, Options, false) of
                Off when Off =:= false; Off =:= nil -> [];
                _ ->
                    Ring(
                        #{
                            library => libring, name => Name, node_type => Type,
                            starts_with_connected => StartsWithConnected
                        },
                        proplists:get_value(node_whitelist, Options, []),
                        proplists:get_value(node_blacklist, Options)
                    )
            end
        end)
    end,

    %% The table has a `cache` record for each cache. The position of its `router` record depends on the version.
    Cachex = fun() ->
        Size = ets:info(cachex_overseer_table, size),
        true = is_integer(Size),
        Size =< MaxRegistered orelse throw(too_many),
        Select = fun(Spec, Limit) ->
            case ets:select(cachex_overseer_table, Spec, Limit) of
                {Found, _} -> Found;
                '$end_of_table' -> []
            end
        end,
        Routers = [{element, Position, '$2'} || Position <- lists:seq(2, 20)],
        IsRing = [
            {{'$1', '$2'}, [{'=:=', {element, 3, Router}, 'Elixir.Cachex.Router.Ring'}],
                [{{'$1', {element, 2, Router}}}]}
         || Router <- Routers
        ],
        HasRouter = [
            {{'_', '$2'}, [{'=:=', {element, 1, Router}, router}, {is_atom, {element, 3, Router}}], [[]]}
         || Router <- Routers
        ],
        %% Cachex 3 has no routers. In a later one, a cache without that record has a form that we do not know.
        Unknown =
            case erlang:module_loaded('Elixir.Cachex.Router.Ring') of
                true -> lists:append(Select(HasRouter ++ [{{'$1', '_'}, [], [[{{'$1', unknown}}]]}], MaxRegistered));
                false -> []
            end,
        Caches = Select(IsRing, MaxItems + 1) ++ Unknown,
        Each(cachex, Caches, fun(Name, Options) when is_list(Options) ->
            %% Cachex replaces an invalid option with its default.
            Option = fun(Key, IsValid, Default) ->
                Value = proplists:get_value(Key, Options),
                case IsValid(Value) of true -> Value; false -> Default end
            end,
            Type = Option(monitor_type, fun(Value) -> Value =:= visible orelse Value =:= hidden end, all),
            HasNodes = lists:keymember(nodes, 1, Options),
            case proplists:get_value(monitor, Options) of
                true ->
                    Ring(
                        #{library => cachex, name => Name, node_type => Type, starts_with_connected => not HasNodes},
                        Option(monitor_includes, fun erlang:is_list/1, []),
                        Option(monitor_excludes, fun erlang:is_list/1, undefined)
                    );
                _ -> []
            end
        end)
    end,

    HordeModules = case application:get_key(horde, modules) of {ok, Modules} -> Modules; undefined -> [] end,
    HordeHasChanged = HordeModules =/= [] andalso not lists:member('Elixir.Horde.DynamicSupervisorImpl', HordeModules),

    Horde = fun() ->
        false = HordeHasChanged,
        Each(horde, Registered("", ".ProcessesSupervisor"), fun(Name, Text) ->
            Pid = whereis(binary_to_existing_atom(<<Text/binary, ".Supervisor">>)),
            'Elixir.Horde.DynamicSupervisor' = Supervisor(Pid),
            {ok, #{start := {_, _, [Options]}}} =
                gen_server:call(Pid, {get_childspec, 'Elixir.Horde.DynamicSupervisorImpl'}, 1000),
            {members, Members} = lists:keyfind(members, 1, Options),
            case proplists:get_value(distribution_strategy, Options) of
                _ when Members =/= auto -> [];
                'Elixir.Horde.UniformDistribution' -> [];
                'Elixir.Horde.UniformRandomDistribution' -> [];
                'Elixir.Horde.UniformQuorumDistribution' -> [{quorum, Name}];
                _ -> throw(custom_strategy)
            end
        end)
    end,

    Survey = fun() ->
        %% A library that has renamed what we look for is still noticed by its public names, and counts as unrecognised.
        IsLoaded = fun(Candidates) -> lists:any(fun erlang:module_loaded/1, Candidates) end,
        HasCaches = ets:whereis(cachex_overseer_table) =/= undefined,
        Libraries = [
            {libring, IsLoaded(['Elixir.HashRing.Worker', 'Elixir.HashRing.Managed']), Libring},
            {cachex, HasCaches orelse IsLoaded(['Elixir.Cachex.Router.Ring']), Cachex},
            {horde, HordeHasChanged orelse IsLoaded(['Elixir.Horde.DynamicSupervisorImpl']), Horde}
        ],
        Results = [
            Result
         || {Library, true, Run} <- Libraries, Result <- Each(Library, [{nil, nil}], fun(_, _) -> Run() end)
        ],
        #{
            rings => proplists:get_all_values(ring, Results),
            quorums => proplists:get_all_values(quorum, Results),
            unchecked => proplists:get_all_values(unchecked, Results)
        }
    end,

    monitor_node(Tool, true),
    Limit = #{size => MaxHeapWords, kill => true, error_logger => false},
    {Worker, Monitor} = spawn_opt(fun() -> exit({done, catch Survey()}) end, [monitor, {max_heap_size, Limit}]),
    Timer = erlang:start_timer(Timeout, self(), nil),
    Reply =
        receive
            {'DOWN', Monitor, _, _, {done, #{} = Found}} -> Found;
            {'DOWN', Monitor, _, _, _} -> nil;
            {nodedown, Tool} -> nil;
            {timeout, Timer, _} -> nil
        end,
    exit(Worker, kill),
    Reply
end
