//! Combines the strategy's keys with the variables of Consul's own client. A request for TLS must never end in plain text.

use std::path::Path;

use beamline_node::internal::precedence::{IgnoredSetting, first_value};
use beamline_util::text::decode;
use http::{Uri, uri::Authority};

use super::Consul;
use crate::strategy::service::{ExternalError, SslOptions};
use crate::strategy::settings_file;

pub(super) const TOKEN_FILE: &str = "CONSUL_HTTP_TOKEN_FILE";
const ADDRESS: &str = "CONSUL_HTTP_ADDR";
const VERIFY: &str = "CONSUL_HTTP_SSL_VERIFY";
const TLS_VARIABLES: [&str; 4] = ["CONSUL_CACERT", "CONSUL_CLIENT_CERT", "CONSUL_CLIENT_KEY", "CONSUL_TLS_SERVER_NAME"];
const UNSUPPORTED: [(&str, &str); 2] = [
    ("CONSUL_CAPATH", "put the CAs in one file, and set CONSUL_CACERT"),
    ("CONSUL_HTTP_AUTH", "Beamline does not support basic authentication"),
];

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// How to reach the agent.
pub(super) struct Settings {
    /// The agent's URL, without a trailing slash.
    pub(super) base_url: String,
    pub(super) tls: SslOptions,
    /// They name settings without showing their values.
    pub(super) warnings: Vec<String>,
    /// The variables that lose to a key or to another variable.
    pub(super) overridden: Vec<IgnoredSetting>,
}

impl Settings {
    pub(super) fn new(config: &Consul, variable: Variables<'_>) -> Result<Settings, ExternalError> {
        let mut overridden = Vec::new();
        let addresses = [
            ("the strategy's `base_url`", config.base_url.as_deref().map(|url| base_url("base_url", url, variable))),
            (ADDRESS, variable(ADDRESS).map(|address| base_url(ADDRESS, &address, variable))),
        ];
        let address = first_value(addresses, &mut overridden);
        let base_url = address.unwrap_or_else(|| base_url(ADDRESS, "localhost:8500", variable))?;
        let has_other_agent = !overridden.is_empty();
        let mut warnings = Vec::new();
        let mut ignore = |name: &str, advice: &str| {
            if variable(name).is_some() {
                warnings.push(format!("{name} is ignored; {advice}"));
            }
        };
        for (name, advice) in UNSUPPORTED {
            ignore(name, advice);
        }
        if let Some(used) = &config.ssl_opts {
            let other = tls_from_variables(variable);
            let differences = [
                used.cacertfile != other.cacertfile,
                used.certfile != other.certfile,
                used.keyfile != other.keyfile,
                used.server_name_indication != other.server_name_indication,
                used.verify_none != other.verify_none,
            ];
            for (name, differs) in TLS_VARIABLES.into_iter().chain([VERIFY]).zip(differences) {
                if differs {
                    ignore(name, "`ssl_opts` takes precedence");
                }
            }
        } else if variable(VERIFY).is_some_and(|text| parse_boolean(&text).is_none()) {
            ignore(VERIFY, "it must be true or false");
        }
        let mut tls = config.ssl_opts.clone().unwrap_or_else(|| tls_from_variables(variable));
        if base_url.starts_with("http://") {
            if tls != SslOptions::default() {
                warnings.push("the TLS settings are ignored; use an https address or set CONSUL_HTTP_SSL=true".into());
            }
        } else if tls.verify_none && config.ssl_opts.is_none() {
            warnings.push(format!("{VERIFY} is false, so anyone on the network path can pose as the agent"));
        }
        if tls.keyfile.is_some() && tls.certfile.is_none() {
            warnings.push("the client's key is ignored; set `certfile` or CONSUL_CLIENT_CERT too".into());
        }
        tls.verify_none |= config.disable_verify_ssl;
        if base_url.starts_with("https://") {
            overridden.extend(overridden_tls(config, variable));
        }
        overridden.extend(overridden_tokens(config, has_other_agent, variable));
        Ok(Settings { base_url, tls, warnings, overridden })
    }
}

