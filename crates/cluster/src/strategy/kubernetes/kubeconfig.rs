//! Reads a kubeconfig as `kubectl` does, where the `kube` crate would give it another meaning.
//!
//! The settings are edited as JSON, which treats all keys alike. Messages name keys and files, but never a secret.

use std::path::{Path, PathBuf};

use kube::{
    Config,
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use serde_json::{Map, Value, json};

use super::{
    KubernetesError,
    access::{check_token, read, read_token_file},
    proxy::Proxy,
};
use crate::strategy::describe::root_cause;

/// The keys of one cluster or user.
type Settings = Map<String, Value>;

/// The settings of the current context. This does not implement `Debug`, because it holds secrets.
#[derive(Default, PartialEq, Eq)]
pub(super) struct CurrentContext {
    document: Value,
    /// The contents of the certificate and key files, so that a rotation changes this value.
    pem_files: Vec<Vec<u8>>,
    pub(super) warnings: Vec<String>,
    /// Whether a person runs the program. `HTTPS_PROXY` then applies to a cluster without `proxy-url`, and a plugin can prompt.
    pub(super) is_for_person: bool,
}

impl CurrentContext {
    pub(super) fn read(paths: &[PathBuf]) -> Result<Self, KubernetesError> {
        Self::select(paths, None)
    }

    /// Reads the context with this name as if it were the current one.
    pub(super) fn select(paths: &[PathBuf], name: Option<&str>) -> Result<Self, KubernetesError> {
        let mut merged = Kubeconfig::default();
        for path in paths {
            merged = merged.merge(read_file(path)?).map_err(describe)?;
        }
        if let Some(name) = name {
            if merged.contexts.iter().all(|named| named.name != name) {
                return Err(invalid(&format!("it has no context {name:?}")));
            }
            merged.current_context = Some(name.to_owned());
        }
        let named = merged.contexts.iter().find(|named| Some(&named.name) == merged.current_context.as_ref());
        let context = named.and_then(|named| named.context.clone()).unwrap_or_default();
        merged.clusters.retain(|named| named.name == context.cluster);
        merged.auth_infos.retain(|named| Some(&named.name) == context.user.as_ref());

        let mut current = Self::default();
        current.warn_about_unknown_keys(&merged);
        let mut document = json!(merged);
        let mut is_plain = false;
        if let Some(Value::Object(cluster)) = document.pointer_mut("/clusters/0/cluster") {
            is_plain = text(cluster, "server").is_some_and(|server| server.starts_with("http://"));
            current.read_pem(cluster, "certificate-authority")?;
        }
        // `kube` would send anonymous requests. A server without TLS is `kubectl proxy`, which needs no user.
        if let Some(user) = context.user.filter(|_| merged.auth_infos.is_empty() && !is_plain) {
            return Err(invalid(&format!("it has no user {user:?}")));
        }
        if let Some(Value::Object(user)) = document.pointer_mut("/users/0/user") {
            current.read_identity(user)?;
            read_token(user)?;
            if is_plain && !user.is_empty() {
                current
                    .warnings
                    .push("the server has no TLS, but gets the user's token or password; remove the user".to_owned());
            }
        }
        Ok(Self { document, ..current })
    }

    pub(super) fn name(&self) -> &str {
        self.document["current-context"].as_str().unwrap_or_default()
    }

    /// Returns the client's settings. Call this on a blocking thread.
    pub(super) fn access(&self) -> Result<(Config, Option<Proxy>), KubernetesError> {
        let kubeconfig = from_json(self.document.clone())?;
        let mut proxy = Proxy::of(&kubeconfig)?;
        // This function is `async` but never waits.
        let options = KubeConfigOptions::default();
        let access = Config::from_custom_kubeconfig(kubeconfig, &options);
        let access = tokio::runtime::Handle::current().block_on(access).map_err(describe)?;
        if access.cluster_url.scheme_str() == Some("https") && access.root_cert.as_ref().is_some_and(Vec::is_empty) {
            return Err(invalid("certificate-authority contains no PEM certificate"));
        }
        if proxy.is_none() && self.is_for_person {
            proxy = Proxy::from_env(&access.cluster_url);
        }
        Ok((access, proxy))
    }

    fn warn_about_unknown_keys(&mut self, kubeconfig: &Kubeconfig) {
        let clusters = kubeconfig.clusters.iter().filter_map(|named| Some(&named.cluster.as_ref()?.other));
        let users = kubeconfig.auth_infos.iter().filter_map(|named| Some(&named.auth_info.as_ref()?.other));
        for (key, value) in clusters.chain(users).flatten() {
            // Without a space after its colon, `{token:secret}` is a key that has no value.
            let shown = if value.is_null() { "without a value".to_owned() } else { format!("{key:?}") };
            self.warnings.push(format!("ignoring the unknown key {shown}"));
        }
    }

    fn read_identity(&mut self, user: &mut Settings) -> Result<(), KubernetesError> {
        let has_any = |keys: &[&str]| keys.iter().any(|key| user.contains_key(*key));
        let has_key = has_any(&["client-key", "client-key-data"]);
        if has_any(&["client-certificate", "client-certificate-data"]) {
            if !has_key {
                return Err(invalid("the user has a client-certificate, but client-key is not set"));
            }
            self.read_pem(user, "client-certificate")?;
            return self.read_pem(user, "client-key");
        }
        if has_key && !has_any(&["token", "tokenFile", "exec", "auth-provider", "username"]) {
            return Err(invalid("the user has a client-key, but client-certificate is not set"));
        }
        for key in ["client-key", "client-key-data"] {
            if user.remove(key).is_some() {
                self.warnings.push(format!("ignoring {key}, because client-certificate is not set"));
            }
        }
        Ok(())
    }

    /// Reads a setting that is either a file in `key`, or Base64 in `key-data`.
    fn read_pem(&mut self, settings: &mut Settings, key: &str) -> Result<(), KubernetesError> {
        if let Some(Value::String(data)) = settings.get_mut(&format!("{key}-data")) {
            data.retain(|character| !matches!(character, '\r' | '\n'));
            if settings.contains_key(key) {
                self.warnings.push(format!("ignoring {key}, because {key}-data is also set"));
            }
        } else if let Some(path) = text(settings, key) {
            self.pem_files.push(read(path.as_ref())?);
        }
        Ok(())
    }
}

/// Parses one file, and drops its empty values.
fn read_file(path: &Path) -> Result<Kubeconfig, KubernetesError> {
    // `kube` has no size limit, and only resolves relative paths if it reads the file itself.
    read(path)?;
    let mut kubeconfig = Kubeconfig::read_from(path).map_err(describe)?;
    kubeconfig.current_context.take_if(|name| name.is_empty());
    let resolved_empty_path = path.with_file_name("");
    let is_empty = |text: &str| text.is_empty() || resolved_empty_path.as_os_str() == text;
    let mut document = json!(kubeconfig);
    for (list, kind) in [("clusters", "cluster"), ("users", "user"), ("contexts", "context")] {
        for named in document[list].as_array_mut().into_iter().flatten() {
            if let Some(Value::Object(settings)) = named.get_mut(kind) {
                // `kube` needs these two keys even if they are empty.
                settings.retain(|key, value| {
                    key == "cluster" || key == "password" || !value.as_str().is_some_and(is_empty)
                });
            }
        }
    }
    from_json(document)
}

/// Replaces `tokenFile` with its token.
fn read_token(user: &mut Settings) -> Result<(), KubernetesError> {
    if let Some(Value::String(path)) = user.remove("tokenFile") {
        user.insert("token".to_owned(), read_token_file(path.as_ref())?.into());
    }
    check_token(text(user, "token").unwrap_or_default()).map_err(invalid)
}

fn text<'s>(settings: &'s Settings, key: &str) -> Option<&'s str> {
    settings.get(key)?.as_str()
}

