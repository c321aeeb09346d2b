//! Three nodes of `apps/chat`.

use super::{Demo, HOST, Node, free_port_from, page};

pub(super) const BUILD: &[&str] = &["-p", "chat", "-p", "beamline", "--features", "beamline/tool"];

pub(super) fn nodes() -> Vec<Node> {
    let mut nodes = Vec::new();
    let mut port = 4000;
    for number in 1..=3 {
        port = free_port_from(port + 1);
        nodes.push(Node::new("chat", number, port));
    }
    nodes
}

/// Waits for the cluster, and shows how to use it.
pub(super) fn present(demo: &mut Demo, nodes: &[Node], cookie: &str) -> Result<(), String> {
    demo.wait_for(nodes, |node| page(node.port, "/readyz").is_none().then(|| format!("{} is not ready", node.name)))?;
    println!("\nAll nodes are ready. Open two of their pages, and write in one. Or try:\n");
    println!("  curl -d hello http://localhost:{}/rooms/lobby/messages", nodes[0].port);
    println!("  curl http://localhost:{}/rooms/lobby/messages", nodes[1].port);
    println!("  target/debug/beamline services chat1@{HOST} --cookie {cookie} --owner room lobby\n");
    println!("Stop the owner with `kill PID`, and the room moves to another node with all its messages:\n");
    for (name, child) in demo.processes.children.iter().filter(|(name, _)| name != "epmd") {
        println!("  {name} has PID {}", child.id());
    }
    println!();
    Ok(())
}
