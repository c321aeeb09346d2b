//! The identity that `ec2` and `ecs` use, on a machine that has a role of its own. Every endpoint is a mock.

use std::fs;

use super::Setup;
use super::ec2::{KEYS, describe_instances, instance_metadata, setup};
use super::mock::{MockServer, Response};

const ROLE: &str = "arn:aws:iam::123456789012:role/shop";
const REGION: (&str, &str) = KEYS[2];
const PROFILE: (&str, &str) = ("AWS_PROFILE", "shop");
const PAIR: &str = "aws_access_key_id = PROFILE\naws_secret_access_key = hush";

struct Machine {
    ec2: MockServer,
    metadata: MockServer,
    sts: MockServer,
    folder: tempfile::TempDir,
}

impl Machine {
    fn new() -> Machine {
        let sts = MockServer::start(|_, _| {
            let keys = "<AccessKeyId>ASSUMED</AccessKeyId><SecretAccessKey>hush</SecretAccessKey>\
                        <SessionToken>hush</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>";
            let action = "AssumeRoleWithWebIdentity";
            let result = format!("<{action}Result><Credentials>{keys}</Credentials></{action}Result>");
            Response::new(200, format!("<{action}Response>{result}</{action}Response>"))
        });
        let folder = tempfile::tempdir().expect("a folder");
        Machine {
            ec2: MockServer::start(describe_instances),
            metadata: MockServer::start(instance_metadata),
            sts,
            folder,
        }
    }

    fn file(&self, name: &str, text: &str) -> String {
        let path = self.folder.path().join(name);
        fs::write(&path, text).expect("the file should be written");
        path.to_string_lossy().into_owned()
    }

    fn setup(&self, config: &str, credentials: &str, variables: &[(&str, &str)]) -> Setup {
        let config = self.file("config", config);
        let credentials = self.file("credentials", credentials);
        let common = [
            ("AWS_CONFIG_FILE", config.as_str()),
            ("AWS_SHARED_CREDENTIALS_FILE", &credentials),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &self.metadata.url),
            ("AWS_ENDPOINT_URL_STS", &self.sts.url),
            ("AWS_SSO_ENDPOINT", &self.sts.url),
        ];
        setup(&self.ec2, "ec2_tagvalue = 'a & b'", &[&common, variables].concat())
    }

    #[track_caller]
    fn assert_refuses(&self, config: &str, credentials: &str, variables: &[(&str, &str)], expected: &str) {
        self.setup(config, credentials, variables).assert_doctor(&["BL622", expected]);
        assert!(self.ec2.state().requests.is_empty(), "{expected}");
        assert!(self.metadata.state().requests.is_empty(), "{expected}");
    }
}

