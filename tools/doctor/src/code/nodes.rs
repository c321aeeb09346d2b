//! Codes for the handshake (5xx) and the cluster (6xx).

use super::{Code, error, warning};
use crate::Check::{Cookie, Handshake, Impact, Mesh, Strategy};

pub(super) const CODES: &[Code] = &[
    error(
        "BL501",
        Cookie,
        "the cookies differ",
        "During the handshake, each node proves that it knows the cookie without sending it. One node rejected the \
         other's proof. The report shows the length of the local cookie and the first six digits of its hash. Run \
         `beamline doctor -v` on the node's machine to compare them.",
        "Use the same cookie on both nodes. On an Elixir node, `Node.get_cookie()` returns the cookie in use.",
    ),
    error(
        "BL502",
        Handshake,
        "distribution flags are missing",
        "Nodes exchange capability flags during the handshake. One node lacks a flag that the other requires, \
         because it is older than OTP 25. A node with an allow list refuses unlisted nodes in the same way.",
        "Upgrade the older node. If the other node calls net_kernel:allow/1, add this node to its list.",
    ),
    error(
        "BL503",
        Handshake,
        "the node name is already in use",
        "Node names must be unique in a cluster, and the other node is already connected to a node with this name. \
         This code also appears if two nodes repeatedly connect to each other at the same moment.",
        "Rename one of the nodes. If the name belongs to a dead connection, wait: it expires within the tick time.",
    ),
    error(
        "BL504",
        Handshake,
        "the node has a different name",
        "The node at that address and port does not have the name that you used. Names must match exactly, so an \
         alias or another address of the same host does not work.",
        "Use the node's exact name.",
    ),
    error(
        "BL505",
        Handshake,
        "the port does not belong to an Erlang node",
        "The program on that port does not speak the distribution protocol. Another program is using the port, or a \
         proxy is in between.",
        "Check the port number. If it came from a stale epmd registration, restart the node.",
    ),
    error(
        "BL506",
        Handshake,
        "the node does not support dynamic names",
        "The node did not assign a name to the guest, and a second connection with a random name failed. This code \
         only appears in programs that call `Node::guest`.",
        "Set a name with `NodeBuilder::guest_name`.",
    ),
    error(
        "BL507",
        Handshake,
        "the handshake timed out",
        "The connection was accepted, but no reply arrived. The node is hung or paused, or the port belongs to \
         another program.",
        "Check that the node is running, has enough memory, and is not suspended (SIGSTOP, a paused container).",
    ),
    error(
        "BL508",
        Handshake,
        "the node requires TLS",
        "The node replied with a TLS alert. It uses encrypted distribution, and this node uses plain TCP.",
        "Use the same -proto_dist on all nodes of a cluster.",
    ),
    error(
        "BL509",
        Handshake,
        "the node does not use TLS",
        "This node uses TLS, and the other one uses plain TCP. A BEAM node that cannot read its certfile can look \
         the same, and logs that.",
        "Start all nodes with -proto_dist inet_tls -ssl_dist_optfile FILE, or none of them.",
    ),
    error(
        "BL510",
        Handshake,
        "no TLS version in common",
        "One node only allows TLS 1.3 and the other only 1.2, which is the default in OTP.",
        "Set {versions, ['tlsv1.3', 'tlsv1.2']} in the server and client options of both nodes.",
    ),
    error(
        "BL511",
        Handshake,
        "the certificate's CA is not trusted",
        "One node's certificate does not come from a CA in the other node's cacertfile.",
        "Add the CA to the cacertfile of the rejecting node, or issue both certificates from one CA.",
    ),
    error(
        "BL512",
        Handshake,
        "a certificate has expired",
        "According to the clock of the rejecting node, the certificate has expired or is not valid yet.",
        "Renew the certificate, and check the clocks of both machines.",
    ),
    error(
        "BL513",
        Handshake,
        "the certificate is for another host",
        "The dialed node's certificate must list the host in its node name as a subject alternative name. A common \
         name is not enough.",
        "Issue a certificate for the part after the @, for example with `beamline certs new --host HOST --out DIR`.",
    ),
    error(
        "BL514",
        Handshake,
        "the client certificate is missing",
        "The accepting node requires a certificate, and the dialing node sent none. A BEAM node also sends none if \
         its certfile does not exist.",
        "Set certfile and keyfile in the client options of the dialing node.",
    ),
    error(
        "BL515",
        Handshake,
        "a certificate was rejected",
        "The certificate is self-signed, is not allowed for both servers and clients, or does not name the dialed \
         host. The rejecting node's log has the exact reason.",
        "Use a certificate from the cluster's CA that names the host and allows serverAuth and clientAuth.",
    ),
    error(
        "BL516",
        Handshake,
        "the TLS handshake failed",
        "Usually the accepting node has no certificate, or the nodes have no cipher in common.",
        "Set certfile in the node's server options, and allow an ECDHE cipher with AES-GCM or ChaCha20.",
    ),
    warning(
        "BL517",
        Handshake,
        "the node's certificate needs renewal",
        "The certificate that the node presented expires within 14 days. After that, nodes cannot connect to it.",
        "Replace the node's certificate and key files. Nodes read them again without a restart.",
    ),
    error(
        "BL601",
        Mesh,
        "automatic connections are disabled",
        "This node is not connected to the peer, and only connects on request (`AutoConnect::Never`, `-kernel \
         dist_auto_connect never`). This code only appears in logs.",
        "Call `connect` first, or remove that setting.",
    ),
    error(
        "BL602",
        Mesh,
        "cannot list the node's peers",
        "The node accepted the connection, but did not return its list of connected nodes.",
        "Check that the node is not overloaded and that it allows calls to erlang:nodes/0.",
    ),
    error(
        "BL603",
        Mesh,
        "the cluster is not fully connected",
        "Some nodes in the cluster, or some of the nodes you listed, are not connected to each other. Global names, \
         locks and groups can then differ between nodes. Usually one node cannot reach the other, or `global` closed \
         a connection to prevent overlapping partitions.",
        "On one node's machine, run `beamline doctor` against the other node.",
    ),
    error(
        "BL604",
        Mesh,
        "automatic reconnection is disabled",
        "The connection was lost or closed. This node only reconnects on request (`AutoConnect::Once`, `-kernel \
         dist_auto_connect once`) or when the peer connects first. This code only appears in logs.",
        "Call `connect` once it is safe to use the peer again, or remove that setting.",
    ),
    error(
        "BL605",
        Mesh,
        "the node has restarted and is not connected yet",
        "Discovery does not connect to a restarted node until its application is running, because calls to it would \
         fail. This code only appears in logs and in `beamline cluster status`.",
        "No action is needed. The nodes reconnect when the peer connects or announces itself, or after discovery has \
         listed it for the topology's `restart_delay`.",
    ),
    error(
        "BL606",
        Mesh,
        "the node stays out of the cluster because of a broken link",
        "The node cannot reach one member that the other members can reach. It refuses connections with the cluster, \
         which would otherwise split again and again. This code only appears in logs and in `beamline cluster status`.",
        "Repair the network between the two nodes, or stop one of them. The node then rejoins by itself.",
    ),
    warning(
        "BL607",
        Mesh,
        "the nodes have different tick times",
        "An idle node sends four ticks in its own `net_ticktime`. A peer with a much shorter one does not wait that \
         long, and disconnects it. With a smaller difference, the nodes notice a failure at different times.",
        "Start every node with the same `-kernel net_ticktime SECONDS`.",
    ),
    error(
        "BL608",
        Mesh,
        "no node was found in a pod",
        "A pod of the workload has not started, its program has exited, or it has not replied yet. In a rollout that \
         is stuck, the old pods can still pass all other checks.",
        "Look for the cause with `kubectl describe pod` and `kubectl logs`. During a rollout, pass `--wait`.",
    ),
    error(
        "BL621",
        Strategy,
        "gossip heartbeats are rejected",
        "Heartbeats are arriving that cannot be decoded with the local configuration. The sender uses the other \
         kind of gossip or a different secret, or its clock is too far off. These nodes cannot discover each other.",
        "Use the same strategy and `secret` on every node, and synchronise their clocks. \
         Give each cluster on a network a separate port.",
    ),
    error(
        "BL622",
        Strategy,
        "the discovery service denied access",
        "Kubernetes, AWS, Consul or PostgreSQL rejected the credentials, or the credentials lack a permission.",
        "Correct the credentials, or grant the permission that the report names. In Kubernetes, bind the pods' \
         service account to a Role that allows get, list and watch on pods (or endpoints).",
    ),
    error(
        "BL623",
        Strategy,
        "the discovery query failed",
        "The strategy got no result from its source (DNS, an API, a database, epmd or a file). A running node keeps \
         its last list of peers when this happens.",
        "Fix the error in the report. For a running node, `beamline cluster status NODE` shows the same information.",
    ),
    warning(
        "BL624",
        Strategy,
        "discovery did not find the node",
        "The discovery query succeeded, but this node is not in the result. Most strategies build each name from an \
         address, so the result can have the node under a name that is not its own.",
        "Fix the reason that the report shows for a skipped entry. Otherwise, check that the node names match exactly \
         and that the labels match the selector.",
    ),
    warning(
        "BL625",
        Strategy,
        "no gossip heartbeat received",
        "A node that uses gossip sends a heartbeat at least every five seconds, and none arrived from this node. It \
         does not use gossip, it uses a different port or multicast group, or the network does not support \
         multicast.",
        "Use the same `port` and `multicast_addr` on every node. If multicast is unavailable, use another strategy.",
    ),
    error(
        "BL626",
        Strategy,
        "the discovery strategy cannot start",
        "The strategy lacks a setting, or needs a local resource that is unavailable, such as a port that \
         another program is using.",
        "Fix the error in the report.",
    ),
    error(
        "BL627",
        Strategy,
        "discovery is failing on the node",
        "The node reports that its last discovery query failed. This is only a warning if another DNS query works.",
        "Run `beamline doctor` on the node's machine, with the node's configuration.",
    ),
    warning(
        "BL628",
        Strategy,
        "the node cannot connect to a discovered peer",
        "Discovery found a peer that the node cannot connect to. The peer may simply be down.",
        "On the node's machine, run `beamline doctor` against that peer.",
    ),
    warning(
        "BL629",
        Strategy,
        "the node has no peers",
        "The node runs discovery, but is not connected to any other node. If the node reports a reason, such as a \
         different gossip secret or a rejected cookie, the report shows it and the finding is an error.",
        "Fix the reason in the report. If no reason is shown, check that other nodes are running with the same \
         strategy and settings.",
    ),
    warning(
        "BL631",
        Impact,
        "a hash ring would give keys to a Rust node",
        "libring with `monitor_nodes: true` and Cachex's ring router with `monitor: true` add nodes as they \
         connect, even hidden ones. A Rust node lacks the application's code, so requests for its keys fail. The \
         doctor cannot see the application's own use of `Node.list()`.",
        "Set the option in the report on every Elixir node, and deploy it before the Rust node joins.",
    ),
    warning(
        "BL632",
        Impact,
        "Horde would count a Rust node against its quorum",
        "With `members: :auto`, every visible node is a member. A Rust node never reports itself as alive, so Horde \
         can lose its quorum and stop its processes.",
        "Leave the Rust node at its default visibility, `rust-only`, or list the members explicitly.",
    ),
    warning(
        "BL633",
        Impact,
        "the impact of a Rust node is unknown",
        "The doctor could not read the options of a ring or a Horde supervisor. It does not wait for a busy \
         supervisor or copy a large one.",
        "Run the doctor again if the node was busy. Otherwise, check the options in the application's code.",
    ),
];
