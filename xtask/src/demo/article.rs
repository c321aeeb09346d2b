//! The article's six nodes.

use std::time::Instant;

use super::{Demo, HOST, Node, ensure_port_free, free_port_from, page};

pub(super) const BUILD: &[&str] = &["-p", "app_a", "-p", "app_b", "-p", "beamline", "--features", "beamline/cli"];

pub(super) fn nodes() -> Result<Vec<Node>, String> {
    let mut nodes = Vec::new();
    for (app, first_port) in [("app_a", 4001), ("app_b", 5001)] {
        ensure_port_free(first_port)?;
        let mut port = first_port;
        for number in 1..=3 {
            // The other nodes also serve a page, which shows when they are fully connected.
            port = free_port_from(port);
            nodes.push(Node::new(app, number, port));
            port += 1;
        }
    }
    Ok(nodes)
}

/// Waits for the cluster, and shows how to use it.
pub(super) fn present(demo: &mut Demo, nodes: &[Node], cookie: &str) -> Result<(), String> {
    let started = Instant::now();
    demo.wait_for(nodes, |node| missing_peers(node, nodes, &page(node.port, "/").unwrap_or_default()))?;
    println!(
        "\nEvery node is connected to the other five, {} ms after the last one started.\n",
        started.elapsed().as_millis()
    );
    println!("$ curl http://localhost:4001/\n{}\n", page(4001, "/").unwrap_or_default());
    println!("If you have Elixir installed, you can join the cluster from iex:\n");
    println!("  iex --name me@{HOST} --cookie {cookie}");
    println!("  iex> Node.connect(:\"app_a1@{HOST}\")");
    println!("  iex> :rpc.call(:\"app_b1@{HOST}\", AppB, :hello, [])\n");
    Ok(())
}

/// Describes the peers that are missing from a node's page, if any.
fn missing_peers(node: &Node, nodes: &[Node], page: &str) -> Option<String> {
    let listed = page.split_once("Node.list: ").map_or("", |(_, list)| list);
    let missing: Vec<&str> = nodes
        .iter()
        .map(|other| other.name.as_str())
        .filter(|name| *name != node.name && !listed.contains(&format!("\"{name}\"")))
        .collect();
    (!missing.is_empty()).then(|| format!("{} is not connected to {}", node.name, missing.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_peers_missing_from_page() {
        let nodes = [1, 2, 3].map(|number| Node::new("app_a", number, 0));
        let all: Vec<String> = nodes[1..].iter().map(|node| format!(":\"{}\"", node.name)).collect();
        let page = format!("Hey from AppA :\"app_a1@{HOST}\"! Node.list: [{}]", all.join(", "));
        assert_eq!(missing_peers(&nodes[0], &nodes, &page), None);
        assert!(
            missing_peers(&nodes[1], &nodes, &page)
                .is_some_and(|text| text.ends_with("is not connected to app_a1@127.0.0.1"))
        );
    }
}
