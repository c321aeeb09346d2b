//! Finds the credentials for AWS. It must never use a later source after a configured one has failed, because that source
//! is another identity. `reqsign`'s default chain does, and it skips a source that is incomplete. So the settings select
//! one source here, and only that one is asked.

use reqsign_aws_v4::{
    AssumeRoleWithWebIdentityCredentialProvider, Credential, DefaultCredentialProvider, ECSCredentialProvider,
    EnvCredentialProvider, IMDSv2CredentialProvider, ProcessCredentialProvider, Profile, ProfileCredentialProvider,
    SSOCredentialProvider,
};
use reqsign_core::{Context, ProvideCredential};

use super::profile;

const KEY_VARIABLES: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
const WEB_IDENTITY_VARIABLES: [&str; 2] = ["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"];
const CONTAINER_VARIABLES: [&str; 4] = [
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];

const STATIC_KEYS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
const SSO_KEYS: [&str; 5] = ["sso_session", "sso_start_url", "sso_region", "sso_account_id", "sso_role_name"];
/// The keys that only have a meaning next to `role_arn`.
const ROLE_KEYS: [&str; 3] = ["source_profile", "credential_source", "web_identity_token_file"];
/// The keys that show that a profile without credentials exists. `reqsign` returns an empty profile for a missing one.
const GENERAL_KEYS: [&str; 9] =
    ["region", "output", "s3", "services", "retry_mode", "max_attempts", "endpoint_url", "ca_bundle", "cli_pager"];

/// The sources of credentials, in the order of the AWS SDKs.
#[derive(Default)]
pub(super) struct CredentialSources {
    /// The default chain is the only way to a profile's role. For such a profile, it tries nothing else.
    role: DefaultCredentialProvider,
    sso: SSOCredentialProvider,
    instance: IMDSv2CredentialProvider,
}

impl CredentialSources {
    /// Returns the credentials of the first source that has any setting, or the reason why there are none.
    pub(super) async fn load(&self, context: &Context) -> Result<Credential, String> {
        let first_set = |names: &[&'static str]| names.iter().copied().find(|name| context.env_var(name).is_some());
        if let Some(name) = first_set(&KEY_VARIABLES) {
            let missing = format!("{name} is set, which needs both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
            return ask(&EnvCredentialProvider::new(), context, "the environment", &missing).await;
        }
        let profile = profile::load(context).await?;
        if let Some(credential) = self.load_from_profile(context, &profile).await? {
            return Ok(credential);
        }
        if let Some(name) = first_set(&WEB_IDENTITY_VARIABLES) {
            let missing = format!(
                "{name} is set, which needs both AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN; \
                 if only your own code reads it, give it another name"
            );
            let provider = AssumeRoleWithWebIdentityCredentialProvider::new();
            return ask(&provider, context, "the web identity", &missing).await;
        }
        if let Some(command) = profile.get("credential_process") {
            let provider = ProcessCredentialProvider::new().with_command(command);
            return ask(&provider, context, "the profile's credential_process", "it returned none").await;
        }
        if let Some(name) = first_set(&CONTAINER_VARIABLES) {
            let missing = format!("{name} is set without AWS_CONTAINER_CREDENTIALS_FULL_URI");
            return ask(&ECSCredentialProvider::new(), context, "the container's role", &missing).await;
        }
        let cause = match self.instance.provide_credential(context).await {
            Ok(Some(credential)) => return Ok(credential),
            Ok(None) => String::new(),
            Err(error) => format!(" ({error})"),
        };
        Err(format!(
            "found no credentials in the environment, in ~/.aws, or for the container or instance{cause}; attach an IAM role"
        ))
    }

    /// Loads a profile's role, keys or SSO account. Returns `None` if it leaves the identity to a later source.
    async fn load_from_profile(&self, context: &Context, profile: &Profile) -> Result<Option<Credential>, String> {
        let first_key = |keys: &[&'static str]| keys.iter().copied().find(|key| profile.get(key).is_some());
        let source = format!("the profile {:?}", profile.name());
        let invalid = |reason: &str| Err(format!("cannot load the credentials of {source}: {reason}"));
        if profile.get("role_arn").is_some() {
            return ask(&self.role, context, &source, "its role has no source").await.map(Some);
        }
        if first_key(&STATIC_KEYS).is_some() {
            let missing = "it needs both aws_access_key_id and aws_secret_access_key, in the same file";
            let credential = ask(&ProfileCredentialProvider::new(), context, &source, missing).await?;
            // Half a pair in the credentials file makes `reqsign` use the pair in the config file.
            let is_selected = profile.get("aws_access_key_id") == Some(&credential.access_key_id)
                && profile.get("aws_secret_access_key") == Some(&credential.secret_access_key);
            return if is_selected { Ok(Some(credential)) } else { invalid(missing) };
        }
        if first_key(&SSO_KEYS).is_some() {
            return ask(&self.sso, context, &source, "its SSO keys must be in the config file").await.map(Some);
        }
        if profile.get("credential_process").is_some() {
            return Ok(None);
        }
        if let Some(key) = first_key(&ROLE_KEYS) {
            return invalid(&format!("it has {key} without role_arn"));
        }
        if profile.get("login_session").is_some() {
            return invalid("login_session is not supported; use a credential_process");
        }
        // Every machine has the default profile, even without files.
        if profile.name() != "default" && first_key(&GENERAL_KEYS).is_none() {
            return invalid(
                "it is not in ~/.aws, or has neither credentials nor a region; correct or unset AWS_PROFILE. \
                 Its section is [profile NAME] in the config file, and [NAME] in the credentials file",
            );
        }
        Ok(None)
    }
}

/// Asks a source that is configured. `missing` is the reason if the source finds its own settings incomplete.
async fn ask(
    provider: &impl ProvideCredential<Credential = Credential>,
    context: &Context,
    source: &str,
    missing: &str,
) -> Result<Credential, String> {
    let reason = match provider.provide_credential(context).await {
        Ok(Some(credential)) => return Ok(credential),
        Ok(None) => missing.to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!("cannot load the credentials of {source}: {reason}"))
}
