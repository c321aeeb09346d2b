%% Parses and lints assembled scripts, and lists their calls. `mod.rs` runs it.
%%
%% Arguments: a folder with the assembled scripts, and then the files that they are made from. A script's first line is
%% `%% Inputs: ...`. Each line of the output has fields that are separated by tabs:
%%
%%     problem  SCRIPT  FILE  LINE  TEXT
%%     call     SCRIPT  FILE  LINE  MODULE:FUNCTION/ARITY [ARGUMENT]
-mode(compile).

%% The functions whose cost depends on an argument, and its position.
-define(KEYED, #{
    {erlang, process_info, 2} => 2,
    {erlang, port_info, 2} => 2,
    {erlang, process_flag, 2} => 1,
    {erlang, statistics, 1} => 1,
    {erlang, system_flag, 2} => 1,
    {erlang, system_info, 1} => 1,
    {erlang, trace_info, 2} => 2,
    {erlang, trace_pattern, 3} => 3,
    {ets, info, 2} => 2,
    {mnesia, system_info, 1} => 1
}).

main([Folder | Paths]) ->
    Files = [{Path, read(Path)} || Path <- Paths],
    [check(filename:basename(Path, ".erl"), read(Path), Files) || Path <- filelib:wildcard(Folder ++ "/*.erl")],
    [check_module(Path) || {Path, Text} <- Files, binary:match(Text, <<"\n-module(">>) =/= nomatch],
    ok.

read(Path) ->
    {ok, Text} = file:read_file(Path),
    Text.

report(Kind, Script, {File, Line}, Text) ->
    io:format("~s\t~s\t~s\t~w\t~ts~n", [Kind, Script, File, Line, Text]).

%% A module is compiled, so it may wait in a `receive` with a timeout.
check_module(Path) ->
    {ok, Forms} = epp:parse_file(Path, []),
    [report(problem, module, {Path, Line}, Text) || {Line, _, Text} <- lint(Forms)].

check(Script, Text, Files) ->
    Place = places(Text, Files),
    case parse(Text) of
        {ok, Body} ->
            [<<"%% Inputs:", Names/binary>> | _] = binary:split(Text, <<"\n">>),
            Inputs = [{var, 1, binary_to_atom(Name)} || Name <- string:lexemes(Names, " ")],
            Forms = [
                {attribute, 1, module, script},
                {attribute, 1, export, [{run, length(Inputs)}]},
                {function, 1, run, length(Inputs), [{clause, 1, Inputs, [], Body}]}
            ],
            Nodes = subtrees(Body),
            %% A fun may name its parameter after the input that it gets.
            Shadows = [{shadowed_var, Name, 'fun'} || {var, _, Name} <- Inputs],
            Problems = [
                {Line, Message}
             || {Line, Why, Message} <- lint(Forms), not is_harmless(Why, Place(Line)), not lists:member(Why, Shadows)
            ],
            All = Problems ++ timeouts(Nodes) ++ rebindings_in_body(Body, names(Inputs)),
            [report(problem, Script, Place(Line), Message) || {Line, Message} <- All],
            [report(call, Script, Place(Line), Call) || {Line, Call} <- calls(Nodes, Place)];
        {error, {Line, Module, Why}} ->
            report(problem, Script, Place(Line), Module:format_error(Why))
    end.

parse(Text) ->
    case erl_scan:string(unicode:characters_to_list(Text)) of
        {ok, Tokens, _} -> erl_parse:parse_exprs(Tokens);
        {error, Error, _} -> {error, Error}
    end.

%% Returns a fun that turns a line of an assembled script into a file and its line.
places(Text, Files) ->
    Lines = fun(Part) -> length(binary:matches(Part, <<"\n">>)) end,
    Ranges = [
        {Path, Lines(binary:part(Text, 0, Start)), Lines(Part)}
     || {Path, Part} <- Files, {Start, _} <- binary:matches(Text, Part)
    ],
    fun(Line) ->
        Found = [{Path, Line - Before} || {Path, Before, Count} <- Ranges, Line > Before, Line =< Before + Count],
        hd(Found ++ [{"src/erlang.rs", 0}])
    end.

