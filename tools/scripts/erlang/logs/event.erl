%% Formats one event and sends it to the relay; see job.erl. It runs in the process that logs, so that a large term is
%% never copied. `NearLimit` is the text for a process that has no room for that.
fun(#{level := Level, meta := Meta} = Event, Raw, NearLimit, Relay, Table) ->
    Time = logger:timestamp(),
    Source = case Meta of #{pid := Pid} when is_pid(Pid) -> Pid; _ -> self() end,

    [{_, Queued}, {_, #{size := MaxWords}}] = process_info(self(), [message_queue_len, max_heap_size]),
    %% The total size and a garbage collection both visit every queued message. A process with many is not idle anyway.
    HasBacklog = Queued > 1000,
    Words = if HasBacklog -> unknown; true -> element(2, process_info(self(), total_heap_size)) end,

    %% The interpreter needs room on the heap, and the VM kills a process that exceeds its limit.
    Text =
        case MaxWords > 0 andalso (HasBacklog orelse MaxWords < 4 * Words + 200000) of
            true -> NearLimit;
            false -> (ets:lookup_element(Table, format, 2))(Event, Raw, MaxWords > 0 andalso NearLimit, Table)
        end,
    Text =:= hidden orelse (Relay ! {event, {log, Time, Level, pid_to_list(Source), Text}}),

    %% A process that now goes idle would keep the heap that formatting has needed. On a large heap, that is a small
    %% part, and a collection would take long. A collection can also exceed a limit.
    MayCollect = MaxWords =:= 0 andalso not HasBacklog andalso Words < 100000,
    MayCollect andalso element(2, process_info(self(), total_heap_size)) > Words andalso garbage_collect()
end
