%% Returns the number of open files, or `unknown`. Only Linux before 6.2 needs this, where the size of that folder is
%% not their number.
case prim_file:list_dir("/proc/self/fd") of
    {ok, Open} -> length(Open);
    _ -> unknown
end
