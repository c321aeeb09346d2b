//! Three nodes of `apps/chat`.

use super::{Demo, Node, StartError};

/// Waits for the cluster, and shows how to use it.
pub(super) fn present(demo: &mut Demo, nodes: &[Node], started: &str) -> Result<(), StartError> {
    println!("{started}");
    demo.wait_until_ready(nodes)?;
    println!("\nAll nodes are ready. Open two of their pages, and write in one. Or try:\n");
    println!("  curl -d hello http://localhost:{}/rooms/lobby/messages", nodes[0].port);
    println!("  curl http://localhost:{}/rooms/lobby/messages", nodes[1].port);
    println!("  {}\n", demo.tool.line(&["services", &nodes[0].name, "--owner", "room", "lobby"]));
    println!("Stop the owner with `kill PID`, and the room moves to another node with all its messages:\n");
    demo.print_pids();
    Ok(())
}