lint(Forms) ->
    Found =
        case erl_lint:module(Forms) of
            {ok, Warnings} -> Warnings;
            {error, Errors, Warnings} -> Errors ++ Warnings
        end,
    [
        {erl_anno:line(erl_anno:new(Location)), Why, Module:format_error(Why)}
     || {_, Problems} <- Found, {Location, Module, Why} <- Problems
    ].

%% A script need not use all shared definitions. The newest releases deprecate `catch`, which the scripts may use.
is_harmless({unused_var, _}, {File, _}) ->
    lists:member(filename:basename(File), ["processes.erl", "room.erl", "depth.erl"]);
is_harmless(deprecated_catch, _) ->
    true;
is_harmless(_, _) ->
    false.

%% An interpreted `receive` crashes the whole VM if its timeout ends while the process is preempted in the middle of a
%% match. A timer's message is safe, and so is a timeout of 0.
timeouts(Nodes) ->
    [
        {Line, "a receive with a timeout can crash the VM; start a timer instead"}
     || {'receive', Line, _, Timeout, _} <- Nodes, not is_zero(Timeout)
    ].

is_zero({integer, _, 0}) -> true;
is_zero(_) -> false.

%% Scripts are assembled from several files, so a variable of one can have a name that another has bound. Its
%% assignment is then a comparison, which fails at run time.
rebindings_in_body([], _) ->
    [];
rebindings_in_body([{match, _, Pattern, Value} | Rest], Bound) ->
    Own = [
        {Line, io_lib:format("~s is already bound, so this compares it", [Name])}
     || {var, Line, Name} <- [Pattern], lists:member(Name, Bound)
    ],
    Own ++ rebindings(Value, Bound) ++ rebindings_in_body(Rest, names(Pattern) ++ Bound);
rebindings_in_body([Other | Rest], Bound) ->
    rebindings(Other, Bound) ++ rebindings_in_body(Rest, Bound).

rebindings({clause, _, Patterns, _, Body}, Bound) -> rebindings_in_body(Body, names(Patterns) ++ Bound);
rebindings({block, _, Body}, Bound) -> rebindings_in_body(Body, Bound);
rebindings({'try', _, Body, Clauses, Handlers, After}, Bound) ->
    rebindings_in_body(Body, Bound) ++ rebindings(Clauses ++ Handlers, Bound) ++ rebindings_in_body(After, Bound);
rebindings(Node, Bound) when is_tuple(Node) -> rebindings(tuple_to_list(Node), Bound);
rebindings(Nodes, Bound) when is_list(Nodes) -> lists:flatmap(fun(Node) -> rebindings(Node, Bound) end, Nodes);
rebindings(_, _) -> [].

names(Pattern) -> [Name || {var, _, Name} <- subtrees(Pattern), Name =/= '_'].

subtrees(Node) when is_tuple(Node) -> [Node | subtrees(tuple_to_list(Node))];
subtrees(Nodes) when is_list(Nodes) -> lists:flatmap(fun subtrees/1, Nodes);
subtrees(_) -> [].

