%% Answers the requests of oracle.rs. Each line has one term, in Base64.
-module(oracle).
-export([serve/0]).

-record(address, {street, floor}).
-record(user, {name, age, tags, home, 'Old homes'}).

serve() ->
    case io:get_line("") of
        eof ->
            halt();
        Line ->
            Reply = answer(binary_to_term(base64:decode(string:trim(Line)))),
            io:put_chars([base64:encode(term_to_binary(Reply)), $\n]),
            serve()
    end.

answer({user, Fields}) -> user(Fields);
answer({is_user, Record, Fields}) -> Record =:= user(Fields);
answer({decode_json, Text}) -> json:decode(Text);
answer({encode_json, Term}) -> iolist_to_binary(json:encode(Term)).

user(#{name := Name, age := Age, tags := Tags, home := Home, old_homes := OldHomes}) ->
    User = #user{'Old homes' = [address(Old) || Old <- OldHomes], home = address(Home), tags = Tags, name = unicode:characters_to_list(Name)},
    case Age of
        nil -> User;
        _ -> User#user{age = Age}
    end.

address(nil) -> undefined;
address({Street, nil}) -> #address{street = Street};
address({Street, Floor}) -> #address{floor = Floor, street = Street}.
