%% Runs `Read` in a new process, within `MaxHeapBytes` and `MaxMillis`, and returns its result. If the process exceeds
%% the heap limit, the caller exits with `killed`.
fun(Read) ->
    %% The registered name allows one copy at a time on the node, across all tools.
    Lock = fun Retry() ->
        try
            register(beamline_reveal, self())
        catch
            error:badarg ->
                Monitor = monitor(process, beamline_reveal),
                receive {'DOWN', Monitor, _, _, _} -> Retry() end
        end
    end,

    Caller = self(),
    MaxHeap = #{size => MaxHeapBytes div erlang:system_info(wordsize), kill => true, error_logger => false},
    Work = fun() ->
        Lock(),
        %% An error would carry the raw data in its stack trace.
        Caller ! {self(), try Read() catch _:_ -> failed end}
    end,
    Reader = spawn_opt(Work, [link, {max_heap_size, MaxHeap}]),
    Timer = erlang:start_timer(MaxMillis, Caller, nil),
    receive
        {Reader, Reply} ->
            Reply;
        {timeout, Timer, _} ->
            unlink(Reader),
            exit(Reader, kill),
            too_slow
    end
end
