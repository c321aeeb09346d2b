%% Returns the message of a log event as Elixir's logger would write it, or `hidden`; see format.erl. Elixir's own
%% formatter has no bound on the terms that it inspects, so this follows its rules with `Inspect` from inspect.erl.
fun(Original, Translators, MaxChars, Inspect) ->
    OtpReport = fun logger:format_otp_report/1,

    Show = fun(Term, Options) ->
        Inspect(Term, 1000, Options ++ application:get_env(logger, translator_inspect_opts, []) ++ [{limit, 50}])
    end,
    InspectArgument = fun
        (#{control_char := Control, args := [Term | Depth]} = Directive) when
            Control =:= $p; Control =:= $P; Control =:= $w; Control =:= $W
        ->
            Text = Show(Term, [{limit, Limit} || Limit <- Depth, Limit >= 0]),
            Directive#{control_char := $s, args := [Text], width := none, precision := none, encoding := unicode};
        (Other) ->
            Other
    end,
    ElixirMessage = fun
        Message({string, Chardata}, _) ->
            Chardata;
        Message({report, Report}, #{report_cb := Callback}) when is_function(Callback, 1), Callback =/= OtpReport ->
            Message(Callback(Report), #{});
        Message({report, Report}, #{report_cb := Callback}) when is_function(Callback, 2) ->
            Callback(Report, #{depth => 50, chars_limit => MaxChars, single_line => false});
        Message({report, Report}, _) when is_map(Report), not is_map_key('__struct__', Report) ->
            Show(maps:to_list(Report), []);
        Message({report, Report}, _) ->
            Show(Report, []);
        Message({Format, Arguments}, _) ->
            Directives = [if is_map(Directive) -> InspectArgument(Directive); true -> Directive end
                          || Directive <- io_lib:scan_format(Format, Arguments)],
            io_lib:build_text(Directives, [{chars_limit, MaxChars}])
    end,

    %% Before Elixir 1.15, the handler translates OTP's reports. Later releases do that in a primary filter.
    ElixirLevels = #{all => debug, debug => debug, info => info, notice => info, warning => warn},
    Translate = fun
        Next([], Event, _) ->
            Event;
        Next([{Module, Function} | Rest], #{level := Level, msg := Msg} = Event, NodeLevel) ->
            {Kind, Data} =
                case Msg of
                    {report, #{label := Label, report := Report} = All} when map_size(All) =:= 2 ->
                        {report, {Label, Report}};
                    {report, #{label := {error_logger, _}, format := Format, args := Arguments}} ->
                        {format, {Format, Arguments}};
                    {report, Report} ->
                        {report, {logger, Report}};
                    _ ->
                        {format, Msg}
                end,
            [Lowest, Current] = [maps:get(Name, ElixirLevels, error) || Name <- [NodeLevel, Level]],
            case Module:Function(Lowest, Current, Kind, Data) of
                none -> Next(Rest, Event, NodeLevel);
                skip -> hidden;
                Translation -> Event#{msg := {string, element(2, Translation)}}
            end
    end,

    case Translate(Translators, Original, map_get(level, logger:get_primary_config())) of
        hidden -> hidden;
        #{msg := Translated, meta := Meta} -> ElixirMessage(Translated, Meta)
    end
end
