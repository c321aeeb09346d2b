%% Compiles and loads a cell that defines a module. src/erlang.rs describes the arguments and the result.
%% elixir/erlang_module.exs does the same on Elixir nodes.

%% The preprocessor reads only from files, and the node may have no writable folder. This process acts as an open file.
Serve = fun Serve(Text) ->
    receive
        {io_request, From, Tag, {get_until, _Encoding, _Prompt, Module, Function, Arguments}} ->
            {done, Result, Rest} =
                case apply(Module, Function, [[], Text | Arguments]) of
                    {more, Continuation} -> apply(Module, Function, [Continuation, eof | Arguments]);
                    Done -> Done
                end,
            From ! {io_reply, Tag, Result},
            Serve(Rest);
        %% The other requests look for an encoding comment. The text is already decoded.
        {io_request, From, Tag, Request} ->
            Reply =
                case Request of
                    getopts -> [{binary, false}, {encoding, unicode}];
                    {setopts, _} -> ok;
                    _ when element(1, Request) =:= get_chars; element(1, Request) =:= get_line -> eof;
                    _ -> {error, request}
                end,
            From ! {io_reply, Tag, Reply},
            Serve(Text);
        {file_request, From, Tag, _Position} ->
            From ! {file_reply, Tag, {ok, 0}},
            Serve(Text)
    end
end,

Preprocess = fun(Code, File, FirstLine) ->
    %% The link stops the device when the call returns.
    Device = spawn_link(fun() -> Serve(Code ++ "\n") end),
    {ok, Preprocessor} = epp:open([{fd, Device}, {name, File}, {location, FirstLine}]),
    Forms = epp:parse_file(Preprocessor),
    epp:close(Preprocessor),
    Forms
end,

Messages = fun(Reports) ->
    LineOf = fun({Line, _Column}) -> Line; (none) -> 1; (Line) -> Line end,
    Format = fun
        (erl_parse, ["syntax error before: ", []]) -> "syntax error: the last form must end with a full stop";
        (Module, Descriptor) -> Module:format_error(Descriptor)
    end,
    [{LineOf(At), Format(Module, Descriptor)} || {_, Entries} <- Reports, {At, Module, Descriptor} <- Entries]
end,

Load = fun(Module, File, Binary) ->
    case code:is_sticky(Module) orelse code:load_binary(Module, File, Binary) of
        {module, _} = Loaded -> {ok, Loaded, []};
        true -> {error, none, io_lib:format("cannot load ~tw: OTP has a module with that name; rename it", [Module])};
        {error, Reason} -> {error, none, io_lib:format("cannot load ~tw: ~tp", [Module, Reason])}
    end
end,

fun(Code, File, FirstLine, _Variables) ->
    HasCompiler = code:ensure_loaded(compile) =:= {module, compile},
    case HasCompiler andalso compile:forms(Preprocess(Code, File, FirstLine), [return]) of
        {ok, Module, Binary, Warnings} ->
            [io:format("warning: line ~w: ~ts~n", [Line, Text]) || {Line, Text} <- Messages(Warnings)],
            Load(Module, File, Binary);
        {error, Errors, Warnings} ->
            %% With `warnings_as_errors`, a module can fail without any errors.
            [{First, _} | _] = All = Messages(case Errors of [] -> Warnings; _ -> Errors end),
            {error, First, lists:join("\n", [io_lib:format("* ~w: ~ts", [Line, Text]) || {Line, Text} <- All])};
        false ->
            {error, none, "cannot compile the module: the node has no compiler; add `compiler` to its release"}
    end
end
