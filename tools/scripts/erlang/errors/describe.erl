%% Describes a log event by what has failed, and where. It runs in the process that logs, and so copies nothing large.
%%
%% The result has only atoms, numbers, pids and the names of source files. No text of a message and no argument is read.
%% The interpreter lints a fun whenever it creates one, so the helpers are created only once.
(fun() ->
    IsStack = fun([{M, F, _, Place} | _]) when is_atom(M), is_atom(F), is_list(Place) -> true; (_) -> false end,
    %% The VM and many libraries report a crash with a format, whose last values are the reason and the stack.
    InValues = fun(Values) ->
        case lists:reverse(Values) of
            [{Why, [{_, _, _, _} | _] = Frames} | _] -> {format, Why, Frames};
            [[{_, _, _, _} | _] = Frames, Why | _] -> {format, Why, Frames};
            [{_, {_, _, [_ | _]}} = Why | _] -> {format, Why, []};
            _ -> {text, none, []}
        end
    end,

    %% An exit reason can wrap another, with its stack or with the call that it has ended.
    Callers = [gen, gen_server, gen_statem, gen_event, 'Elixir.GenServer'],
    Unwrap = fun
        Next({Inner, {Module, _, [Server | _]}}, Trace, none) when is_atom(Module) ->
            case lists:member(Module, Callers) of
                true -> Next(Inner, Trace, if is_tuple(Server), tuple_size(Server) =:= 2 -> tuple_to_list(Server); true -> [Server] end);
                false -> Next(Inner, Trace, none)
            end;
        Next({Inner, [{_, _, _, _} | _] = Deeper}, Trace, Target) ->
            Next(Inner, if Target =:= none; Trace =:= [] -> Deeper; true -> Trace end, Target);
        Next(Inner, Trace, Target) ->
            {Inner, Trace, Target}
    end,

    Wrappers = #{error => 0, badmatch => 0, case_clause => 0, try_clause => 0, shutdown => 0, bad_return_value => 0, nocatch => 0},
    Kind = fun
        Next(_, 0) -> [];
        Next(Atom, _) when is_atom(Atom) -> [Atom];
        Next(#{'__exception__' := _, '__struct__' := Module} = Error, Left) when is_atom(Module) ->
            [Module | case Error of
                #{reason := Detail} -> Next(Detail, Left - 1);
                #{term := {error, Detail}} -> Next(Detail, Left - 1);
                _ -> []
            end];
        Next({Tag, Detail}, Left) when is_map_key(Tag, Wrappers), not is_atom(Detail) orelse Tag =:= error orelse Tag =:= shutdown ->
            [Tag | Next(Detail, Left - 1)];
        Next(Record, Left) when element(1, Record) =:= error, Left < 4 -> [It || It <- lists:sublist(tuple_to_list(Record), 5), is_atom(It)];
        Next(Tuple, _) when is_atom(element(1, Tuple)) -> [element(1, Tuple)];
        Next(_, _) -> []
    end,

    WithoutArguments = ets:match_spec_compile([
        {{'$1', '$2', '$3', Place}, [{is_atom, '$1'}, {is_atom, '$2'}, Guard], [{{'$1', '$2', Arity, Kept}}]}
     || {Guard, Arity} <- [{{is_list, '$3'}, {length, '$3'}}, {{is_integer, '$3'}, '$3'}],
        {Place, Kept} <- [{[{file, '$4'}, {line, '$5'} | '_'], [{{file, '$4'}}, {{line, '$5'}}]}, {'_', []}]
    ]),
    MarkLogger = ets:match_spec_compile([{{logger_backend, '_', '_', '_'}, [], [logger]}, {'_', [], ['$_']}]),

    fun(#{msg := Message, meta := Meta}) ->
        {Source, Reason, Stack} =
            case {Message, Meta} of
                {{report, #{label := {supervisor, _}}}, _} -> {supervisor, none, []};
                {{report, #{label := {proc_lib, crash}, report := [Info | _]}}, _} ->
                    {_, {_, Why, Frames}} = lists:keyfind(error_info, 1, Info),
                    {proc_lib, Why, Frames};
                {_, #{crash_reason := {Why, Frames}}} -> {crash_reason, Why, Frames};
                {{report, #{label := {gen_statem, _}, reason := {_, Why, Frames}}}, _} -> {behaviour, Why, Frames};
                {{report, #{label := {_, terminate}, reason := Why}}, _} -> {behaviour, Why, []};
                {{report, #{label := {_, terminating}, report := #{reason := Why}}}, _} -> {behaviour, Why, []};
                {{report, #{stacktrace := Frames} = Report}, _} -> {report, maps:get(reason, Report, none), Frames};
                {{report, #{label := {error_logger, _}, args := Values}}, _} -> InValues(Values);
                {{Format, Values}, _} when Format =/= string, Format =/= report -> InValues(Values);
                _ -> {text, none, []}
            end,
        {Cause, Trace, Target} = Unwrap(Reason, case IsStack(Stack) of true -> Stack; false -> [] end, none),
        HasCrashed = Trace =/= [] orelse Reason =/= none,
        Shown =
            case Meta of
                _ when HasCrashed -> Trace;
                _ ->
                    Own = element(2, process_info(self(), current_stacktrace)),
                    Outer = lists:reverse(lists:takewhile(fun erlang:is_tuple/1, ets:match_spec_run(lists:reverse(Own), MarkLogger))),
                    %% The frame of a function that logs in its last step is gone.
                    case {Meta, Outer} of
                        {#{mfa := {M1, F1, A1}}, [{M1, F1, A1, _} | _]} -> Outer;
                        {#{mfa := {M1, F1, A1}, line := Line}, _} -> [{M1, F1, A1, [{file, []}, {line, Line}]} | Outer];
                        _ -> Outer
                    end
            end,
        Name = case process_info(self(), registered_name) of {_, Registered} -> Registered; _ -> [] end,
        Names = [It || Target =/= none, It <- Target, is_atom(It) orelse is_pid(It)],
        case Source of
            supervisor -> supervisor;
            _ -> {Source, HasCrashed, Kind(Cause, 4), Names, Name, ets:match_spec_run(lists:sublist(Shown, 32), WithoutArguments)}
        end
    end
end)()