/// Returns the TLS variables that an https address or `disable_verify_ssl?` overrides.
fn overridden_tls(config: &Consul, variable: Variables<'_>) -> Vec<IgnoredSetting> {
    let mut ignored = Vec::new();
    let boolean = |name| variable(name).as_deref().and_then(parse_boolean);
    if boolean("CONSUL_HTTP_SSL") == Some(false) {
        ignored.push(IgnoredSetting::new("CONSUL_HTTP_SSL", "the https address"));
    }
    if config.disable_verify_ssl && boolean(VERIFY) == Some(true) {
        ignored.push(IgnoredSetting::new(VERIFY, "the strategy's `disable_verify_ssl?`"));
    }
    ignored
}

/// Returns the tokens that are set, each with its source. The first one wins, as in Consul's own tools.
/// `in_file` is the text of the token file.
pub(super) fn tokens(config: &Consul, in_file: Option<&str>, variable: Variables<'_>) -> Vec<(&'static str, String)> {
    let sources = [
        ("the strategy's `access_token`", config.access_token.as_ref().map(|token| clean_token(token.expose()))),
        (TOKEN_FILE, in_file.map(clean_token).filter(|token| !token.is_empty())),
        ("CONSUL_HTTP_TOKEN", variable("CONSUL_HTTP_TOKEN").as_deref().map(clean_token)),
    ];
    sources.into_iter().filter_map(|(source, token)| Some((source, token?))).collect()
}

fn overridden_tokens(config: &Consul, has_other_agent: bool, variable: Variables<'_>) -> Vec<IgnoredSetting> {
    // A pipe cannot be read twice.
    let file = variable(TOKEN_FILE).filter(|path| Path::new(path).is_file());
    let in_file = file.and_then(|path| settings_file::read_text(path.as_ref()).ok());
    let tokens = tokens(config, in_file.as_deref(), variable);
    let Some(((winner, used), others)) = tokens.split_first() else { return Vec::new() };
    let losers = others.iter().filter(|(_, token)| token != used);
    // Another agent is expected to have another token.
    let report = if has_other_agent { IgnoredSetting::new } else { IgnoredSetting::secret };
    losers.map(|(source, _)| report(&format!("the token in {source}"), winner)).collect()
}

/// Removes what an editor or a shell adds to a token. A variable that was filled from a file still has its byte order mark.
fn clean_token(text: &str) -> String {
    decode(text.as_bytes()).lossy().trim().to_owned()
}

fn tls_from_variables(variable: Variables<'_>) -> SslOptions {
    let [authority, certificate, key, server_name] = TLS_VARIABLES.map(variable);
    let mut tls = SslOptions::default();
    tls.cacertfile = authority.map(Into::into);
    tls.certfile = certificate.map(Into::into);
    tls.keyfile = key.map(Into::into);
    // Consul allows a port after the name.
    tls.server_name_indication = server_name.map(|name| match name.parse::<Authority>() {
        Ok(address) => address.host().trim_matches(['[', ']']).to_owned(),
        Err(_) => name,
    });
    tls.verify_none = variable(VERIFY).as_deref().and_then(parse_boolean) == Some(false);
    tls
}

const URL_RULE: &str = "it must be an http or https URL without a query";

/// As in Consul's client, the scheme is optional, and either it or `CONSUL_HTTP_SSL` is enough to turn TLS on.
fn base_url(key: &'static str, address: &str, variable: Variables<'_>) -> Result<String, ExternalError> {
    let invalid_url = || ExternalError::Setting { key, reason: URL_RULE.to_owned() };
    let (scheme, rest) = address.split_once("://").unwrap_or(("http", address));
    let wants_tls = variable("CONSUL_HTTP_SSL").as_deref().map_or(Some(false), parse_boolean);
    let scheme = match (scheme.to_ascii_lowercase().as_str(), wants_tls) {
        ("https", _) | ("http", Some(true)) => "https",
        ("http", Some(false)) => "http",
        ("http", None) => {
            return Err(ExternalError::Setting { key: "CONSUL_HTTP_SSL", reason: "it must be true or false".into() });
        }
        _ => return Err(invalid_url()),
    };
    let url = format!("{scheme}://{}", rest.trim_end_matches('/'));
    match url.parse::<Uri>() {
        Ok(uri) if uri.query().is_none() => Ok(url),
        _ => Err(invalid_url()),
    }
}

