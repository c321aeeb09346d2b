%% Formats a term with the node's own `inspect`, so every redaction that the application has set up applies. It must
%% never fall back to the raw term. The reveal script, `beamline logs` and `beamline trace` share this file.
%%
%% `inspect` alone has no bound: before Elixir 1.19, its limit applies to each nested collection separately. The text
%% therefore ends after `Budget` subterms. `Options` are those of `inspect`, and must include `limit`.
fun(Value, Budget, Options) ->
    %% `inspect` escapes this byte in strings and atoms.
    EndMark = <<0>>,

    Entries = fun
        Take(none, _) -> [];
        Take(_, 0) -> [];
        Take({Key, Field, Iterator}, Count) -> [{Key, Field} | Take(maps:next(Iterator), Count - 1)]
    end,

    %% `inspect` turns a whole tuple or map into a list before it applies the limit.
    Shorten = fun
        (Tuple, Limit) when tuple_size(Tuple) > 1000 + Limit ->
            list_to_tuple([element(Index, Tuple) || Index <- lists:seq(1, Limit + 1)]);
        (Map, Limit) when map_size(Map) > 1000 + Limit, not is_map_key('__struct__', Map) ->
            maps:from_list(Entries(maps:next(maps:iterator(Map)), Limit + 1));
        (Other, _) ->
            Other
    end,

    Visit = fun
        %% Printing a huge integer takes quadratic time.
        (Integer, _, _) when is_integer(Integer), abs(Integer) > 1.0e300 ->
            <<"...">>;
        (Term, #{limit := Limit} = Opts, Default) ->
            try Default(Shorten(Term, Limit), Opts) of
                %% Since Elixir 1.19, the options carry the remaining limit. Without them, one long list cannot
                %% hide everything after it.
                {Doc, #{'__struct__' := 'Elixir.Inspect.Opts'}} -> Doc;
                Doc -> Doc
            catch
                %% Elixir would print all fields of the struct in its error message.
                _:_ when is_atom(map_get('__struct__', Term)) ->
                    <<"#", ('Elixir.Kernel':inspect(map_get('__struct__', Term)))/binary, "<inspect failed>">>
            end
    end,

    Step = fun(Term, Opts, Default, Spent) ->
        case atomics:add_get(Spent, 1, 1) > Budget of
            true ->
                EndMark;
            false when byte_size(Term) > 4096 ->
                Size = <<" (", (integer_to_binary(byte_size(Term)))/binary, " bytes)">>,
                'Elixir.Inspect.Algebra':concat(Visit(Term, Opts, Default), Size);
            false ->
                Visit(Term, Opts, Default)
        end
    end,

    try
        Default = proplists:get_value(inspect_fun, Options, 'Elixir.Inspect.Opts':default_inspect_fun()),
        Spent = atomics:new(1, []),
        Bounds = #{
            inspect_fun => fun(Subterm, Opts) -> Step(Subterm, Opts, Default, Spent) end,
            limit => min(proplists:get_value(limit, Options), Budget),
            syntax_colors => []
        },
        Merged = maps:merge(maps:from_list(lists:reverse(Options)), Bounds),
        case binary:split('Elixir.Kernel':inspect(Value, maps:to_list(Merged)), EndMark) of
            [Whole] -> Whole;
            [Start, _] -> <<Start/binary, "...">>
        end
    catch
        _:_ -> <<"(inspect failed)">>
    end
end
