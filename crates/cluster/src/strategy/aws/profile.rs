//! Loads the selected profile from `~/.aws`. `reqsign` parses the files, and this module only says which one is at fault.

use std::{io::ErrorKind, path::Path};

use reqsign_aws_v4::{Profile, SharedConfig};
use reqsign_core::Context;

use crate::strategy::settings_file;

/// Returns the profile, which is empty if the files lack it, or the reason why a file cannot be used.
pub(super) async fn load(context: &Context) -> Result<Profile, String> {
    // An empty path turns the other file off.
    let only_config = SharedConfig::new().with_credentials_file("");
    let config = check_access(context, "AWS_CONFIG_FILE", "~/.aws/config").await?;
    only_config.load(context).await.map_err(|error| format!("cannot read {config}: {error}"))?;
    let credentials = check_access(context, "AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials").await?;
    SharedConfig::new().load(context).await.map_err(|error| format!("cannot read {credentials}: {error}"))
}

/// Returns how messages refer to a file. `reqsign` takes a file that it cannot open for an empty one.
async fn check_access(context: &Context, variable: &str, default: &str) -> Result<String, String> {
    let named = context.env_var(variable);
    let Some(path) = context.expand_home_dir(named.as_deref().unwrap_or(default)) else {
        return Ok(named.unwrap_or_else(|| default.to_owned()));
    };
    let label = if named.is_some() { format!("{path} ({variable})") } else { path.clone() };
    let Err(error) = settings_file::load(&path).await else { return Ok(label) };
    // A container's user often has no access to HOME, which says nothing about a profile.
    let is_absent = error.kind() == ErrorKind::NotFound || !Path::new(&path).parent().is_some_and(Path::is_dir);
    if is_absent && named.is_none() { Ok(label) } else { Err(format!("cannot read {label}: {error}")) }
}
