//! Checks that the node accepts the cookie. If it does not, looks for stray whitespace and tries the other local
//! cookies.

use beamline_node::probe::ProbeError;
use beamline_node::{Cause, Cookie};

use super::handshake::{explain, probe};
use super::{Context, Outcome, config, tunnel};
use crate::{CookieSource, Finding};

pub(crate) async fn run(context: &mut Context<'_>) -> Outcome {
    let Some(mut used) = tunnel::cookie(context).await else {
        // The config check has already reported the missing cookie.
        return Outcome::empty();
    };
    let Some(challenge) = context.challenge.take() else { return Outcome::empty() };
    let mut result = challenge.authenticate().await;
    while matches!(result, Err(ProbeError::Failed(Cause::Cookie { .. })))
        && let Some(next) = tunnel::next_cookie(context, &used).await
        && let Some(Ok(challenge)) = probe(context, next.cookie.clone()).await
    {
        used = next;
        result = challenge.authenticate().await;
    }
    match result {
        Ok(()) => {
            context.cookie = Some(used.cookie);
            Outcome::default().fact("the cookies match")
        }
        Err(ProbeError::Failed(cause)) if cause.code() == "BL501" => {
            diagnose_rejection(context, &used, &cause.to_string()).await.into()
        }
        Err(error) => explain(context, &error).into(),
    }
}

async fn diagnose_rejection(context: &mut Context<'_>, used: &CookieSource, message: &str) -> Finding {
    let finding = |id: &str, message: String| Finding::new(id, message).evidence("used", used.describe());
    if let Some(trimmed) = used.cookie.trimmed()
        && accepts(context, trimmed).await
    {
        let message = "the local cookie has a stray newline or spaces, and works without them".to_owned();
        return finding("BL106", message)
            .fix(format!("remove the whitespace from {}", used.place))
            .fix("recreate the cookie with printf '%s' (for a Kubernetes Secret, use `echo -n` or `stringData`)");
    }
    if accepts(context, used.cookie.with_newline()).await {
        let message = "the node's cookie ends with a newline, because its cookie file was read without trimming";
        return finding("BL106", message.to_owned())
            .fix("on the node, use String.trim(File.read!(path)), or let Erlang read ~/.erlang.cookie")
            .fix("write the file without a newline: printf '%s' COOKIE > FILE");
    }
    let options = context.options;
    for other in &options.cookies.ignored {
        if other.cookie != used.cookie && accepts(context, other.cookie.clone()).await {
            return finding(
                "BL501",
                "the node rejected this cookie, but accepts another one on this machine".to_owned(),
            )
            .evidence("right", other.describe())
            .fix(format!("use the cookie from {}", other.place));
        }
    }
    finding("BL501", message.to_owned())
        .fix(config::cookie_advice(context))
        .fix("run `beamline doctor -v` on the node's machine and compare the cookie hashes")
}

/// Returns whether the node accepts `cookie`.
async fn accepts(context: &mut Context<'_>, cookie: Cookie) -> bool {
    match probe(context, cookie).await {
        Some(Ok(challenge)) => challenge.authenticate().await.is_ok(),
        _ => false,
    }
}
