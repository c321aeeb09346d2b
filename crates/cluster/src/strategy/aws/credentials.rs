//! Finds the credentials for AWS. It must never use a later source after a configured one has failed, because that source
//! is another identity. `reqsign`'s default chain does, so its last four sources are tried here.

use reqsign_aws_v4::{
    AssumeRoleWithWebIdentityCredentialProvider, Credential, DefaultCredentialProvider, ECSCredentialProvider,
    IMDSv2CredentialProvider, ProcessCredentialProvider,
};
use reqsign_core::{Context, ProvideCredentialDyn};

use crate::strategy::service::variable;

const NO_CREDENTIALS: &str =
    "found no credentials in the environment, in ~/.aws, or for the container or instance; attach an IAM role";

type Provider = Box<dyn ProvideCredentialDyn<Credential = Credential>>;

/// The sources of credentials, in the order of the AWS SDKs.
pub(super) struct CredentialSources {
    /// The sources that must be configured to apply, each with its name in messages.
    configured: [(&'static str, Provider); 4],
    instance: Provider,
}

impl CredentialSources {
    pub(super) fn new() -> Self {
        let keys = DefaultCredentialProvider::builder().no_web_identity().no_process().no_ecs().no_imds().build();
        Self {
            configured: [
                ("the profile", Box::new(keys)),
                ("the web identity", Box::new(AssumeRoleWithWebIdentityCredentialProvider::default())),
                ("the profile's credential_process", Box::new(ProcessCredentialProvider::default())),
                ("the container's role", Box::new(ECSCredentialProvider::default())),
            ],
            instance: Box::new(IMDSv2CredentialProvider::default()),
        }
    }

    /// Returns the credentials of the first source that is configured, or the reason why there are none.
    pub(super) async fn load(&self, context: &Context) -> Result<Credential, String> {
        if variable("AWS_ACCESS_KEY_ID").is_some() && variable("AWS_SECRET_ACCESS_KEY").is_none() {
            return Err("AWS_ACCESS_KEY_ID is set without AWS_SECRET_ACCESS_KEY; set both or neither".to_owned());
        }
        if let Some(name) = variable("AWS_PROFILE")
            && !profile_exists(context, &name).await
        {
            return Err(format!(
                "AWS_PROFILE names the profile {name:?}, which is not in ~/.aws; create it or unset the variable"
            ));
        }
        for (source, provider) in &self.configured {
            match provider.provide_credential_dyn(context).await {
                Ok(Some(credential)) => return Ok(credential),
                Ok(None) => {}
                Err(error) => return Err(format!("cannot load the credentials of {source}: {error}")),
            }
        }
        // Outside EC2, the metadata service is unreachable, which only means that this source does not apply.
        self.instance.provide_credential_dyn(context).await.ok().flatten().ok_or_else(|| NO_CREDENTIALS.to_owned())
    }
}

/// Returns whether either file has a section for the profile. `reqsign` treats a missing profile as an empty one.
async fn profile_exists(context: &Context, name: &str) -> bool {
    for (setting, default) in
        [("AWS_CONFIG_FILE", "~/.aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")]
    {
        let path = variable(setting).unwrap_or_else(|| default.to_owned());
        let Some(path) = context.expand_home_dir(&path) else { continue };
        let text = context.file_read_as_string(&path).await.unwrap_or_default();
        let headers = text.lines().filter_map(|line| line.split_once('[')?.1.split_once(']'));
        if headers.map(|(header, _)| header.trim()).any(|header| header.trim_start_matches("profile ").trim() == name) {
            return true;
        }
    }
    // Every machine has the default profile, even without files.
    name == "default"
}
