//! Runs the credential plugin of a person's kubeconfig.
//!
//! `kube` would run it for each part of the client and again shortly before each request, and can hide its prompt.

use std::io::IsTerminal;
use std::process::{Command, Stdio};
use std::time::SystemTime;

use k8s_openapi::ByteString;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::json;

#[derive(Deserialize)]
struct Output {
    status: Credential,
}

/// This does not implement `Debug`, because it holds secrets.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credential {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<Time>,
}

/// Runs the plugin, and stores its credential in `user`. Returns the credential's expiry. Errors call the plugin `program`.
pub(super) fn replace(user: &mut AuthInfo, program: &str) -> Result<Option<SystemTime>, String> {
    // Like kubectl, prefer a token that the kubeconfig has itself.
    let Some(plugin) = user.exec.take().filter(|_| user.token.is_none()) else { return Ok(None) };
    let output = command(&plugin).output().map_err(|error| match json!(plugin)["installHint"].as_str() {
        Some(hint) => format!("cannot run {program}: {error}; {}", hint.trim()),
        None => format!("cannot run {program}: {error}"),
    })?;
    if !output.status.success() {
        return Err(format!("{program} failed with {}", output.status));
    }
    // The parser's message could quote a secret.
    let Output { status } =
        serde_json::from_slice(&output.stdout).map_err(|_| format!("cannot parse the output of {program}"))?;
    let base64 = |pem: String| json!(ByteString(pem.into_bytes())).as_str().map(str::to_owned);
    let token = status.token.filter(|token| !token.is_empty() && !token.contains(char::is_control));
    match status.client_certificate_data.filter(|pem| !pem.is_empty()).zip(status.client_key_data) {
        Some((certificate, key)) => {
            user.client_certificate_data = base64(certificate);
            user.client_key_data = base64(key).map(Into::into);
        }
        None if token.is_none() => return Err(format!("{program} returned no token")),
        None => {}
    }
    user.token = token.map(Into::into);
    Ok(status.expiration_timestamp.map(|time| time.0.into()))
}

fn command(plugin: &ExecConfig) -> Command {
    let is_interactive = plugin.interactive_mode != Some(ExecInteractiveMode::Never) && std::io::stdin().is_terminal();
    let mut spec = json!({"interactive": is_interactive});
    if plugin.provide_cluster_info {
        spec["cluster"] = json!(plugin.cluster);
    }
    let request = json!({"apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": spec});
    let mut command = Command::new(plugin.command.as_deref().unwrap_or_default());
    command.args(plugin.args.iter().flatten());
    command.envs(plugin.env.iter().flatten().filter_map(|entry| entry.get("name").zip(entry.get("value"))));
    command.env("KUBERNETES_EXEC_INFO", request.to_string());
    // Input that is no terminal belongs to the tool, as the script of `rpc` does.
    command.stdin(if is_interactive { Stdio::inherit() } else { Stdio::null() }).stderr(Stdio::inherit());
    command
}
