//! Tests that access rules apply to the functions that a peer chooses to resolve `global` name conflicts.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use beamline::node::{Access, Epmd as EpmdConfig, Resolve};
use beamline::prelude::*;
use tokio::runtime::Runtime;
use whole_clusters::{Beam, Epmd, Otp, for_each_otp, unique};

for_each_otp!(; long: private_function_resolves_conflicts_only_if_the_program_chose_it);

fn private_function_resolves_conflicts_only_if_the_program_chose_it(otp: Otp) {
    let (runtime, epmd) = (Runtime::new().expect("a runtime"), Epmd::beamline());
    let calls = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&calls);
    let private =
        Module::new("Elixir.Local").access(Access::Local).function("pick", move |_: Term, pid: Pid, _: Pid| {
            counter.fetch_add(1, Ordering::SeqCst);
            async { Ok(pid) }
        });
    // Each node resolves its conflicts with the nodes whose names sort after its own.
    let [node, late] = ["a", "c"].map(|name| {
        let builder = Node::builder(unique(name)).cookie("secret").epmd(EpmdConfig::on_port(epmd.port()));
        runtime.block_on(builder.module(private.clone()).start()).expect("the node should start")
    });
    let mut beam = Beam::start(otp, &unique("b"), epmd.port(), "secret");
    beam.eval(&format!("rust = :{:?}; pid = :erpc.call(rust, :erlang, :whereis, [:user])", node.name().as_str()));
    beam.eval(":global.sync(); :yes = :global.register_name(:name, pid, &Local.pick/3)");
    let resolve = ":rpc.call(rust, :global, :resolve_it, [&Local.pick/3, :name, pid, self()])";
    beam.eval(&format!("{{:badrpc, {{:EXIT, {{:access_denied, _}}}}}} = {resolve}"));

    let [own, rival] = [&node, &late].map(|node| node.whereis("user").expect("a pid"));
    runtime.block_on(late.global().register(atom("name"), &rival)).expect("the name should be free");
    runtime.block_on(late.connect(node.name())).expect("should connect");
    beam.eval_until(":global.whereis_name(:name) == pid", "false");
    assert_eq!(calls.load(Ordering::SeqCst), 0);

    let chosen = Resolve::Function(("Elixir.Local", "pick").into());
    runtime.block_on(node.global().re_register(atom("name"), &own, &chosen)).expect("should register");
    assert_eq!(beam.eval(&format!("{resolve} == pid")), "true");
}
