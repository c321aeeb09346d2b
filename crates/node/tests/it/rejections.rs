//! Tests that a failed or rejected call never looks like a reply.

use std::assert_matches;

use beamline::prelude::*;
use beamline::term::term;
use serde::Deserialize;

use crate::common::own_epmd;

type Outcome = Result<(), (String, String)>;

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Divide(f64, f64),
    DivideLater(f64, f64),
    Complain,
    MissHelper,
}

struct Calculator;

impl GenServer for Calculator {
    type Call = Command;
    type Reply = Result<f64, (Atom, String)>;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, request: Command, caller: Caller<Self::Reply>, _: &mut Process) -> Answer<Self::Reply> {
        match request {
            Command::Divide(a, b) => Ok(a / b).into(),
            Command::DivideLater(a, b) => {
                assert_eq!(caller.reply(&Ok(a / b)).is_ok(), b != 0.0);
                Answer::later()
            }
            Command::MissHelper => Answer::later().then(Next::Stop("noproc".into())),
            Command::Complain => Err((atom("badarg"), "the amount is too large".to_owned())).into(),
        }
    }
}

async fn two_nodes() -> (Node, Node) {
    let epmd = own_epmd();
    let start = |name: &str| Node::builder(name).cookie("secret").epmd(epmd.clone()).start();
    (start("a@127.0.0.1").await.unwrap(), start("b@127.0.0.1").await.unwrap())
}

#[track_caller]
fn assert_not_understood(error: &CallError) {
    let message = error.to_string();
    assert!(message.contains("not understood"), "{message}");
    assert!(message.contains("did not run"), "{message}");
    assert!(error.is_safe_to_retry());
}

#[tokio::test]
async fn unknown_request_is_an_error_and_the_applications_own_badarg_is_a_reply() {
    let (a, b) = two_nodes().await;
    let server = b.start_server(Calculator).await.unwrap();
    let pid = server.pid().unwrap();
    // The first call from `a` connects, and so takes another path than the second.
    for node in [&a, &a, &b] {
        for request in [term!({:multiply, 1, 2}), term!({:divide, "one", 2}), term!({:divide, 1}), term!(5)] {
            assert_not_understood(&node.call_server::<Outcome>(pid, request).await.unwrap_err());
        }
        let complaint = node.call_server::<Outcome>(pid, atom("complain")).await.unwrap();
        assert_eq!(complaint, Err(("badarg".into(), "the amount is too large".into())));
    }
}

#[tokio::test]
async fn unknown_function_and_bad_arguments_are_not_understood() {
    let (a, b) = two_nodes().await;
    b.export(Module::new("Elixir.Prices").function("net", async |gross: i64| Ok(gross)));
    for node in [&a, &b] {
        let unknown = node.call::<Outcome>(b.name(), ("Elixir.Prices", "gross"), (1,)).await.unwrap_err();
        assert_not_understood(&unknown);
        assert_matches!(unknown, CallError::Raised { reason, .. } if reason.is_atom("undef"));
        assert_not_understood(&node.call::<Outcome>(b.name(), ("Elixir.Prices", "net"), ("one",)).await.unwrap_err());
    }
}

#[tokio::test]
async fn function_that_passes_on_a_rejection_did_run() {
    let (a, b) = two_nodes().await;
    let forward = |function: &'static str| {
        let node = b.weak();
        let peer = a.name().clone();
        move || {
            let call = node.call::<i64>(&peer, ("Elixir.Prices", function), ());
            async move { Ok(call.await?) }
        }
    };
    b.export(Module::new("Elixir.Prices").function("net", forward("net")).function("gross", forward("other")));
    for function in ["net", "gross"] {
        let error = a.call::<i64>(b.name(), ("Elixir.Prices", function), ()).await.unwrap_err();
        assert!(!error.is_safe_to_retry(), "{error}");
        assert!(!error.to_string().contains("did not run"), "{error}");
    }
}

#[tokio::test]
async fn reply_that_cannot_be_encoded_fails_only_its_call() {
    let (a, b) = two_nodes().await;
    let server = b.start_server(Calculator).await.unwrap();
    let pid = server.pid().unwrap();
    for node in [&a, &b] {
        for tag in [atom("divide"), atom("divide_later")] {
            let error = node.call_server::<Term>(pid, (&tag, 0, 0)).await.unwrap_err();
            assert!(error.to_string().contains("NaN"), "{error}");
            assert!(!error.is_safe_to_retry());
            assert_eq!(node.call_server::<Term>(pid, (&tag, 1, 2)).await.unwrap(), term!({:ok, 0.5}));
        }
    }
}

#[tokio::test]
async fn bare_error_is_not_a_string_reply() {
    let (a, b) = two_nodes().await;
    b.export(Module::new("m").function("echo", async |term: Term| Ok(term)));
    b.export(Module::new("m").function("level", async |level: String| Ok(level)));
    let error = a.call::<Option<String>>(b.name(), ("m", "echo"), (atom("error"),)).await.unwrap_err();
    assert_matches!(error, CallError::InvalidReply { .. }, "{error}");
    assert_eq!(a.call::<Atom>(b.name(), ("m", "echo"), (atom("error"),)).await.unwrap(), "error");
    assert_eq!(a.call::<String>(b.name(), ("m", "level"), (atom("error"),)).await.unwrap(), "error");
}

#[tokio::test]
async fn noproc_only_means_not_run_if_the_called_server_is_missing() {
    let (a, b) = two_nodes().await;
    b.export(Module::new("m").function("charge", async || Err::<(), _>(Raise::exit("noproc"))));
    for node in [&a, &a, &b] {
        assert!(!node.call::<()>(b.name(), ("m", "charge"), ()).await.unwrap_err().is_safe_to_retry());
        let server = b.start_server(Calculator).await.unwrap();
        let call = || node.call_server::<()>(server.pid().unwrap(), atom("miss_helper"));
        assert!(!call().await.unwrap_err().is_safe_to_retry());
        assert!(call().await.unwrap_err().is_safe_to_retry());
    }
}

#[tokio::test]
async fn mistakes_are_logged_without_their_data() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let _log = test_support::subscribe(tracing_subscriber::fmt().with_writer(file.reopen().unwrap()).finish());
    let (a, b) = two_nodes().await;
    let secret = term!(%{"password" => "hunter2"});
    b.export(Module::new("m").function("net", async |gross: i64| Ok(gross)));
    a.call::<i64>(b.name(), ("m", "net"), (&secret,)).await.unwrap_err();
    let server = b.start_server(Calculator).await.unwrap();
    let pid = server.pid().unwrap();
    a.send(pid, &secret).await.unwrap();
    a.call_server::<()>(pid, &secret).await.unwrap_err();
    a.pg("scope").unwrap().join(atom("group"), std::slice::from_ref(pid)).await;
    let log = std::fs::read_to_string(&file).unwrap();
    assert_eq!(log.matches("password").count(), 2, "{log}");
    assert!(!log.contains("hunter2"), "{log}");
    assert!(log.contains("a process on another node"), "{log}");
}
