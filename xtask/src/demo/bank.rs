//! Three nodes of `apps/bank`. A node that exits is started again, so that the user can try one crash after another.

use std::time::{Duration, Instant};

use super::{Demo, EXIT_POLL_INTERVAL, Node, StartError, provider, three_nodes};

/// This is long enough to see the other nodes take over.
const RESTART_DELAY: Duration = Duration::from_secs(5);

/// Starts the payment provider, and returns nodes that use it.
pub(super) fn nodes() -> Result<Vec<Node>, String> {
    let url = provider::start().map_err(|error| format!("cannot start the payment provider: {error}"))?;
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let has_store = is_set("DATABASE_URL") || is_set("BEAMLINE_SQLITE_FILE");
    let mut nodes = three_nodes("bank");
    for node in &mut nodes {
        node.variables.push(("PAYOUT_URL", url.clone()));
        // The nodes are given a cookie, so they create no file unasked.
        if !has_store {
            node.variables.push(("BEAMLINE_SQLITE_FILE", "beamline.db".to_owned()));
        }
    }
    Ok(nodes)
}

/// Waits for the cluster, and shows how to use it.
pub(super) fn present(demo: &mut Demo, nodes: &[Node], started: &str) -> Result<(), StartError> {
    println!("{started}");
    demo.wait_until_ready(nodes)?;
    let [first, second] = [0, 1].map(|index| format!("http://localhost:{}", nodes[index].port));
    println!("\nAll nodes are ready. Open {first}/ and {second}/?account=bob, and transfer money. Or try:\n");
    println!(r#"  curl -H 'Idempotency-Key: 1' -d '{{"cents": 500}}' {first}/accounts/ada/deposits"#);
    println!(r#"  curl -d '{{"to": "bob", "cents": 200, "after_ms": 30000}}' {second}/accounts/ada/transfers"#);
    println!(r#"  curl -d '{{"cents": 100}}' {first}/accounts/ada/withdrawals"#);
    println!("  {}\n", demo.tool.line(&["stored", "show", &nodes[0].name, "account", "ada", "--state"]));
    println!("Withdrawals go to a slow and flaky provider, which declines more than {} cents.", provider::MAX_CENTS);
    println!("The accounts are in ./beamline.db, unless DATABASE_URL is set. To see which node runs one:\n");
    println!("  {}\n", demo.tool.line(&["services", &nodes[0].name, "--owner", "account", "ada"]));
    demo.print_pids();
    println!("Kill a node during a transfer, and watch the balances go on. This one serves neither page:\n");
    print_kill_command(demo, &nodes[2]);
    Ok(())
}

/// Restarts the nodes that exit, until Ctrl-C.
pub(super) fn supervise(demo: &mut Demo, nodes: &[Node]) -> Result<(), StartError> {
    let mut down: Vec<(&Node, Instant)> = Vec::new();
    while demo.interrupted.recv_timeout(EXIT_POLL_INTERVAL).is_err() {
        let exited = demo.processes.report_exits();
        for node in nodes.iter().filter(|node| exited.contains(&node.name)) {
            println!("The other nodes take over its accounts. It starts again in {} s.", RESTART_DELAY.as_secs());
            down.push((node, Instant::now()));
        }
        for (node, _) in down.extract_if(.., |(_, since)| since.elapsed() >= RESTART_DELAY) {
            demo.processes.start(&node.name, &mut node.command(&demo.folder))?;
            println!("Restarted {}. To kill it again:\n", node.name);
            print_kill_command(demo, node);
        }
    }
    Ok(())
}

fn print_kill_command(demo: &Demo, node: &Node) {
    if let Some(pid) = demo.processes.pid(&node.name) {
        println!("  kill -9 {pid}\n");
    }
}
