# The first process of the machine in sshd.rs. It runs in the folder that has the keys.
set -e
mount -t tmpfs none /run
mkdir /run/sshd
ip link set lo up
ip netns add peer
ip link add eth0 type veth peer name eth0 netns peer
ip address add 198.18.0.1/24 dev eth0
ip link set eth0 up
ip -n peer address add 198.18.0.2/24 dev eth0
ip -n peer link set eth0 up
ip -n peer link set lo up
/usr/sbin/sshd -e -f "$PWD/sshd_config"
node="erl -noinput +S 1 +sbwt none -setcookie $RELEASE_COOKIE"
ip netns exec peer $node -name peer@198.18.0.2 &
join="(fun Join() -> net_kernel:connect_node('peer@198.18.0.2') orelse (timer:sleep(100) == ok andalso Join()) end)()"
$node -name shop@198.18.0.1 -kernel inet_dist_use_interface '{198,18,0,1}' \
    -eval "$join, io:format(standard_error, \"ready~n\", [])" &
wait