fn from_json(document: Value) -> Result<Kubeconfig, KubernetesError> {
    serde_json::from_value(document).map_err(|_| invalid("a required key is empty"))
}

fn describe(error: KubeconfigError) -> KubernetesError {
    match error {
        // The parser's message quotes the input, which may contain a token.
        KubeconfigError::Parse(_) => invalid("invalid YAML"),
        other => invalid(&root_cause(&other)),
    }
}

fn invalid(reason: &str) -> KubernetesError {
    KubernetesError::Kubeconfig { reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use beamline_node::ErrorChain;

    use super::*;

    /// A folder with a kubeconfig, and the files `full`, `empty` and `huge`.
    struct Folder(tempfile::TempDir);

    impl Folder {
        fn new(cluster: &str, user: &str) -> Folder {
            let folder = Folder(tempfile::tempdir().unwrap());
            let config = format!(
                "current-context: x\ncontexts: [{{name: x, context: {{cluster: x, user: x, namespace: ''}}}}]\n\
                 clusters: [{{name: x, cluster: {{server: 'https://127.0.0.1:1', {cluster}}}}}]\n\
                 users: [{{name: x, user: {{{user}}}}}, {{name: unused, user: {{tokenFile: missing}}}}]"
            );
            for (name, text) in
                [("first", "current-context: ''"), ("config", &config), ("full", "stored\n"), ("empty", "")]
            {
                fs::write(folder.path(name), text).unwrap();
            }
            fs::File::create(folder.path("huge")).unwrap().set_len((64 << 20) + 1).unwrap();
            folder
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn read(&self) -> Result<CurrentContext, KubernetesError> {
            CurrentContext::read(&[self.path("first"), self.path("config")])
        }
    }

    fn access(cluster: &str, user: &str) -> Result<Config, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let _guard = runtime.enter();
        let folder = Folder::new(cluster, user);
        let result = folder.read().and_then(|context| context.access());
        result.map(|(access, _)| access).map_err(|error| ErrorChain(&error).to_string())
    }

    #[test]
    fn empty_values_are_unset() {
        let cluster = "tls-server-name: '', certificate-authority: '', certificate-authority-data: ''";
        let access = access(cluster, "token: '', client-certificate: '', client-key-data: ''").unwrap();
        assert_eq!(access.tls_server_name, None);
        assert_eq!(access.root_cert, None);
        assert_eq!(access.default_namespace, "default");
        assert_eq!(json!(access.auth_info), json!({}));
    }

    #[test]
    fn applies_booleans_and_the_server_name() {
        for (value, expected) in [("true", true), ("True", true), ("yes", true), ("False", false), ("off", false)] {
            let cluster = format!("insecure-skip-tls-verify: {value}, tls-server-name: api");
            let access = access(&cluster, &format!("exec: {{command: x, provideClusterInfo: {value}}}")).unwrap();
            assert_eq!(access.accept_invalid_certs, expected, "{value}");
            assert_eq!(access.auth_info.exec.unwrap().cluster.is_some(), expected, "{value}");
            assert_eq!(access.tls_server_name.as_deref(), Some("api"));
        }
    }

    #[test]
    fn token_file_wins_over_a_token() {
        let access = access("", "token: inline, tokenFile: full").unwrap();
        assert_eq!(json!(access.auth_info), json!({"token": "stored"}));
    }

    #[test]
    fn broken_credentials_do_not_yield_to_other_ones_or_to_none() {
        let mut accepted = Vec::new();
        for (user, reason) in [
            ("token: inline, tokenFile: missing", "missing"),
            ("token: inline, tokenFile: empty", "it is empty"),
            ("tokenFile: empty", "it is empty"),
            ("client-certificate: full, token: inline", "client-key is not set"),
            ("client-key: full", "client-certificate is not set"),
        ] {
            match access("", user) {
                Ok(_) => accepted.push(user),
                Err(error) => assert!(error.contains(reason), "{error}"),
            }
        }
        assert_eq!(accepted, [""; 0]);
    }

    #[test]
    fn user_of_the_context_must_exist() {
        let folder = Folder::new("", "token: inline");
        let text = fs::read_to_string(folder.path("config")).unwrap();
        fs::write(folder.path("config"), text.replace("user: x", "user: typo")).unwrap();
        let error = folder.read().err().expect("an error").to_string();
        assert!(error.ends_with("it has no user \"typo\""), "{error}");
    }

    #[test]
    fn accepts_wrapped_base64() {
        let access = access("", r#"client-key: full, client-certificate-data: "AAAA\nBBBB\n""#).unwrap();
        assert_eq!(access.auth_info.client_certificate_data.as_deref(), Some("AAAABBBB"));
    }

    #[test]
    fn notices_rotated_files() {
        for (cluster, user) in [("certificate-authority: full", ""), ("", "tokenFile: full")] {
            let folder = Folder::new(cluster, user);
            let before = folder.read().unwrap();
            assert!(before == folder.read().unwrap());
            fs::write(folder.path("full"), "rotated\n").unwrap();
            assert!(before != folder.read().unwrap());
        }
    }

    #[test]
    fn refuses_unusable_files() {
        for (cluster, user, reason) in [
            ("certificate-authority: full", "", "no PEM certificate"),
            ("certificate-authority: huge", "", "64 MiB"),
            ("", "client-certificate: full, client-key: huge", "64 MiB"),
            ("", "tokenFile: huge", "64 MiB"),
            ("", "tokenFile: config", "line break"),
            ("", "token: 'hunter2\u{200b}'", "outside ASCII"),
        ] {
            let error = access(cluster, user).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
        let folder = Folder::new("", "");
        assert!(matches!(CurrentContext::read(&[folder.path("huge")]), Err(KubernetesError::File { .. })));
    }

    #[test]
    fn warns_about_ignored_keys_without_their_values() {
        let cluster = "certificate-authority: missing, certificate-authority-data: AAAA, ca: hunter2";
        let context = Folder::new(cluster, "client-key-data: hunter2, token:hunter2, tokenFile: full").read().unwrap();
        let expected = [
            "ignoring the unknown key \"ca\"",
            "ignoring the unknown key without a value",
            "ignoring certificate-authority, because certificate-authority-data is also set",
            "ignoring client-key-data, because client-certificate is not set",
        ];
        assert_eq!(context.warnings, expected);
    }
}
