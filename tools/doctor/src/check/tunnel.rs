//! The checks of the host, epmd and the port for a node behind a tunnel. This machine's DNS and routes play no part.

use std::io;
use std::time::Duration;

use beamline_node::internal::tunnel::TunnelError;
use tokio::time::timeout;

use super::{Check, Context, Outcome};
use crate::{CookieSource, Finding};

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
        Err(error) => finding(check, &error).into(),
    })
}

/// Returns the cookie to dial the node with.
pub(super) async fn cookie(context: &Context<'_>) -> Option<CookieSource> {
    if let Some(tunnels) = &context.options.tunnels
        && let Some((cookie, place)) = tunnels.cookie(context.target).await
    {
        return Some(CookieSource::new(place, cookie));
    }
    context.options.cookies.used.clone()
}

/// Returns another cookie of the node, after it has rejected one.
pub(super) async fn next_cookie(context: &Context<'_>, rejected: &CookieSource) -> Option<CookieSource> {
    let has_another = context.options.tunnels.as_ref()?.reject(context.target, &rejected.cookie).await;
    if has_another { cookie(context).await } else { None }
}

async fn step<T>(limit: Duration, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, step).await.unwrap_or_else(|_| {
        let cause = format!("no reply through the tunnel within {limit:?}");
        Err(io::Error::other(TunnelError { cause, fix: "increase --timeout".to_owned(), kind: Box::new(()) }))
    })
}

fn finding(check: Check, error: &io::Error) -> Finding {
    let code = match check {
        Check::Dns => "BL201",
        Check::Epmd => "BL301",
        _ => "BL401",
    };
    match TunnelError::within(error) {
        Some(TunnelError { cause, fix, .. }) => Finding::new(code, cause).fix(fix),
        None => Finding::new(code, error.to_string()),
    }
}