#[test]
fn broken_variables_do_not_fall_through() {
    let machine = Machine::new();
    let broken = MockServer::start(|_, _| Response::new(404, ""));
    let token = machine.file("token", "hush");
    let folder = machine.folder.path().to_str().unwrap();
    for (source, expected) in [
        (&[("AWS_ROLE_ARN", ROLE), ("AWS_WEB_IDENTITY_TOKEN_FILE", "/nonexistent")][..], "the web identity"),
        (&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", &broken.url)], "the container's role"),
        (&[("AWS_ACCESS_KEY_ID", "KEY")], "AWS_SECRET_ACCESS_KEY"),
        (&[("AWS_PROFILE", "missing")], "missing"),
        (&[("AWS_SECRET_ACCESS_KEY", "hush")], "AWS_ACCESS_KEY_ID"),
        (&[("AWS_SESSION_TOKEN", "hush")], "AWS_ACCESS_KEY_ID"),
        (&[("AWS_ROLE_ARN", ROLE)], "AWS_WEB_IDENTITY_TOKEN_FILE"),
        (&[("AWS_WEB_IDENTITY_TOKEN_FILE", &token)], "AWS_ROLE_ARN"),
        (&[("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &token)], "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
        (&[("AWS_DEFAULT_PROFILE", "missing")], "missing"),
        (&[("AWS_SHARED_CREDENTIALS_FILE", "/nonexistent")], "cannot read /nonexistent (AWS_SHARED_CREDENTIALS_FILE)"),
        (&[("AWS_CONFIG_FILE", folder)], "(AWS_CONFIG_FILE)"),
    ] {
        machine.assert_refuses("", "", &[source, &[REGION]].concat(), expected);
    }
}

#[test]
fn broken_profile_does_not_fall_through() {
    let machine = Machine::new();
    let half = "needs both aws_access_key_id and aws_secret_access_key";
    for (in_config, in_credentials, expected) in [
        ("", "aws_access_key_id = PROFILE\naws_secret_key = hush", half),
        ("aws_secret_access_key = hush", "", half),
        (PAIR, "aws_access_key_id = OTHER", half),
        ("credential_process = /bin/false", "", "the profile's credential_process"),
        ("", "credential_process = /bin/false", "the profile's credential_process"),
        (&format!("role_arn = {ROLE}"), "", "requires source_profile or credential_source"),
        (&format!("role_arn = {ROLE}\nsource_profile = none"), "", "missing source profile 'none'"),
        ("source_profile = default", "", "source_profile without role_arn"),
        ("credential_source = Ec2InstanceMetadata", "", "credential_source without role_arn"),
        ("web_identity_token_file = /nonexistent", "", "web_identity_token_file without role_arn"),
        ("sso_account_id = 123456789012", "", "missing sso_region"),
        ("", "sso_session = work", "must be in the config file"),
        ("login_session = arn:aws:iam::123456789012:user/me", "", "login_session is not supported"),
        (
            "",
            "aws_access_key_id: PROFILE",
            "credentials (AWS_SHARED_CREDENTIALS_FILE): invalid AWS shared configuration",
        ),
    ] {
        let config = format!("[profile shop]\n{in_config}\n");
        machine.assert_refuses(&config, &format!("[shop]\n{in_credentials}\n"), &[REGION, PROFILE], expected);
    }
    // In the config file, a profile's section needs the word `profile`.
    machine.assert_refuses(&format!("[shop]\n{PAIR}"), "", &[REGION, PROFILE], "it is not in ~/.aws");
    machine.assert_refuses("", "[default]\naws_access_key_id = PROFILE", &[REGION], half);
}

#[test]
fn error_in_the_config_file_is_not_a_missing_region() {
    let machine = Machine::new();
    for line in ["  region = eu-west-1", "region: eu-west-1"] {
        let expected = "config (AWS_CONFIG_FILE): invalid AWS shared configuration on line 2";
        machine.assert_refuses(&format!("[default]\n{line}\n"), &format!("[default]\n{PAIR}"), &[], expected);
    }
}

#[test]
fn complete_source_signs_the_queries() {
    let machine = Machine::new();
    let token = machine.file("token", "hush");
    let output = machine.file("output", r#"{"Version": 1, "AccessKeyId": "PROCESS", "SecretAccessKey": "hush"}"#);
    let web_identity = [("AWS_ROLE_ARN", ROLE), ("AWS_WEB_IDENTITY_TOKEN_FILE", &token)];
    for (in_config, in_credentials, variables, key) in [
        ("", PAIR, &[PROFILE][..], "PROFILE"),
        (PAIR, "", &[("AWS_DEFAULT_PROFILE", "shop")], "PROFILE"),
        ("", &format!("credential_process = /bin/cat {output}"), &[PROFILE], "PROCESS"),
        (&format!("role_arn = {ROLE}\nweb_identity_token_file = {token}"), "", &[PROFILE], "ASSUMED"),
        ("", "", &web_identity, "ASSUMED"),
        ("", "", &[PROFILE], "KEY0"),
        ("not a setting", "", &KEYS, "KEY"),
    ] {
        let config = format!("[default]\nregion = eu-west-1\n[profile shop]\nregion = eu-west-1\n{in_config}\n");
        machine.setup(&config, &format!("[shop]\n{in_credentials}\n"), variables).assert_doctor(&["found 2 nodes"]);
        let last = machine.ec2.state().requests.pop().unwrap();
        assert!(last.header("authorization").contains(&format!("={key}/")), "{key}: {last:?}");
    }
}

#[test]
fn variable_that_is_not_utf8_does_no_harm() {
    use std::{ffi::OsStr, os::unix::ffi::OsStrExt};

    let machine = Machine::new();
    let setup = machine.setup("", "", &KEYS);
    let mut command =
        setup.command(&["doctor", "shop@127.0.0.11", "--peer-port", &setup.port, "--only", "strategy", "-v"]);
    command.env("BEAMLINE_CONFIG", setup.file.path()).env("AUTHOR", OsStr::from_bytes(b"Andr\xe9"));
    let output = command.output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("found 2 nodes"), "{output:?}");
}

#[test]
fn names_the_error_of_the_instances_metadata() {
    let machine = Machine::new();
    machine.metadata.state().fault = Some(Response::new(500, ""));
    machine.setup("", "", &[REGION]).assert_doctor(&["BL622", "found no credentials", "IMDS"]);
    machine.setup("", "", &KEYS[..2]).assert_doctor(&["BL626", "cannot use `region`", "IMDS"]);
}

#[test]
fn warns_about_variables_and_the_selected_profile() {
    let config = "[default]\nca_bundle = a\nuse_fips_endpoint = False\ns3 =\n  endpoint_url = b\n\
                  [profile other]\nendpoint_url = b";
    Machine::new().setup(config, "", &[REGION, ("AWS_USE_FIPS_ENDPOINT", "TRUE")]).assert_ignores(&[
        ("WARN", "AWS_USE_FIPS_ENDPOINT is ignored; set the strategy's `endpoint_url`"),
        ("WARN", "the profile's `ca_bundle` is ignored for queries; set AWS_CA_BUNDLE"),
    ]);
}
