//! Access to AWS, shared by the `ec2` and `ecs` strategies.
//!
//! Credentials come from the same places as in the AWS SDKs: `AWS_ACCESS_KEY_ID` and its companions, the profile in
//! `~/.aws` (keys, a role, SSO or a credential process), a web identity token, the container's role, or the instance's
//! role. They are loaded again two minutes before they expire, and whenever AWS rejects them.
//!
//! The first source that has any setting decides. If it is incomplete or fails, that is an error, and no later source is
//! tried. This includes half a pair of keys, `AWS_ROLE_ARN` without a token file, a file that cannot be read, and a
//! profile with `login_session`, which is not supported. A profile that `AWS_PROFILE` or `AWS_DEFAULT_PROFILE` names can
//! leave the credentials to the container or the instance if it sets `region` or `output`.
//!
//! The files are read more strictly than by the AWS CLI. Each setting must have the form `key = value`, and start its line.
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `region` | `AWS_REGION`, else `AWS_DEFAULT_REGION`, else the profile's, else the instance's | the region to query |
//! | `endpoint_url` | `AWS_ENDPOINT_URL_EC2` or `_ECS`, else `AWS_ENDPOINT_URL`, else the region's | the API's address, such as a VPC endpoint |
//! | `deadline` | 10000 | timeout in ms for one request |
//!
//! `AWS_CA_BUNDLE` and `AWS_IGNORE_CONFIGURED_ENDPOINT_URLS` apply. `AWS_USE_FIPS_ENDPOINT`, `AWS_USE_DUALSTACK_ENDPOINT`
//! and a profile's keys for endpoints and CAs are ignored with a warning.
//!
//! See [`service`](super::service) for retries and limits.

mod client;
mod context;
mod credentials;
mod failure;
mod profile;
mod settings;

use std::time::Duration;

pub(super) use client::{Api, AwsClient, Pages};

use super::service::DEFAULT_DEADLINE;
use crate::toml_file::Section;

/// The settings for reaching an AWS API. See the [module documentation](self) for their defaults.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AwsOptions {
    /// The region to query.
    pub region: Option<String>,
    /// The API's address.
    pub endpoint_url: Option<String>,
    /// The time limit for one request.
    pub deadline: Duration,
}

impl Default for AwsOptions {
    fn default() -> Self {
        Self { region: None, endpoint_url: None, deadline: DEFAULT_DEADLINE }
    }
}

impl AwsOptions {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        Self {
            region: section.string("region"),
            endpoint_url: section.string("endpoint_url"),
            deadline: section.deadline().unwrap_or(DEFAULT_DEADLINE),
        }
    }
}
