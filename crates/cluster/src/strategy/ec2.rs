//! Finds the running EC2 instances that have a tag, like `libcluster_ec2`. Requires the cargo feature `ec2`.
//!
//! Use it when each instance runs one node named `PREFIX@ADDRESS`. The role needs `ec2:DescribeInstances`.
//!
//! ```toml
//! [topologies.shop]
//! strategy = "ec2"                # or "ClusterEC2.Strategy.Tags"
//! config.ec2_tagname = "cluster"
//! config.ec2_tagvalue = "shop"
//! config.app_prefix = "shop"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `ec2_tagname` | none, required | the name of the tag |
//! | `ec2_tagvalue` | this instance's value, read once a minute | the value of the tag; `*` and `?` are wildcards |
//! | `app_prefix` | `"app"` | the part of the node names before the `@` |
//! | `ip_type` | `"private"` | the part after the `@`: `"private"`, `"public"` or `"private_dns"` |
//! | `polling_interval` | 5000 | ms between an answer and the next query |
//! | `show_debug` | | accepted for compatibility but ignored |
//! | `region`, `endpoint_url`, `deadline` | | see [`aws`](super::aws) |
//!
//! The node of an instance that is shutting down is neither dialed nor disconnected, so it can finish its work.
//!
//! In Rust: `Ec2::new("shop", "cluster")`.

use std::{sync::Arc, time::Duration};

use serde::Deserialize;
use tokio::time::Instant;

use super::{
    Running, StartFailure, Strategy,
    aws::{Api, AwsClient, AwsOptions, Pages},
    service::{
        ExternalError, Probe, ProbeContext,
        poll::{self, DEFAULT_INTERVAL, Directory, check_basename},
    },
};
use crate::{Reports, reports::Answer, toml_file::Section};

const API: Api =
    Api { service: "EC2", id: "ec2", content_type: "application/x-www-form-urlencoded", target: None, parse_error };

/// How long this instance's own tag value is reused.
const TAG_LIFETIME: Duration = Duration::from_secs(60);

/// The `ec2` strategy. The fields match `libcluster_ec2`'s keys. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Ec2 {
    /// The name of the tag.
    pub tagname: String,
    /// The value of the tag. `None` uses this instance's value.
    pub tagvalue: Option<String>,
    /// The part of the node names before the `@`.
    pub app_prefix: String,
    /// The part of the node names after the `@`.
    pub ip_type: IpType,
    /// The delay between an answer and the next query.
    pub polling_interval: Duration,
    /// The region, endpoint and timeout.
    pub aws: AwsOptions,
}

/// The address of an instance that its node name contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum IpType {
    /// The private IPv4 address.
    Private,
    /// The public IPv4 address.
    Public,
    /// The private DNS name.
    PrivateDns,
}

impl Ec2 {
    /// Creates a strategy that finds a node named `app_prefix` on each instance whose tag `tagname` has the same value
    /// as on this instance.
    pub fn new(app_prefix: impl Into<String>, tagname: impl Into<String>) -> Self {
        Self {
            tagname: tagname.into(),
            tagvalue: None,
            app_prefix: app_prefix.into(),
            ip_type: IpType::Private,
            polling_interval: DEFAULT_INTERVAL,
            aws: AwsOptions::default(),
        }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        section.reject("ip_to_nodename", "is a function and cannot be set in a file; use `app_prefix` and `ip_type`");
        section.boolean("show_debug");
        let ip_types = [("private", IpType::Private), ("public", IpType::Public), ("private_dns", IpType::PrivateDns)];
        let tagname = section.required_string("ec2_tagname", "the name of a tag");
        let config = Self {
            tagvalue: section.string("ec2_tagvalue"),
            app_prefix: section.string("app_prefix").unwrap_or_else(|| "app".to_owned()),
            ip_type: section.choice("ip_type", &ip_types).unwrap_or(IpType::Private),
            polling_interval: section.milliseconds("polling_interval").unwrap_or(DEFAULT_INTERVAL),
            aws: AwsOptions::read(section),
            tagname: tagname?,
        };
        super::service::check(section, check_basename("app_prefix", &config.app_prefix))?;
        Some(Arc::new(config))
    }

    fn directory(&self) -> Result<Instances, ExternalError> {
        check_basename("app_prefix", &self.app_prefix)?;
        Ok(Instances { config: self.clone(), client: AwsClient::new(&API, self.aws.clone()), own_tag: None })
    }
}

impl Strategy for Ec2 {
    fn name(&self) -> &str {
        "ClusterEC2.Strategy.Tags"
    }

    fn prunes(&self) -> bool {
        false
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        Ok(poll::run(self.directory()?, reports, self.polling_interval))
    }

    fn probe(&self, _context: ProbeContext) -> Option<Probe> {
        Some(poll::probe(self.directory()))
    }
}

struct Instances {
    config: Ec2,
    client: AwsClient,
    /// This instance's tag value as a filter, and when it was read.
    own_tag: Option<(String, Instant)>,
}