/// Accepts the forms of Go's `strconv.ParseBool`. Consul takes anything else for false, which is only safe for a clear no.
fn parse_boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "1" | "t" | "true" => Some(true),
        "0" | "f" | "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

pub(super) fn invalid_url() -> ExternalError {
    ExternalError::Setting { key: "base_url", reason: URL_RULE.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(config: &Consul, variables: &[(&str, &str)]) -> Result<Settings, ExternalError> {
        Settings::new(config, &|name| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned()))
    }

    #[test]
    fn request_for_tls_is_applied_or_refused() {
        let url = |ssl, address| {
            let settings = resolve(&Consul::new("shop"), &[("CONSUL_HTTP_SSL", ssl), ("CONSUL_HTTP_ADDR", address)]);
            settings.ok().map(|settings| settings.base_url)
        };
        for address in ["agent:1", "http://agent:1/", "HTTP://agent:1"] {
            for ssl in ["1", "t", "T", "true", "True", "TRUE", "true\r"] {
                assert_eq!(url(ssl, address).unwrap(), "https://agent:1");
            }
            for ssl in ["0", "F", "False", "off"] {
                assert_eq!(url(ssl, address).unwrap(), "http://agent:1");
            }
            assert_eq!(url("yes", address), None);
        }
        assert_eq!(url("false", "https://agent:1").unwrap(), "https://agent:1");
        assert_eq!(url("true", "unix:///agent"), None);
    }

    #[test]
    fn only_a_clear_no_turns_verification_off() {
        for (value, verify_none, warnings) in [("False", true, 1), ("True", false, 0), ("yes", false, 1)] {
            let variables = [("CONSUL_HTTP_SSL", "1"), (VERIFY, value), ("CONSUL_TLS_SERVER_NAME", "agent:8501")];
            let settings = resolve(&Consul::new("shop"), &variables).unwrap();
            assert_eq!((settings.tls.verify_none, settings.warnings.len()), (verify_none, warnings), "{value}");
            assert_eq!(settings.tls.server_name_indication.unwrap(), "agent");
        }
    }

    #[test]
    fn tls_variables_are_only_named_if_they_differ() {
        let mut config = Consul::new("shop");
        let mut tls = SslOptions::default();
        tls.cacertfile = Some("ca.pem".into());
        config.ssl_opts = Some(tls);
        config.base_url = Some("https://agent:1".into());
        let same =
            resolve(&config, &[("CONSUL_CACERT", "ca.pem"), (VERIFY, "true"), ("CONSUL_HTTP_SSL", "1")]).unwrap();
        assert_eq!((same.warnings.len(), same.overridden.len()), (0, 0));
        config.disable_verify_ssl = true;
        let other =
            resolve(&config, &[("CONSUL_CACERT", "b.pem"), (VERIFY, "true"), ("CONSUL_HTTP_SSL", "0")]).unwrap();
        assert_eq!(other.warnings, ["CONSUL_CACERT is ignored; `ssl_opts` takes precedence"]);
        assert_eq!(
            Vec::from_iter(other.overridden.iter().map(ToString::to_string)),
            [
                "ignoring CONSUL_HTTP_SSL, because the https address takes precedence",
                "ignoring CONSUL_HTTP_SSL_VERIFY, because the strategy's `disable_verify_ssl?` takes precedence"
            ]
        );
    }

    #[test]
    fn names_ignored_settings_without_their_values() {
        let mut config = Consul::new("shop");
        let variables = ["CONSUL_CAPATH", "CONSUL_HTTP_AUTH", "CONSUL_CLIENT_KEY"].map(|name| (name, "hunter2"));
        let text = resolve(&config, &variables).unwrap().warnings.join("\n");
        for expected in ["CONSUL_CAPATH", "CONSUL_HTTP_AUTH", "the TLS settings", "the client's key"] {
            assert!(text.contains(expected), "{text}");
        }
        assert!(!text.contains("hunter2"), "{text}");
        config.ssl_opts = Some(SslOptions::default());
        let settings = resolve(&config, &[(VERIFY, "false")]).unwrap();
        assert!(!settings.tls.verify_none);
        assert_eq!(settings.warnings, ["CONSUL_HTTP_SSL_VERIFY is ignored; `ssl_opts` takes precedence"]);
    }
}
