%% The definitions that the scan, the probe, `stacks.erl` and `crowds.erl` start with, after `sizes.erl`. Variable:
%% `MaxTranslated`, the size of the largest process whose dictionary may be copied.
%% `HasPlenty` is true if the node has the room for a copy of unknown size.
%%
%% Interpreted loops are slow, so library functions and match specifications do all the work for each process.
Each = fun(Value, List) -> lists:duplicate(length(List), Value) end,
With = fun(Function, List, Value) -> lists:zipwith(Function, List, lists:duplicate(length(List), Value)) end,
Column = fun(Position, Rows) -> lists:zipwith(fun erlang:element/2, lists:duplicate(length(Rows), Position), Rows) end,
Select = fun(List, Spec) -> ets:match_spec_run(List, ets:match_spec_compile(Spec)) end,
Largest = fun(Count, Position, Rows) -> lists:sublist(lists:reverse(lists:keysort(Position, Rows)), Count) end,
Ask = fun erlang:process_info/2,

%% Selects the frames of a stack that belong neither to OTP nor to Elixir.
Libraries = lists:append([
    Modules
 || Application <- [kernel, stdlib, ssl, public_key, crypto, inets, mnesia, elixir, logger],
    {ok, Modules} <- [application:get_key(Application, modules)]
]) ++ [crypto, ssl | erlang:pre_loaded()],
IsOwn = {'not', {is_map_key, '$1', {const, maps:from_list(lists:zip(Libraries, Libraries))}}},
OwnFrames = ets:match_spec_compile([{{'$1', '$2', '$3', '$4'}, [IsOwn, {is_integer, '$3'}], ['$_']}]),

%% Since OTP 26.2, one key of a dictionary can be read without copying the others.
Keyed = fun(Key, Otherwise) ->
    try process_info(self(), {dictionary, Key}) of _ -> {dictionary, Key} catch _:_ -> Otherwise end
end,
CallItems = [initial_call, Keyed('$initial_call', initial_call)],
%% The patterns for the replies to `CallItems`, with their guards. Both bind '$2' to the initial call.
CallPatterns = [
    {['_', {'_', '$2'}],
        [{is_atom, {element, 1, '$2'}}, {is_atom, {element, 2, '$2'}}, {is_integer, {element, 3, '$2'}}]},
    {[{'_', '$2'}, '_'], []}
],

%% Takes tuples that start with an initial call, a pid, its memory and its current function, and replaces the calls that
%% say nothing about the process. The order changes.
Halves = fun(Guard) -> [ets:match_spec_compile([{'$1', [Test], ['$1']}]) || Test <- [Guard, {'not', Guard}]] end,
Starter = {element, 1, {element, 1, '$1'}},
[Untranslated, Translated] = Halves({'andalso', {'=:=', Starter, proc_lib}, {'=<', {element, 3, '$1'}, MaxTranslated}}),
[Generic, Specific] = Halves({is_map_key, Starter, {const, #{erlang => 0, erl_eval => 0, proc_lib => 0}}}),
AnyStack = ets:match_spec_compile([{{'_', '$1'}, [], ['$1']}, {'_', [], [[]]}]),
AnyCall = ets:match_spec_compile([{'$1', [], [{{{element, 1, '$1'}, {element, 2, '$1'}, {element, 3, '$1'}}}]},
    {'_', [], [{{erlang, apply, 2}}]}]),
Replace = fun(Rows, Calls) ->
    lists:zipwith3(fun erlang:setelement/3, Each(1, Rows), Rows, ets:match_spec_run(Calls, AnyCall))
end,
Classify = fun(Rows) ->
    %% Before OTP 26.2, this copies dictionaries, one at a time. A process with a long queue can have any size.
    Started = ets:match_spec_run(Rows, Untranslated),
    Doubtful = if HasPlenty -> []; true -> Started end,
    Queues = lists:zip(Doubtful, With(Ask, Column(2, Doubtful), message_queue_len)),
    Unmeasured = Select(Queues, [{{'$1', {'_', '$2'}}, [{'>', '$2', MaxWalked}], ['$1']}]),
    Hidden = Started -- Unmeasured,
    Known =
        Replace(Hidden, lists:map(fun proc_lib:translate_initial_call/1, Column(2, Hidden))) ++
            Unmeasured ++ ets:match_spec_run(Rows, Translated),
    Unknown = ets:match_spec_run(Known, Generic),
    Stacks = ets:match_spec_run(With(Ask, Column(2, Unknown), current_stacktrace), AnyStack),
    Current = lists:zipwith(fun lists:duplicate/2, Each(1, Unknown), Column(4, Unknown)),
    Frames = lists:zipwith(fun erlang:'++'/2, Current, With(fun ets:match_spec_run/2, Stacks, OwnFrames)),
    Replace(Unknown, lists:map(fun lists:last/1, Frames)) ++ ets:match_spec_run(Known, Specific)
end,

%% Returns `{Kind, Pid, Memory, Current, Name}` for each process that is alive.
Identify = fun(Pids) ->
    Infos = AskSizes(Pids, CallItems ++ [memory, current_function, registered_name]),
    Classify(Select(lists:zip(Pids, Infos), [
        {{'$1', Call ++ [{'_', '$3'}, {'_', '$4'}, {'_', '$5'}]}, Guards, [{{'$2', '$1', '$3', '$4', '$5'}}]}
     || {Call, Guards} <- CallPatterns
    ]))
end,

%% Returns the name of a process, or else of the nearest of its parents that has one.
NameOf = fun
    Up(Pid, Steps) when is_pid(Pid), node(Pid) =:= node(), Steps > 0 ->
        case catch Ask(Pid, [registered_name, parent]) of
            [{_, []}, {_, Parent}] -> Up(Parent, Steps - 1);
            [{_, Name}, _] -> Name;
            _ -> []
        end;
    Up(_, _) ->
        []
end,

%% The functions in which a process has sent a request to another's mailbox, and waits for the reply.
Calls = [
    {gen, '_', '_'}, {gen_statem, call_dirty, '_'}, {io, execute_request, '_'}, {io, wait_io_mon_reply, '_'},
    {file, file_request, '_'}, {code_server, call, '_'}
],
Checkout = {'Elixir.DBConnection.Holder', checkout_call, '_'},
