//! The options of an `-ssl_dist_optfile`. One that is unknown is refused, because it might be a security check.

use std::path::{Path, PathBuf};

use rustls::SupportedProtocolVersion;
use rustls::version::{TLS12, TLS13};

use super::records::RENEGOTIATE_AT;
use super::syntax::{self, Expression, LineError, Value};

/// Options that only tune OTP's implementation.
const IGNORED: [&str; 14] = [
    "ciphers",
    "client_renegotiation",
    "depth",
    "dhfile",
    "hibernate_after",
    "honor_cipher_order",
    "honor_ecc_order",
    "key_update_at",
    "ktls",
    "log_alert",
    "log_level",
    "reuse_sessions",
    "secure_renegotiate",
    "session_tickets",
];

/// The function that makes OTP accept wildcard certificates, as rustls always does.
const WILDCARD_MATCH: &str = "public_key:pkix_verify_hostname_match_fun(https)";

/// With a lower `renegotiate_at`, connecting alone could use up the records.
const MIN_RENEGOTIATE_AT: u64 = 100;

pub(super) struct Options {
    pub(super) server: Role,
    pub(super) client: Role,
}

/// The options for either accepting or dialing.
#[derive(Clone)]
pub(super) struct Role {
    pub(super) certificate: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    pub(super) ca: Option<PathBuf>,
    /// If set, `ca` is set too.
    verifies: bool,
    pub(super) requires_certificate: bool,
    /// Never empty.
    pub(super) versions: Vec<&'static SupportedProtocolVersion>,
    pub(super) host_check: HostCheck,
    pub(super) renegotiate_at: u64,
}

/// The name that a dialed node's certificate must have.
#[derive(Clone)]
pub(super) enum HostCheck {
    NodeHost,
    Fixed(String),
    Disabled,
}

impl Options {
    pub(super) fn mutual(certificate: &Path, key: &Path, ca: &Path) -> Options {
        let [certificate, key, ca] = [certificate, key, ca].map(|path| Some(path.to_owned()));
        let role = Role { certificate, key, ca, ..Role::new(true) };
        Options { server: role.clone(), client: role }
    }

    pub(super) fn parse(text: &str) -> Result<Options, LineError> {
        let file = syntax::parse(text)?;
        let mut options = Options { server: Role::new(false), client: Role::new(true) };
        for_each_pair(&file, |name, section| {
            let role = match name {
                "server" => &mut options.server,
                "client" => &mut options.client,
                _ => return Err(section.error(format!("expected server or client, not {name}"))),
            };
            let mut demands_certificate = false;
            for_each_pair(section, |option, value| {
                demands_certificate |= option == "fail_if_no_peer_cert" && value.word() == Some("true");
                role.set(option, value)
            })?;
            if demands_certificate && !role.verifies {
                return Err(section.error("fail_if_no_peer_cert has no effect without {verify, verify_peer}"));
            }
            role.check_ca(name, section)
        })?;
        // The client section may be missing.
        options.client.check_ca("client", &file)?;
        Ok(options)
    }
}

fn for_each_pair(
    list: &Expression,
    mut apply: impl FnMut(&str, &Expression) -> Result<(), LineError>,
) -> Result<(), LineError> {
    let mut seen = Vec::new();
    for item in list.list().ok_or_else(|| list.error("expected a literal list of options"))? {
        let (name, value) = item.pair().ok_or_else(|| item.error("expected {Name, Value}"))?;
        if seen.contains(&name) {
            return Err(item.error(format!("{name} appears twice; remove one")));
        }
        seen.push(name);
        apply(name, value)?;
    }
    Ok(())
}

impl Role {
    fn new(verifies: bool) -> Role {
        Role {
            certificate: None,
            key: None,
            ca: None,
            verifies,
            requires_certificate: true,
            versions: vec![&TLS13, &TLS12],
            host_check: HostCheck::NodeHost,
            renegotiate_at: RENEGOTIATE_AT,
        }
    }

    /// Returns the CA file that peers are checked against, or `None` with `verify_none`.
    pub(super) fn trusted_ca(&self) -> Option<&Path> {
        self.ca.as_deref().filter(|_| self.verifies)
    }

    fn check_ca(&self, name: &str, section: &Expression) -> Result<(), LineError> {
        if self.verifies && self.ca.is_none() {
            let advice = "add it, or set {verify, verify_none} to accept any certificate";
            return Err(section.error(format!("the {name} options have no cacertfile; {advice}")));
        }
        Ok(())
    }