impl Directory for Instances {
    async fn list(&mut self) -> Result<Answer, ExternalError> {
        let filter = format!("tag:{}", self.config.tagname);
        let value = self.tag_value().await?;
        let parameters = [
            ("Filter.1.Name", filter.as_str()),
            ("Filter.1.Value.1", &value),
            ("Filter.2.Name", "instance-state-name"),
            ("Filter.2.Value.1", "running"),
            ("Filter.2.Value.2", "shutting-down"),
            ("Filter.2.Value.3", "stopping"),
            ("MaxResults", "500"),
        ];
        let instances = self.describe(&parameters).await?;
        let mut answer = Answer::default();
        for instance in &instances {
            let host = match self.config.ip_type {
                IpType::Private => &instance.private_ip_address,
                IpType::Public => &instance.ip_address,
                IpType::PrivateDns => &instance.private_dns_name,
            };
            match (format!("{}@{host}", self.config.app_prefix).parse(), instance.instance_state.name.as_str()) {
                (Ok(node), "running") => drop(answer.nodes.insert(node)),
                (Ok(node), state) => answer.hold(node, format!("its instance is in the state `{state}`")),
                (Err(_), _) => {
                    let reason = "it lacks the address that `ip_type` selects".to_owned();
                    answer.skipped.insert(instance.instance_id.clone(), reason);
                }
            }
        }
        if !answer.is_empty() {
            return Ok(answer);
        }
        let region = self.client.region().await?;
        let tag = format!("{}={value}", self.config.tagname);
        let reason = if instances.is_empty() {
            format!("no running instance in {region} has the tag {tag}")
        } else {
            format!("no instance with the tag {tag} has the address that `ip_type` selects")
        };
        Err(ExternalError::Empty { service: API.service, reason })
    }
}

impl Instances {
    async fn tag_value(&mut self) -> Result<String, ExternalError> {
        match (&self.config.tagvalue, &self.own_tag) {
            (Some(value), _) => return Ok(value.clone()),
            (None, Some((value, read_at))) if read_at.elapsed() < TAG_LIFETIME => return Ok(value.clone()),
            _ => {}
        }
        let missing = |cause: &str| ExternalError::Setting {
            key: "ec2_tagvalue",
            reason: format!("it is not set, and {cause}; set it to the tag's value"),
        };
        let id = self.client.instance_metadata("instance-id").await;
        let id = id.ok_or_else(|| missing("no instance metadata was found"))?;
        let instances = self.describe(&[("InstanceId.1", &id)]).await?;
        let name = &self.config.tagname;
        let tag = instances.iter().flat_map(|instance| &instance.tag_set.item).find(|tag| tag.key == *name);
        let value = &tag.ok_or_else(|| missing(&format!("this instance has no tag {name:?}")))?.value;
        let literal = value.replace('\\', r"\\").replace('*', r"\*").replace('?', r"\?");
        self.own_tag = Some((literal.clone(), Instant::now()));
        Ok(literal)
    }

    /// Calls `DescribeInstances`, and returns the instances of all pages.
    async fn describe(&mut self, parameters: &[(&str, &str)]) -> Result<Vec<Instance>, ExternalError> {
        let mut instances = Vec::new();
        let mut pages = Pages::default();
        loop {
            let body = form_urlencoded::Serializer::new(String::new())
                .extend_pairs([("Action", "DescribeInstances"), ("Version", "2016-11-15")])
                .extend_pairs(parameters)
                .extend_pairs(pages.token.iter().map(|token| ("NextToken", token)))
                .finish();
            let response = self.client.call("DescribeInstances", body.into()).await?;
            let page: Page = quick_xml::de::from_reader(&*response).map_err(|error| ExternalError::Query {
                service: API.service,
                reason: format!("unexpected response: {error}"),
            })?;
            instances.extend(page.reservation_set.item.into_iter().flat_map(|group| group.instances_set.item));
            if !pages.advance(&API, page.next_token)? {
                return Ok(instances);
            }
        }
    }
}

/// A list in EC2's XML.
#[derive(Deserialize)]
struct Set<T> {
    #[serde(default = "Vec::new")]
    item: Vec<T>,
}

impl<T> Default for Set<T> {
    fn default() -> Self {
        Self { item: Vec::new() }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    /// Required, so that another document is not mistaken for an empty list.
    reservation_set: Set<Reservation>,
    next_token: Option<String>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct Reservation {
    instances_set: Set<Instance>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct Instance {
    instance_id: String,
    instance_state: State,
    private_ip_address: String,
    ip_address: String,
    private_dns_name: String,
    tag_set: Set<Tag>,
}

#[derive(Deserialize, Default)]
struct State {
    name: String,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Tag {
    key: String,
    value: String,
}

fn parse_error(body: &[u8]) -> Option<(String, String)> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Response {
        errors: Errors,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Errors {
        error: Vec<Error>,
    }
    #[derive(Deserialize, Default)]
    #[serde(rename_all = "PascalCase", default)]
    struct Error {
        code: String,
        message: String,
    }
    let response: Response = quick_xml::de::from_reader(body).ok()?;
    response.errors.error.into_iter().next().map(|error| (error.code, error.message))
}
