%% Lists the loaded applications with their modules. `evidence/code.rs` describes the reply.
%%
%% It only reads the table of the application controller, which answers no call while an application stops.
Key = fun(Application, Name, Default) ->
    case application:get_key(Application, Name) of {ok, Value} -> Value; undefined -> Default end
end,
[
    {
        Application,
        erlang:phash2(Version),
        Description =:= atom_to_list(Application),
        Key(Application, mod, []) =/= [],
        Key(Application, applications, []) ++ Key(Application, included_applications, []),
        Key(Application, modules, [])
    }
 || {Application, Description, Version} <- application:loaded_applications()
] ++ [{erts, 0, false, false, [], erlang:pre_loaded()}]
