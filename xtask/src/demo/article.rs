//! The article's six nodes, with the dashboard and a tour of the cluster.

use std::time::Instant;

use super::{Demo, HOST, Node, StartError, elixir, ensure_port_free, free_port_from, page};

const DASHBOARD_PORT: u16 = 4040;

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
pub(super) fn present(demo: &mut Demo, nodes: &[Node], started: &str) -> Result<(), StartError> {
    let start = Instant::now();
    demo.wait_for(nodes, |node| missing_peers(node, nodes, &page(node.port, "/").unwrap_or_default()))?;
    let milliseconds = start.elapsed().as_millis();
    let link = start_dashboard(demo, nodes)?;
    println!("Open the dashboard: {link}\n");
    println!("{started}\nTheir logs are in {}", demo.folder.path().display());
    println!("\nEvery node is connected to the other five, {milliseconds} ms after the last one started.\n");
    println!("$ curl http://localhost:4001/\n{}\n", page(4001, "/").unwrap_or_default());
    look_up_node(demo, &nodes[0].name)?;
    let has_elixir = elixir::present(demo, nodes)?;
    print_commands(demo, nodes, has_elixir)?;
    // In a small terminal, the first line has scrolled away by now.
    println!("The dashboard is at {link}");
    Ok(())
}

/// Starts the dashboard, and returns its sign-in link.
fn start_dashboard(demo: &mut Demo, nodes: &[Node]) -> Result<String, StartError> {
    let address = format!("{HOST}:{}", free_port_from(DASHBOARD_PORT));
    let mut arguments = vec!["dashboard", "--listen", &address];
    // With all their names, the dashboard keeps working whichever node the user stops.
    arguments.extend(nodes.iter().map(|node| node.name.as_str()));
    let mut command = demo.tool.command(&arguments);
    // These belong to the user's other dashboards. The demo must not print their token, or ask for their password.
    for variable in ["BEAMLINE_PASSWORD", "BEAMLINE_PASSWORD_FILE", "BEAMLINE_TOKEN_FILE"] {
        command.env_remove(variable);
    }
    demo.start_and_wait_for_line("dashboard", &mut command, "http://")
}

/// Shows how one node finds another by its name in NodeRegistry.
fn look_up_node(demo: &mut Demo, asked: &str) -> Result<(), StartError> {
    let lookup = r#"NodeRegistry.node_with_name("app_b_2")"#;
    let tool = demo.tool.clone();
    // A name arrives a moment after the connection.
    let found = demo.wait(|| match tool.rpc(asked, lookup)? {
        found if found == "nil" => Err(format!("{asked} does not find app_b_2 in NodeRegistry")),
        found => Ok(found),
    })?;
    println!("Each node has a name in NodeRegistry:\n\n  $ beamline rpc {asked} '{lookup}'\n  {found}\n");
    Ok(())
}

fn print_commands(demo: &Demo, nodes: &[Node], has_elixir: bool) -> Result<(), StartError> {
    let first = nodes[0].name.as_str();
    let last = nodes[nodes.len() - 1].name.as_str();
    let notebook = demo.folder.write("cluster.livemd", include_str!("cluster.livemd"))?.display().to_string();
    // The dashboard has the notebook's default port.
    let any_port = format!("{HOST}:0");
    let mut commands = vec![
        ("A shell on a Rust node; try Node.list()".to_owned(), demo.tool.line(&["shell", "--remsh", first])),
        ("The observer; press q to quit".to_owned(), demo.tool.line(&["observer", first])),
        (
            "A notebook; open the link that it prints".to_owned(),
            demo.tool.line(&["notebook", &notebook, "--node", first, "--listen", &any_port]),
        ),
        ("The doctor".to_owned(), demo.tool.line(&["doctor", first])),
    ];
    let stage = demo.tool.line(&["rpc", if has_elixir { elixir::NAME } else { first }, "Outage.start()"]);
    let outage = format!("{stage} && {}", demo.tool.line(&["health", first]));
    commands.push(("Block a chain of processes for two minutes, and let `health` find the cause".to_owned(), outage));
    if has_elixir {
        commands.push(("Elixir's own shell on a Rust node".to_owned(), elixir::iex_line(demo, first)));
    }
    if let Some(pid) = demo.processes.pid(last) {
        commands.push((format!("Kill {last}, and watch it leave in the dashboard"), format!("kill -9 {pid}")));
    }
    println!("Paste these into another terminal.\n");
    for (purpose, line) in commands {
        println!("{purpose}:\n  {line}");
    }
    println!();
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
