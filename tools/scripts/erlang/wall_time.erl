%% Holds the flag `scheduler_wall_time` until any message arrives. The node resets it when its last holder exits.
erlang:system_flag(scheduler_wall_time, true),
receive _ -> ok end
