//! Tests for the log of functions that nobody waits for.

use beamline_node::{Access, Limits, Module, Node, Raise};
use beamline_term::{Term, atom, term};

use crate::common::{pair_in_memory, run, until};
use crate::functions::capture_log;

const MAIL: &str = "Elixir.Mail";

async fn start() -> (Node, Node) {
    start_with(Limits::default()).await
}

async fn start_with(limits: Limits) -> (Node, Node) {
    let fail = async |text: String| Err::<(), _>(Raise::runtime_error(text));
    let mail = Module::new(MAIL)
        .function("deliver", fail)
        .blocking("archive", |text: String| Err::<(), _>(Raise::error((atom("enoent"), text))))
        .function("bounce", async |text: String| Err::<(), _>(Raise::throw(text)))
        .function("refuse", async |text: String| Ok(Err::<(), _>(text)))
        .function("quit", async |text: String| Err::<(), _>(Raise::exit(Term::from((atom("shutdown"), text)))))
        .function("wait", async |_: String| std::future::pending::<Result<(), Raise>>().await)
        .limit(1, 0);
    let private = Module::new("private").function("deliver", fail).access(Access::Nodes(Vec::new()));
    let server = Node::builder("server@127.0.0.1").module(mail).module(private).limits(limits);
    pair_in_memory(Node::builder("client@127.0.0.1"), server).await
}

/// Casts in one of the ways that a node accepts. Like `:erpc.cast`, it ignores a rejected spawn.
async fn cast(way: &str, client: &Node, server: &Node, function: (&'static str, &'static str)) {
    let call = (atom(function.0), atom(function.1), term!(["hush"]));
    match way {
        "spawn" => drop(client.spawn_on(server.name(), function, ("hush",)).await),
        "erpc" => drop(client.spawn_on(server.name(), ("erpc", "execute_cast"), call).await),
        "local" => drop(server.spawn_on(server.name(), function, ("hush",)).await),
        _ => {
            let cast = term!({:"$gen_cast", {:cast, call.0, call.1, call.2, :user}});
            client.send((atom("rex"), server.name()), &cast).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_casts_are_logged_once() {
    let peers = ["spawn", "erpc", "rex"].as_slice();
    let all = ["spawn", "erpc", "rex", "local"].as_slice();
    for (ways, running_calls, function, line) in [
        (all, 1000, (MAIL, "wait"), "a cast to Mail.wait/1 was rejected: the limit of 1 running and 0 queued calls"),
        (peers, 1, (MAIL, "wait"), "a cast to Mail.wait was rejected: this node has reached `Limits::running_calls`"),
        (peers, 1000, ("private", "deliver"), "a cast was rejected with :access_denied"),
    ] {
        for way in ways {
            let log = capture_log();
            let mut limits = Limits::default();
            limits.running_calls = running_calls;
            let (client, server) = start_with(limits).await;
            for _ in 0..20 {
                cast(way, &client, &server, function).await;
            }
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            assert!(log().contains(line), "{way}: {line}\n{}", log());
            assert_eq!(log().matches("was rejected").count(), 1, "{way}\n{}", log());
            assert!(!log().contains("hush"), "{way}\n{}", log());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn fault_is_logged_once_with_its_function_and_without_values() {
    for way in ["spawn", "erpc", "rex", "local"] {
        let log = capture_log();
        let (client, server) = start().await;
        // After a few calls, a quick function runs in the connection's reader.
        for _ in 0..100 {
            client.call::<()>(server.name(), (MAIL, "deliver"), ("awaited",)).await.unwrap_err();
        }
        assert!(!log().contains("cast"), "{}", log());
        for (function, line) in [
            ("deliver", "Mail.deliver/1 has failed: it raised RuntimeError"),
            ("archive", "Mail.archive/1 has failed: it raised :enoent"),
            ("bounce", "Mail.bounce/1 has failed: it threw a value"),
            ("delivr", "Mail.delivr/1 has failed: this node does not export it; did you mean Mail.deliver/1?"),
            ("unsubscribe", "Mail.unsubscribe/1 has failed: this node does not export it"),
        ] {
            for _ in 0..3 {
                cast(way, &client, &server, (MAIL, function)).await;
            }
            until(line, || log().contains(line)).await;
        }
        assert_eq!(log().matches("a cast to").count(), 5, "{way}\n{}", log());
        assert!(!log().contains("hush"), "{way}\n{}", log());
    }
}

#[tokio::test(start_paused = true)]
async fn refusals_and_received_faults_are_not_logged() {
    let log = capture_log();
    let (client, server) = start().await;
    for function in [(MAIL, "refuse"), (MAIL, "quit"), (MAIL, "wait")] {
        client.spawn_on(server.name(), function, ("hush",)).await.unwrap();
    }
    client.call::<()>(server.name(), (MAIL, "wait"), ("hush",)).await.unwrap_err();
    let peer = server.name().clone();
    run(&client, async move |mut me| {
        me.spawn_monitor_on(&peer, (MAIL, "deliver"), ("hush",)).await.unwrap();
        me.receive().await.unwrap();
    })
    .await;
    client.spawn_on(server.name(), (MAIL, "bounce"), ("hush",)).await.unwrap();
    until("the last cast is logged", || log().contains("Mail.bounce/1")).await;
    assert_eq!(log().matches("a cast to").count(), 1, "{}", log());
}

#[tokio::test(start_paused = true)]
async fn panic_in_the_reader_names_its_function() {
    let log = capture_log();
    let module =
        Module::new(MAIL).function("sort", async |is_fine: bool| if is_fine { Ok(()) } else { panic!("planted") });
    let server = Node::builder("server@127.0.0.1").module(module);
    let (client, server) = pair_in_memory(Node::builder("client@127.0.0.1"), server).await;
    for _ in 0..100 {
        client.call::<()>(server.name(), (MAIL, "sort"), (true,)).await.unwrap();
    }
    client.spawn_on(server.name(), (MAIL, "sort"), (false,)).await.unwrap();
    until("the function is named", || log().contains("Mail.sort/1")).await;
}
