%% Rewrites the user's parsed expressions, so that each `receive ... after` waits for a timer's message instead.
%%
%% `erl_eval` matches each message in a fun that `prim_eval` calls from its receive loop. When the timeout ends, the VM
%% resumes the process at that loop's timeout branch, even if it was preempted inside the fun. The fun's stack frames
%% are then still there, and the VM crashes. Without a timeout, or with one of 0, the VM never does that.
%%
%% The result needs only OTP, since its funs can outlive the tool. It binds variables with a space in their names, which
%% the caller must discard. It binds a clause's variables outside the clause, so lint the original expressions.

%% 0, `infinity` and invalid timeouts stay in the `after`, which treats them as always. The timer's clause comes first,
%% so that no other can take its message. The timer and its message are gone before any of the user's code runs.
Template = "
    {Timer, After} = if
        is_integer(Timeout), Timeout > 0, Timeout < 1 bsl 32 -> {erlang:start_timer(Timeout, self(), []), infinity};
        true -> {make_ref(), Timeout}
    end,
    receive {timeout, Timer, _} -> 0 end,
    Choice > 0 andalso After =/= Timeout andalso not is_integer(erlang:cancel_timer(Timer)) andalso
        receive {timeout, Timer, _} -> ok end.",

%% The receive only sets `Choice` to a clause's number, or to 0 for the timeout. The bodies follow in a `case`, where
%% their tail calls stay tail calls.
Replace = fun({'receive', Anno, Clauses, Timeout, AfterBody}, Number) ->
    Variable = fun(Name) -> {var, Anno, list_to_atom(lists:concat([Name, " ", Number]))} end,
    Place = fun
        ({var, _, Name}) when Name =/= '_' -> Variable(Name);
        (Token) -> setelement(2, Token, Anno)
    end,
    {ok, Tokens, _} = erl_scan:string(Template),
    {ok, [Start, {'receive', _, [Expired]}, Cancel]} = erl_parse:parse_exprs(lists:map(Place, Tokens)),
    Late = {integer, Anno, 0},
    Numbered = lists:zip([{integer, Anno, Index} || Index <- lists:seq(1, length(Clauses))], Clauses),
    Heads = [{clause, At, Patterns, Guards, [Index]} || {Index, {clause, At, Patterns, Guards, _}} <- Numbered],
    Bodies = [{clause, At, [Index], [], Body} || {Index, {clause, At, _, _, Body}} <- Numbered],
    {block, Anno, [
        {match, Anno, Variable('Timeout'), Timeout},
        Start,
        {match, Anno, Variable('Choice'), {'receive', Anno, [Expired | Heads], Variable('After'), [Late]}},
        Cancel,
        {'case', Anno, Variable('Choice'), [{clause, Anno, [Late], [], AfterBody} | Bodies]}
    ]}
end,

%% Finds the encoded atom, which is much faster than an interpreted walk through large expressions.
MentionsReceive = fun(Form) -> binary:match(term_to_binary(Form), <<7, "receive">>) =/= nomatch end,

Walk = fun
    Walk(Forms, Number) when is_list(Forms) ->
        lists:mapfoldl(Walk, Number, Forms);
    Walk(Form, Number) ->
        case is_tuple(Form) andalso MentionsReceive(Form) of
            true ->
                {Parts, Next} = Walk(tuple_to_list(Form), Number),
                case list_to_tuple(Parts) of
                    {'receive', _, _, {integer, _, 0}, _} = Poll -> {Poll, Next};
                    {'receive', _, _, _, _} = Receive -> {Replace(Receive, Next), Next + 1};
                    Other -> {Other, Next}
                end;
            false ->
                {Form, Number}
        end
end,

fun(Expressions) -> element(1, Walk(Expressions, 1)) end