%% Returns `{Line, Text}` for each function that is called or referred to, and for each value of a keyed argument.
calls(Nodes, Place) ->
    Scope = {bindings(Nodes), Place},
    Aliases = maps:from_list([{Name, Function} || {match, _, {var, _, Name}, Fun} <- Nodes, Function <- named(Fun)]),
    Uses = lists:flatmap(fun(Node) -> uses(Node, Aliases) end, Nodes),
    Keyed = [
        {Line, [name(Function), " ", Value]}
     || {Line, Function, Arguments} <- Uses,
        is_map_key(Function, ?KEYED),
        Value <- values(lists:nth(map_get(Function, ?KEYED), Arguments), Scope, [])
    ],
    %% A keyed function that is passed on in any other way could get any argument.
    Mentions = [{element(2, Node), Function} || Node <- Nodes, Function <- referred(Node, Aliases)],
    Definitions = [{Line, Function} || {match, _, {var, Line, Name}, _} <- Nodes, #{Name := Function} <- [Aliases]],
    Understood = [{Line, Function} || {Line, Function, _} <- Uses] ++ Definitions ++ Definitions,
    Unclear = Mentions -- Understood,
    Hidden = [{Line, [name(Function), " ?"]} || {Line, Function} <- Unclear, is_map_key(Function, ?KEYED)],
    Direct = [{Line, Function} || {Line, Function, _} <- Uses],
    Plain = [{Line, name(Function)} || {Line, Function} <- Direct ++ Mentions, is_listed_by_name(Function)],
    Keyed ++ Hidden ++ Plain.

name({Module, Function, Arity}) -> io_lib:format("~s:~s/~w", [Module, Function, Arity]).

%% Operators and guard functions need no entry.
is_listed_by_name({erlang, Name, Arity} = Function) ->
    not (is_map_key(Function, ?KEYED) orelse erl_internal:guard_bif(Name, Arity) orelse
        erl_internal:arith_op(Name, Arity) orelse erl_internal:list_op(Name, Arity));
is_listed_by_name(Function) ->
    not is_map_key(Function, ?KEYED).

%% A module or function that is only known at run time is written as `_`.
atom({atom, _, Atom}) -> Atom;
atom(_) -> '_'.

named({'fun', _, {function, Module, Name, {integer, _, Arity}}}) -> [{atom(Module), atom(Name), Arity}];
named({'fun', _, {function, Name, Arity}}) -> [{erlang, Name, Arity}];
named(_) -> [].

referred({var, _, Name}, Aliases) -> [map_get(Name, Aliases) || is_map_key(Name, Aliases)];
referred(Node, _) -> named(Node).

%% Returns `{Line, Function, Arguments}`. Besides plain calls, it knows the ways in which the scripts apply a
%% function to many values, and the functions that take a module and a name.
uses({call, Line, {remote, _, {atom, _, lists}, {atom, _, zipwith}}, [Fun, First, Second]}, Aliases) ->
    [{Line, {lists, zipwith, 3}, []} | applied(Fun, [First, Second], Aliases)];
uses({call, _, {var, _, Name}, [Fun, First, Second]}, Aliases) when Name =:= 'With'; Name =:= 'Query' ->
    applied(Fun, [First, Second], Aliases);
uses({call, Line, {var, _, 'AskSizes'}, [Pids, Items]}, _) ->
    [{Line, {erlang, process_info, 2}, [Pids, {guarded, Items}]}];
uses({call, Line, {remote, _, Module, Name}, Arguments}, _) ->
    Function = {atom(Module), atom(Name), length(Arguments)},
    [{Line, Function, Arguments} | indirect(Line, Function, Arguments)];
uses({call, Line, {atom, _, _} = Name, Arguments}, Aliases) ->
    uses({call, Line, {remote, Line, {atom, Line, erlang}, Name}, Arguments}, Aliases);
uses({call, _, Fun, Arguments}, Aliases) ->
    applied(Fun, Arguments, Aliases);
uses(_, _) ->
    [].

applied(Fun, Arguments, Aliases) ->
    [{element(2, Fun), Function, Arguments} || Function <- referred(Fun, Aliases)].

indirect(Line, {erlang, Starter, _}, [Module, Name, List | _]) when
    Starter =:= apply; Starter =:= spawn; Starter =:= spawn_link; Starter =:= spawn_monitor; Starter =:= spawn_opt
->
    Arguments = elements(List),
    [{Line, {atom(Module), atom(Name), length(Arguments)}, Arguments}];
indirect(_, _, _) ->
    [].

elements({cons, _, Head, Tail}) -> [Head | elements(Tail)];
elements(_) -> [].

%% Returns `{Name, Line, Expression}` for each way in which a variable gets a value: a match, a generator, or a call of
%% the fun whose parameter it is.
bindings(Nodes) ->
    Funs = [{Name, Clauses} || {match, _, {var, _, Name}, Fun} <- Nodes, Clauses <- [clauses(Fun)]],
    Passed = [
        {Parameter, Line, Argument}
     || {call, _, {var, _, Name}, Arguments} <- Nodes,
        {clause, _, Parameters, _, _} <- lists:append(proplists:get_all_values(Name, Funs)),
        length(Parameters) =:= length(Arguments),
        {{var, Line, Parameter}, Argument} <- lists:zip(Parameters, Arguments)
    ],
    [{Name, Line, Value} || {Kind, _, {var, Line, Name}, Value} <- Nodes, Kind =:= match orelse Kind =:= generate] ++
        Passed.

clauses({'fun', _, {clauses, Clauses}}) -> Clauses;
clauses({named_fun, _, _, Clauses}) -> Clauses;
clauses(_) -> [].

%% Returns the atoms that an expression can be or contain. Anything that this cannot follow is `?`.
values({atom, _, Atom}, _, _) ->
    [atom_to_list(Atom)];
values({tuple, _, [{atom, _, Tag}, _]}, _, _) ->
    [["{", atom_to_list(Tag), ",_}"]];
values({guarded, Items}, Scope, Seen) ->
    Guarded = ["memory", "total_heap_size", "garbage_collection_info"],
    [Value || Value <- values(Items, Scope, Seen), not lists:member(Value, Guarded)];
values({nil, _}, _, _) ->
    [];
values({cons, _, Head, Tail}, Scope, Seen) ->
    values(Head, Scope, Seen) ++ values(Tail, Scope, Seen);
values({op, _, '++', Left, Right}, Scope, Seen) ->
    values(Left, Scope, Seen) ++ values(Right, Scope, Seen);
values({op, _, '--', Left, _}, Scope, Seen) ->
    values(Left, Scope, Seen);
values({call, _, {remote, _, {atom, _, lists}, {atom, _, duplicate}}, [_, Value]}, Scope, Seen) ->
    values(Value, Scope, Seen);
values({call, _, {var, _, _} = Fun, _}, Scope, Seen) ->
    values(Fun, Scope, Seen);
values({'fun', _, {clauses, Clauses}}, Scope, Seen) ->
    results(Clauses, Scope, Seen);
values({'if', _, Clauses}, Scope, Seen) ->
    results(Clauses, Scope, Seen);
values({'case', _, _, Clauses}, Scope, Seen) ->
    results(Clauses, Scope, Seen);
values({'try', _, _, [_ | _] = Clauses, Handlers, _}, Scope, Seen) ->
    results(Clauses ++ Handlers, Scope, Seen);
values({var, Line, Name}, {Bindings, Place} = Scope, Seen) ->
    %% Names are only unique within a file, and a name from another file is a shared definition.
    File = element(1, Place(Line)),
    All = [{element(1, Place(At)), Value} || {Bound, At, Value} <- Bindings, Bound =:= Name],
    Own = [Value || {In, Value} <- All, In =:= File],
    Sources = if Own =:= [] -> [Value || {_, Value} <- All]; true -> Own end,
    case lists:member({File, Name}, Seen) of
        true -> [];
        false when Sources =:= [] -> ["?"];
        false -> lists:append([values(Source, Scope, [{File, Name} | Seen]) || Source <- Sources])
    end;
values(_, _, _) ->
    ["?"].

results(Clauses, Scope, Seen) ->
    lists:append([values(lists:last(Body), Scope, Seen) || {clause, _, _, _, Body} <- Clauses]).
