%% The last part of the probe: looks at suspended senders, and returns the reply that `evidence/probe.rs` describes.
%%
%% Variable: `Senders`, the processes that the scan has found suspended.

%% A connection between nodes is a port, or with TLS a process that sends to one.
IsFull = fun
    (Port) when is_port(Port) ->
        case erlang:port_info(Port, queue_size) of
            {_, Bytes} -> Bytes > 0;
            _ -> false
        end;
    (Pid) ->
        case Ask(Pid, current_function) of
            {_, {Module, _, _}} -> lists:member(Module, [prim_inet, erts_internal, erlang, gen]);
            _ -> false
        end
end,

%% Has `{Pid, Reductions, Queue}` for the senders that are still suspended, and not by an ordinary port.
SenderInfos = With(Ask, Senders, [status, current_function, reductions, message_queue_len]),
Stopped = lists:append(Select(lists:zip(Senders, SenderInfos), [
    {{'_', ['_', {'_', {prim_inet, '_', '_'}}, '_', '_']}, [], [[]]},
    {{'_', ['_', {'_', {'_', port_command, '_'}}, '_', '_']}, [], [[]]},
    {{'$1', [{'_', suspended}, '_', {'_', '$2'}, {'_', '$3'}]}, [], [[{{'$1', '$2', '$3'}}]]}
])),

First = lists:usort(Unread(Local(Suspects)) ++ Local(Wanted) ++ Called),
Processes = Follow(lists:sublist(First, MaxProcesses), []),
#{
    processes => Processes,
    omitted => Omitted(),
    pools => Pools,
    senders => {lists:flatmap(Identify, Chunks(Column(1, Stopped))), Stopped},
    full => [Node || Stopped =/= [], {Node, Controller} <- erlang:system_info(dist_ctrl), IsFull(Controller)]
}
