%% Returns `{NumberOfLinks, FirstLinks}` for each of Pids, so that the links of a large supervisor stay on the node.
%% `walk.rs` binds the variables. Each process returns at most Max links, and at most Min once Budget is used up.
lists:mapfoldl(
    fun(Pid, Left) ->
        case process_info(Pid, links) of
            {links, Links} ->
                First = lists:sublist(Links, max(Min, min(Max, Left))),
                {{length(Links), First}, Left - length(First)};
            undefined ->
                {{0, []}, Left}
        end
    end,
    Budget,
    Pids
)