    fn set(&mut self, name: &str, value: &Expression) -> Result<(), LineError> {
        let takes = |wanted: &str| match value.value {
            Value::Code(_) => value.error(format!("{name} takes {wanted}; Beamline does not evaluate expressions")),
            _ => value.error(format!("{name} takes {wanted}")),
        };
        let text = || match &value.value {
            Value::Text(text) => Ok(text.clone()),
            _ => Err(takes("a string in double quotes")),
        };
        let choice = |yes: &str, no: &str| {
            let word = value.word().filter(|word| [yes, no].contains(word));
            word.map(|word| word == yes).ok_or_else(|| takes(&format!("{yes} or {no}")))
        };
        match name {
            "certfile" => self.certificate = Some(text()?.into()),
            "keyfile" => self.key = Some(text()?.into()),
            "cacertfile" => self.ca = Some(text()?.into()),
            "verify" => self.verifies = choice("verify_peer", "verify_none")?,
            "fail_if_no_peer_cert" => self.requires_certificate = choice("true", "false")?,
            "versions" => self.versions = versions(value).ok_or_else(|| takes("a list with 'tlsv1.3' or 'tlsv1.2'"))?,
            "server_name_indication" if value.word() == Some("disable") => self.host_check = HostCheck::Disabled,
            "server_name_indication" => self.host_check = HostCheck::Fixed(text()?),
            "renegotiate_at" => {
                let count = value.word().and_then(|word| word.replace('_', "").parse::<u64>().ok());
                let count = count.filter(|count| *count >= MIN_RENEGOTIATE_AT);
                self.renegotiate_at =
                    count.ok_or_else(|| takes(&format!("a number from {MIN_RENEGOTIATE_AT}")))?.min(RENEGOTIATE_AT);
            }
            "customize_hostname_check" => for_each_pair(value, |key, function| match &function.value {
                Value::Code(code) if key == "match_fun" && code == WILDCARD_MATCH => Ok(()),
                _ => Err(takes(&format!("only [{{match_fun, {WILDCARD_MATCH}}}]"))),
            })?,
            "crl_check" if value.word() == Some("false") => {}
            "password" => return Err(value.error("password is not supported; decrypt the key with `openssl pkey`")),
            _ if IGNORED.contains(&name) => {}
            _ => return Err(value.error(format!("{name} is not supported; give this node a file without it"))),
        }
        Ok(())
    }
}

fn versions(list: &Expression) -> Option<Vec<&'static SupportedProtocolVersion>> {
    let mut versions = Vec::new();
    for item in list.list()? {
        match item.word()? {
            "tlsv1.3" => versions.push(&TLS13),
            "tlsv1.2" => versions.push(&TLS12),
            "tlsv1.1" | "tlsv1" => {}
            _ => return None,
        }
    }
    (!versions.is_empty()).then_some(versions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_literals_and_skips_tuning() {
        let text = r#"%% coding: utf-8
            [{server, [{certfile, "/a%" "/b\\c"}, {ciphers, ssl:cipher_suites(all, 'tlsv1.2')}]}, % why
             {client, [{cacertfile, <<"ca">>}, {versions, ['tlsv1.2', tlsv1]},
                {customize_hostname_check, [{match_fun, public_key:pkix_verify_hostname_match_fun( https )}]}]}]."#;
        let Options { server, client } = Options::parse(text).unwrap();
        assert_eq!(server.certificate, Some(r"/a%/b\c".into()));
        assert_eq!((server.trusted_ca(), client.trusted_ca()), (None, Some(Path::new("ca"))));
        assert_eq!(client.versions, [&TLS12]);
    }

    #[test]
    fn refuses_options_by_name_and_line() {
        for (option, expected) in [
            ("{verify_fun, {fun m:f/3, []}}", "verify_fun is not supported"),
            ("{crl_check, true}", "crl_check is not supported"),
            (r#"{password, "hush"}"#, "password is not supported"),
            (r#"{certfile, os:getenv("X") ++ "/a"}"#, "certfile takes a string"),
            ("{versions, [tlsv1]}", "versions takes"),
            ("{verify, verify_peer}", "server options have no cacertfile"),
            ("{fail_if_no_peer_cert, true}", "has no effect"),
            ("{depth, 1}, {depth, 2}", "depth appears twice"),
            ("{customize_hostname_check, [{match_fun, fun m:f/2}]}", "customize_hostname_check takes"),
            ("{depth, 1},", "syntax error"),
            (&"[".repeat(100_000), "nested too deeply"),
        ] {
            let LineError { line, reason } = Options::parse(&format!("[\n{{server, [{option}]}}].")).err().unwrap();
            assert!(line == 2 && reason.contains(expected) && !reason.contains("hush"), "{line}: {reason}");
        }
    }

    proptest::proptest! {
        #[test]
        fn rejects_junk_without_panicking(text in r#"\[[\[\]{}(),.%"'\\<>aé1 \n]{0,40}"#) {
            let error = Options::parse(&text).err().unwrap();
            assert!(error.line <= text.split('\n').count());
        }
    }
}
