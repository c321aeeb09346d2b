//! One service and one entity, each written with the macros and by hand. Both forms send the same terms.

use beamline::prelude::*;
use beamline::typed::Request;
use beamline_bench::asynchronous;
use beamline_bench::protocol::{Error, Limit, Report};

use crate::check_reply;

struct Service;

#[beamline::service(name = "service_a")]
impl Service {
    pub async fn echo(&self, value: i64) -> i64 {
        value
    }
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Entity;

#[beamline::entity(kind = "entity_a", id = u64)]
impl Entity {
    pub async fn echo(&mut self, value: i64) -> i64 {
        value
    }
}

#[derive(Request)]
#[request(reply = i64)]
struct Echo {
    value: i64,
}

struct Server;

impl GenServer for Server {
    type Call = Echo;
    type Reply = i64;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, echo: Echo, _: Caller<i64>, _: &mut Process) -> Answer<i64> {
        echo.value.into()
    }
}

/// Returns the function that starts all four, so that they change no other measurement.
pub fn starter(node: &Node) -> Module {
    let node = node.weak();
    Module::new("bench").function("methods", move || {
        let node = node.clone();
        // A later round finds them running.
        async move { Ok(start(&node).await.is_ok()) }
    })
}

async fn start(node: &Node) -> Result<(), Error> {
    node.host::<Entity>().join_timeout(Duration::ZERO).start().await?;
    node.entities("entity_b", async |_: u64, _| Server).join_timeout(Duration::ZERO).start().await?;
    node.serve(Service.into()).await?;
    Ok(node.serve(Module::new("service_b").function("echo", async |value: i64| Ok(value))).await?)
}

pub async fn calls(node: &Node, peer: &NodeName, kind: &str, callers: usize, limit: Limit) -> Result<Report, Error> {
    node.call::<bool>(peer, ("bench", "methods"), ()).await?;
    match kind {
        "methods_service" => {
            let client = ServiceClient::new(node);
            measure(callers, limit, move || client.echo(42)).await
        }
        "methods_closure" => {
            let client = node.service("service_b");
            measure(callers, limit, move || client.call("echo", (42,))).await
        }
        "methods_entity" => {
            let entities = node.entity_set::<EntityClient>()?;
            measure(callers, limit, move || entities.get(0).echo(42)).await
        }
        _ => {
            let entities = node.entity_client::<Echo>("entity_b")?;
            measure(callers, limit, move || entities.get(0).call(Echo { value: 42 })).await
        }
    }
}

async fn measure<Fut, E>(
    callers: usize,
    limit: Limit,
    call: impl Fn() -> Fut + Clone + Send + Sync + 'static,
) -> Result<Report, Error>
where
    Fut: Future<Output = Result<i64, E>> + Send + 'static,
    E: std::error::Error + Send + Sync + 'static,
{
    call().await?;
    let checked = move || {
        let call = call();
        async move { check_reply(call.await?) }
    };
    asynchronous::calls(callers, limit, checked).await
}
