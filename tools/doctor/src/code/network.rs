//! Codes for epmd (3xx) and the network (4xx).

use super::{Code, error};
use crate::Check::{Epmd, Handshake, Mtu, Tcp};

pub(super) const CODES: &[Code] = &[
    error(
        "BL301",
        Epmd,
        "cannot connect to epmd",
        "epmd maps node names to ports, and nothing is listening on the epmd port of that host. Either no node is \
         running there, epmd uses a different port, or the nodes use a fixed port without epmd.",
        "Start the node. If epmd uses a different port, set ERL_EPMD_PORT. If the node runs without epmd, pass \
         --peer-port.",
    ),
    error(
        "BL302",
        Epmd,
        "the node is not registered with epmd",
        "epmd is running, but has no node with this name. The node is not running, has a different name, or does not \
         accept connections (`-dist_listen false`).",
        "Compare the name with the registered names in the report, or start the node.",
    ),
    error(
        "BL303",
        Epmd,
        "epmd listens on loopback only",
        "epmd was started with -address or ERL_EPMD_ADDRESS, so it is not listening on the address in the node name.",
        "Stop the nodes, then restart epmd without those settings. If all nodes run on this machine, you can use \
         127.0.0.1 in their names instead.",
    ),
    error(
        "BL304",
        Tcp,
        "the epmd registration is stale",
        "epmd has a port for the node, but nothing is listening on it. The node has stopped, and a child process or \
         a hung process is keeping its epmd connection open.",
        "Find that process with `ss -tnp dst :4369`, stop it, and restart the node.",
    ),
    error(
        "BL305",
        Epmd,
        "the request to epmd timed out",
        "The host neither replied nor refused the connection. A firewall or security group is dropping packets, or \
         the host is down.",
        "Open TCP port 4369, or give the nodes a fixed port and connect with --peer-port.",
    ),
    error(
        "BL306",
        Epmd,
        "another program is using the epmd port",
        "The program on that host's epmd port does not speak the epmd protocol. If it closes the connection \
         without replying, it can be a proxy or a service mesh's sidecar that does not allow this port.",
        "Let the proxy pass the port. Otherwise stop that program, or set ERL_EPMD_PORT to a different port on every node.",
    ),
    error(
        "BL401",
        Tcp,
        "the port refuses connections",
        "The host is reachable, but refused the connection. Nothing is listening on the node's port, or a firewall \
         is rejecting connections to it.",
        "Check that the node is running, that the port is correct, and that no firewall rejects it.",
    ),
    error(
        "BL402",
        Tcp,
        "the port is filtered",
        "The connection to the node's port timed out because a firewall is dropping packets. Opening the epmd port \
         is not enough: the node listens on a separate port, which by default changes on every start.",
        "Set a fixed port with `-kernel inet_dist_listen_min 9000 inet_dist_listen_max 9000` or `-erl_epmd_port \
         9000`, and open it in the firewall.",
    ),
    error(
        "BL403",
        Handshake,
        "the connection was lost during the handshake",
        "The node, or a proxy or firewall in between, closed the connection before the handshake finished.",
        "Check the node's log, then try again.",
    ),
    error(
        "BL404",
        Tcp,
        "the node listens on loopback only",
        "The node was started with inet_dist_use_interface or with a loopback host in its name, so it is not \
         listening on the address that you used.",
        "Restart the node without that setting, or with a reachable address in its name.",
    ),
    error(
        "BL405",
        Tcp,
        "no route to the host",
        "This machine has no route to the host's address, or a router reported the host as unreachable.",
        "Check that the host is up and on the same network as this machine (VPN, container network, routes).",
    ),
    error(
        "BL406",
        Mtu,
        "the path drops large packets",
        "Small messages reach the node, but a large one blocks its connection. Usually an overlay network, a VPN or a \
         tunnel carries smaller packets than the interfaces at its ends send, and nothing reports that to the sender. \
         Nodes then connect and answer pings, but calls hang and connections time out.",
        "Find the largest packet that gets through with `ping -M do -s SIZE HOST`, add 28, and set that as the MTU on \
         both machines. Or allow ICMP's \"fragmentation needed\" and \"packet too big\", or clamp TCP's MSS.",
    ),
];
