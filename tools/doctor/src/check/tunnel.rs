//! The checks of the host, epmd and the port for a node behind a tunnel. This machine's DNS and routes play no part.

use std::io;
use std::time::Duration;

use tokio::time::timeout;

use super::{Check, Context, Outcome};
use crate::Finding;

/// Returns `None` if there is no tunnel, or if the check is the same with one.
pub(crate) async fn run(check: Check, context: &mut Context<'_>) -> Option<Outcome> {
    let tunnels = context.options.tunnels.as_ref()?;
    let target = context.target;
    let limit = context.options.step_timeout();
    let fact = match check {
        Check::Dns => step(limit, tunnels.place(target)).await.map(|place| format!("the node's host is {place}")),
        Check::Epmd => step(limit, tunnels.locate(target)).await.map(|address| {
            context.address = Some(address);
            context.registered = context.options.peer_port.is_none();
            format!("the node's port is {}", address.port())
        }),
        Check::Tcp => step(limit, tunnels.open(target, context.address?)).await.map(|_| "opened a tunnel".to_owned()),
        _ => return None,
    };
    Some(match fact {
        Ok(fact) => Outcome::default().fact(fact),
        Err(message) => finding(check, &message).into(),
    })
}

async fn step<T>(limit: Duration, step: impl Future<Output = io::Result<T>>) -> Result<T, String> {
    match timeout(limit, step).await {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no reply through the tunnel within {limit:?}; increase --timeout")),
    }
}

fn finding(check: Check, message: &str) -> Finding {
    let code = match check {
        Check::Dns => "BL201",
        Check::Epmd => "BL301",
        _ => "BL401",
    };
    match message.split_once("; ") {
        Some((cause, fix)) => Finding::new(code, cause).fix(fix),
        None => Finding::new(code, message),
    }
}
