//! Gives `reqsign`, which finds credentials and signs requests, access to variables, files, programs, HTTP, timers and hashes.

use std::{collections::HashMap, env, path::PathBuf, process::Stdio, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use reqsign_core::{
    CommandExecute, CommandOutput, Context, Env, Error, FileRead, HttpSend, Result, Sleep, crypto::CryptoProvider,
};
use ring::{digest, hmac};
use tokio::process::Command;

use crate::strategy::{service::http::HttpClient, settings_file};

pub(super) fn new(http: Arc<HttpClient>) -> Context {
    let context = Context::new().with_env(Os).with_file_read(Os).with_command_execute(Os).with_sleep(Os);
    context.with_crypto(Ring).with_http_send(http)
}

impl HttpSend for HttpClient {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        self.send(request).await.map_err(|error| Error::unexpected(error.to_string()))
    }
}

#[derive(Debug)]
struct Os;

/// An empty variable counts as unset. One that is not UTF-8 does not, because another identity would take its place.
impl Env for Os {
    fn var(&self, key: &str) -> Option<String> {
        match env::var_os(key).filter(|value| !value.is_empty()) {
            Some(value) => Some(value.to_string_lossy().into_owned()),
            // The AWS CLI also selects its profile with this variable.
            None if key == "AWS_PROFILE" => self.var("AWS_DEFAULT_PROFILE"),
            None => None,
        }
    }

    fn vars(&self) -> HashMap<String, String> {
        let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        names.filter_map(|name| self.var(&name).map(|value| (name, value))).collect()
    }

    fn home_dir(&self) -> Option<PathBuf> {
        beamline_util::account::home_folder()
    }
}

impl Sleep for Os {
    async fn sleep(&self, duration: Duration) -> Result<()> {
        tokio::time::sleep(duration).await;
        Ok(())
    }
}

impl FileRead for Os {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>> {
        Ok(settings_file::load(path).await?)
    }
}

impl CommandExecute for Os {
    async fn command_execute(&self, program: &str, arguments: &[&str]) -> Result<CommandOutput> {
        let output = Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output().await?;
        // `reqsign` would log stderr, which may contain secrets.
        Ok(CommandOutput { status: output.status.code().unwrap_or(-1), stdout: output.stdout, stderr: Vec::new() })
    }
}

#[derive(Debug)]
struct Ring;

impl CryptoProvider for Ring {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20]> {
        to_array(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input))
    }

    fn sha256(&self, input: &[u8]) -> Result<[u8; 32]> {
        to_array(digest::digest(&digest::SHA256, input))
    }

    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20]> {
        to_array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input))
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32]> {
        to_array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input))
    }
}

fn to_array<const N: usize>(hash: impl AsRef<[u8]>) -> Result<[u8; N]> {
    hash.as_ref().try_into().map_err(|_| Error::unexpected("the hash has the wrong length"))
}
