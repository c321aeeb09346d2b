%% Returns `{{Descriptors, [{Path, Text}]}, [{Item, Value}]}`: what Linux reports about the VM's open files and its
%% container, as `beamline_resources` does on a Rust node, and the VM's own limits.
Read = fun(Path) -> case prim_file:read_file(Path) of {ok, Text} -> [{Path, Text}]; _ -> [] end end,
Controllers = [
    {<<>>, [<<"memory.max">>, <<"memory.current">>, <<"memory.stat">>, <<"cpu.max">>, <<"cpu.stat">>]},
    {<<"memory">>, [<<"memory.limit_in_bytes">>, <<"memory.usage_in_bytes">>, <<"memory.kmem.usage_in_bytes">>, <<"memory.stat">>]},
    {<<"cpu">>, [<<"cpu.cfs_quota_us">>, <<"cpu.cfs_period_us">>, <<"cpu.stat">>]}
],
Folders = [
    {iolist_to_binary([[Part, $/] || Part <- [<<"/sys/fs/cgroup">>, Controller | lists:sublist(Parts, Depth)], Part =/= <<>>]), Names}
 || {_, Groups} <- Read(<<"/proc/self/cgroup">>),
    Line <- binary:split(Groups, <<"\n">>, [global, trim]),
    [_, Mounted | Group] <- [binary:split(Line, <<":">>, [global])],
    {Controller, Names} <- Controllers,
    lists:member(Controller, binary:split(Mounted, <<",">>, [global])),
    Parts <- [binary:split(iolist_to_binary(lists:join($:, Group)), <<"/">>, [global, trim_all])],
    Depth <- lists:seq(length(Parts), 0, -1)
],
Ports = erlang:system_info(port_count),
Descriptors =
    case {prim_file:read_file_info("/proc/self/fd"), prim_file:read_file("/dev/null")} of
        {_, {error, emfile}} -> emfile;
        %% Since Linux 6.2, the folder's size is the number.
        {{ok, Info}, _} when element(2, Info) > 0 -> element(2, Info);
        %% A list of all of them would take too much memory, and nearly all are ports.
        {{ok, _}, _} when Ports > 20000 -> Ports;
        _ -> case prim_file:list_dir("/proc/self/fd") of {ok, Open} -> length(Open); _ -> unknown end
    end,
Paths = [<<"/proc/self/status">> | [<<Folder/binary, Name/binary>> || {Folder, Names} <- Folders, Name <- Names]],
Counts = [process_count, process_limit, port_count, port_limit, atom_count, atom_limit],
MaxFiles = proplists:get_value(max_fds, lists:flatten(erlang:system_info(check_io))),
{{Descriptors, lists:flatmap(Read, Paths)}, [{max_fds, MaxFiles} | [{It, erlang:system_info(It)} || It <- Counts]]}
