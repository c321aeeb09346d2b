%% Returns a truncated view of a process's state, dictionary or messages. `reveal.rs` evaluates this with erl_eval and
%% binds Pid, What, MaxBytes and Shown. The arguments are from inspect.erl and measure.erl.
fun(Inspect, Measure) ->
    %% Keeps about Budget subterms, 100 elements of each collection and 1024 bytes of each binary.
    Truncate = fun(Term, Budget) ->
        put(budget, Budget),
        Spend = fun(Index) -> Index =< 100 andalso put(budget, get(budget) - 1) > 0 end,
        Cut = fun
            Cut(term, T, _) when is_list(T) -> Cut(list, T, 1);
            Cut(term, T, _) when is_tuple(T) -> list_to_tuple(Cut(tuple, T, 1));
            Cut(term, T, _) when is_map(T) -> maps:from_list(Cut(map, maps:next(maps:iterator(T)), 1));
            Cut(term, <<Start:1024/binary, _:8, _/bits>> = T, _) ->
                Text = case unicode:characters_to_binary(Start) of {incomplete, Whole, _} -> Whole; _ -> Start end,
                {'...', byte_size(T), bytes, Text};
            %% A closure can hold any amount of data.
            Cut(term, T, _) when is_function(T) -> unicode:characters_to_binary(erlang:fun_to_list(T));
            Cut(term, T, _) when is_integer(T), abs(T) > 1.0e300 -> '...';
            Cut(term, T, _) -> T;
            Cut(list, [], _) -> [];
            Cut(list, Tail, _) when not is_list(Tail) -> Cut(term, Tail, 0);
            Cut(tuple, T, I) when I > tuple_size(T) -> [];
            Cut(map, none, _) -> [];
            Cut(Kind, T, I) ->
                case {Spend(I), Kind, T} of
                    {false, map, _} -> [{'...', '...'}];
                    {false, _, _} -> ['...'];
                    {true, list, [Head | Tail]} -> [Cut(term, Head, 0) | Cut(list, Tail, I + 1)];
                    {true, tuple, _} -> [Cut(term, element(I, T), 0) | Cut(tuple, T, I + 1)];
                    {true, map, {K, V, Next}} -> [{Cut(term, K, 0), Cut(term, V, 0)} | Cut(map, maps:next(Next), I + 1)]
                end
        end,
        Cut(term, Term, 0)
    end,

    Shape = fun
        Shape({'$gen_cast', Request}, 1) -> {'$gen_cast', Shape(Request, 2)};
        Shape({'$gen_call', _, Request}, 1) -> {'$gen_call', '_', Shape(Request, 2)};
        Shape(T, _) when is_atom(T) -> T;
        Shape(T, _) when tuple_size(T) =< 16, is_atom(element(1, T)) ->
            erlang:make_tuple(tuple_size(T), '_', [{1, element(1, T)}]);
        Shape(T, _) when tuple_size(T) =< 16 -> erlang:make_tuple(tuple_size(T), '_');
        Shape(#{'__struct__' := Name}, _) when is_atom(Name) -> #{'__struct__' => Name};
        Shape(T, _) when is_map(T) -> #{'_' => '_'};
        Shape(T, _) when is_list(T) -> ['_'];
        Shape(T, _) when is_binary(T) -> <<"...">>;
        Shape(_, _) -> '_'
    end,

    %% Takes 50 runs of 100 messages, spread over the queue. Every nth message would misjudge a repeating pattern.
    Sample = fun(Messages) ->
        case length(Messages) of
            Length when Length =< 5000 -> {Length, Messages};
            Length ->
                Take = fun(_, Rest) -> {lists:sublist(Rest, 100), lists:nthtail(Length div 50, Rest)} end,
                {Length, lists:append(element(1, lists:mapfoldl(Take, Messages, lists:seq(1, 50))))}
        end
    end,

    View = fun(Term, Budget, Width) ->
        case erlang:module_loaded(elixir) of
            true ->
                Options = [{limit, 100}, {printable_limit, 1024}, {pretty, true}, {width, Width}],
                {text, string:slice(Inspect(Term, Budget, Options), 0, 100000)};
            false ->
                {term, Truncate(Term, Budget)}
        end
    end,

    %% The probe is a system message, which other processes may not expect. It also needs some room on the heap.
    CanMeasure = fun() ->
        [{_, Function}, {_, Words}, {_, #{size := MaxWords}}] =
            process_info(Pid, [current_function, total_heap_size, max_heap_size]),
        IsIdleServer =
            case Function of
                {gen_server, loop, _} -> true;
                {gen_statem, loop_receive, _} -> true;
                {gen_event, fetch_msg, _} -> true;
                _ -> false
            end,
        (What =:= state orelse IsIdleServer) andalso (MaxWords =:= 0 orelse MaxWords > 8 * Words + 200000)
    end,

    Copy = fun
        (state) ->
            try sys:get_status(Pid, 1000) of
                Status -> {value, View(Status, 2000, 98)}
            catch
                exit:_ -> no_reply
            end;
        (dictionary) ->
            {value, View(element(2, process_info(Pid, dictionary)), 2000, 98)};
        (messages) ->
            {Total, Sampled} = Sample(element(2, process_info(Pid, messages))),
            First = [View(Message, 100, infinity) || Message <- lists:sublist(Sampled, Shown)],
            {queue, Total, [Shape(Message, 1) || Message <- Sampled], First}
    end,

    %% Messages lost their sharing when they were sent, so the size of the process is the best measure for them.
    case What =/= messages andalso CanMeasure() andalso Measure(Pid, What) of
        no_reply -> no_reply;
        Bytes when is_integer(Bytes), Bytes > MaxBytes -> {too_large, Bytes};
        _ -> Copy(What)
    end
end
