%% Returns the length of the longest message queue. It asks in chunks, so that only the list of pids takes memory.
Search = fun
    Next([], {_, Longest}) ->
        Longest;
    Next(Pids, Longest) ->
        Chunk = lists:sublist(Pids, 1000),
        Queues = lists:zipwith(fun erlang:process_info/2, Chunk, lists:duplicate(length(Chunk), message_queue_len)),
        Next(lists:nthtail(length(Chunk), Pids), lists:max([Longest | Queues]))
end,
Search(processes(), {message_queue_len, 0})
