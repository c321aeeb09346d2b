%% Times OTP's codec. Reads "encode FILE", "iovec FILE" or "decode FILE" from stdin and replies with nanoseconds per
%% run.
-module(beamline_terms).
-export([main/0]).

main() ->
    case io:get_line("") of
        eof -> halt();
        Line ->
            [What, File] = string:split(string:trim(Line), " "),
            {ok, Bytes} = file:read_file(File),
            Self = self(),
            %% Use a new process, so that no run has to collect another run's garbage.
            Runner = spawn(fun() -> Self ! {self(), time(list_to_atom(What), Bytes)} end),
            receive {Runner, Time} -> io:format("~w~n", [Time]) end,
            main()
    end.

time(decode, Bytes) -> measure(fun(N) -> decode(N, Bytes, none) end);
time(encode, Bytes) -> Term = binary_to_term(Bytes), measure(fun(N) -> encode(N, Term, none) end);
time(iovec, Bytes) -> Term = binary_to_term(Bytes), measure(fun(N) -> iovec(N, Term, none) end).

%% Takes the best of ten 1 ms batches, to filter out interruptions by other processes.
measure(Run) ->
    Once = max(run(Run, 3) / 3, 20),
    Times = min(max(round(1_000_000 / Once), 1), 20_000),
    lists:min([run(Run, Times) / Times || _ <- lists:seq(1, 10)]).

run(Run, Times) ->
    Start = erlang:monotonic_time(nanosecond),
    Run(Times),
    erlang:monotonic_time(nanosecond) - Start.

%% Each result is passed on so that the compiler cannot optimise the call away.
decode(0, _, Result) -> Result;
decode(N, Bytes, _) -> decode(N - 1, Bytes, binary_to_term(Bytes)).

encode(0, _, Result) -> Result;
encode(N, Term, _) -> encode(N - 1, Term, term_to_binary(Term)).

iovec(0, _, Result) -> Result;
iovec(N, Term, _) -> iovec(N - 1, Term, term_to_iovec(Term)).
