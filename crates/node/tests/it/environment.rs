//! Tests for configuring a node entirely from environment variables.

use std::net::TcpStream;
use std::process::Command;

use crate::common::free_port;
use beamline_node::{Environment, Epmd, ErrorChain, Node};

/// Marks the child process that runs the node. The variables cannot be set in this process while other tests are
/// running.
const IS_NODE: &str = "BEAMLINE_TEST_IS_NODE";

#[tokio::test]
async fn starts_from_environment_variables() {
    if std::env::var_os(IS_NODE).is_some() {
        let node = Node::from_env().unwrap().start().await.unwrap();
        let port = node.port().unwrap();
        let listens = ["127.0.0.1", "127.0.0.2"].map(|address| TcpStream::connect((address, port)).is_ok());
        println!("{} {port} {listens:?}", node.name());
        return;
    }
    if !test_support::has_loopback_range() {
        return;
    }
    let port = free_port();
    let epmd_port = free_port();
    let range = format!("-kernel inet_dist_listen_min {port} inet_dist_listen_max {port}");
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["environment::starts_from_environment_variables", "--exact", "--nocapture"]);
    // With no epmd on the PATH, the node serves epmd itself, so no daemon is left running.
    command.env_clear().envs([(IS_NODE, "true"), ("PATH", "/nonexistent"), ("RELEASE_COOKIE", "secret")]);
    command.envs([("RELEASE_NODE", "shop@host"), ("ERL_FLAGS", "-kernel inet_dist_use_interface {127,0,0,1}")]);
    command.env("ERL_AFLAGS", range).env("ERL_EPMD_PORT", epmd_port.to_string());
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    assert!(text.contains(&format!("shop@host {port} [true, false]")), "{text}");
}

#[tokio::test]
async fn error_for_unreachable_epmd_names_the_ignored_module() {
    let missing = Epmd::on_port(free_port());
    for (flags, is_named) in [("-epmd_module ports", true), ("-kernel epmd_module ports", true), ("", false)] {
        let variables = |name: &str| (name == "ERL_FLAGS").then(|| format!("-start_epmd false {flags}"));
        let environment = Environment::from_variables(variables).unwrap();
        for builder in [Node::builder("shop@127.0.0.1"), Node::guest(&"shop@127.0.0.1".parse().unwrap())] {
            let builder = builder.cookie("secret").epmd(missing.clone()).erl_flags(environment.flags().clone());
            let error = ErrorChain(&builder.start().await.unwrap_err()).to_string();
            assert!(error.contains("cannot reach epmd"), "{error}");
            assert_eq!(error.contains("this node ignores -epmd_module"), is_named, "{error}");
        }
    }
}
