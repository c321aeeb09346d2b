%% Returns how many bytes a copy of an OTP process's state or dictionary would take, or `no_reply`.
%%
%% A copy loses the sharing of subterms, so the size of the process says little about it. Only the process itself can
%% measure a term without copying it, and `sys` lets it run a fun. That fun must never change the state.
fun(Pid, What) ->
    Reader = self(),
    Tag = make_ref(),

    Parts = fun
        (Tuple) when is_tuple(Tuple) -> Tuple;
        (List) when length(List) >= 0 -> list_to_tuple(List);
        ([Head | Tail]) -> {Head, Tail};
        (Map) when is_map(Map) -> list_to_tuple(maps:values(Map));
        (Fun) when is_function(Fun) -> list_to_tuple(element(2, erlang:fun_info(Fun, env)));
        (_) -> {}
    end,

    %% Estimates the number of subterms from a few random paths through the term.
    Estimate = fun
        Walk(_, _, 0) ->
            1;
        Walk(Term, Paths, Depth) ->
            All = Parts(Term),
            Nested =
                case tuple_size(All) =< 64 of
                    true -> list_to_tuple([P || P <- tuple_to_list(All), is_tuple(P) or is_map(P) or is_list(P)
                                                or is_function(P)]);
                    false -> All
                end,
            case tuple_size(Nested) of
                Count when Count =< Paths ->
                    1 + lists:sum([Walk(Part, Paths div Count, Depth - 1) || Part <- tuple_to_list(Nested)]);
                Count ->
                    %% `rand` would write to the process's dictionary.
                    Sample = [element(1 + erlang:phash2(make_ref(), Count), Nested) || _ <- lists:seq(1, Paths)],
                    Count * lists:sum([Walk(Part, 1, Depth - 1) || Part <- Sample]) div Paths
            end
    end,

    Probe = fun(State) ->
        Term = if What =:= state -> {State, get()}; true -> get() end,
        %% `flat_size` cannot be interrupted, and repeated sharing can keep it busy for years.
        Words =
            case Estimate(Term, 64, 64) of
                Subterms when Subterms > 100000000 -> min(Subterms, 1 bsl 56);
                _ -> erts_debug:flat_size(Term)
            end,
        Reader ! {Tag, Words * erlang:system_info(wordsize)},
        %% `sys` keeps the old state if the fun raises.
        throw(measured)
    end,

    %% A `gen_event` runs the probe once per handler, and then replies with all states. The VM does not copy a reply
    %% that has no receiver.
    Pid ! {system, {make_ref(), Tag}, {replace_state, Probe}},
    Total = fun Sum(Bytes) -> receive {Tag, More} -> Sum(Bytes + More) after 0 -> Bytes end end,
    try sys:statistics(Pid, get, 1000) of
        _ -> Total(0)
    catch
        exit:_ -> no_reply
    end
end
