//! Finds the running tasks of ECS services, like `libcluster_ecs`. Requires the cargo feature `ecs`.
//!
//! Use it when the tasks run in `awsvpc` network mode, each with one node named `PREFIX@ADDRESS`. The task role needs
//! `ecs:ListTasks` and `ecs:DescribeTasks`.
//!
//! ```toml
//! [topologies.shop]
//! strategy = "ecs"                # or "ClusterEcs.Strategy"
//! config.cluster = "main"
//! config.service_name = "shop"
//! config.app_prefix = "shop"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `cluster` | none, required | the name or ARN of the ECS cluster |
//! | `service_name` | none, required | a service's name, or a list of names |
//! | `app_prefix` | `"app"` | the part of the node names before the `@` |
//! | `polling_interval` | 5000 | ms between an answer and the next query |
//! | `region`, `endpoint_url`, `deadline` | | see [`aws`](super::aws) |
//!
//! If no service has that exact name, it is a regular expression, as in `libcluster_ecs`. It then selects every service
//! whose name it matches, which also needs `ecs:ListServices`. A pattern with `/` or `arn:` is matched against the ARN.
//!
//! The node of a task that is stopping is neither dialed nor disconnected, so it can finish its work.
//!
//! In Rust: `Ecs::new("shop", "main", ["shop"])`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use beamline_proto::NodeName;
use regex_lite::Regex;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{
    Running, StartFailure, Strategy,
    aws::{Api, AwsClient, AwsOptions, Pages},
    service::{
        ExternalError, Probe, ProbeContext,
        http::parse_json,
        poll::{self, DEFAULT_INTERVAL, Directory, check_basename},
    },
};
use crate::{Reports, reports::Answer, toml_file::Section};

const API: Api = Api {
    service: "ECS",
    id: "ecs",
    content_type: "application/x-amz-json-1.1",
    target: Some("AmazonEC2ContainerServiceV20141113"),
    parse_error,
};

/// The most items that ECS lists or describes in one call.
const PAGE_SIZE: usize = 100;

const STOPPING: &str = "its task is stopping";

/// The `ecs` strategy. The fields match `libcluster_ecs`'s keys. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Ecs {
    /// The name or ARN of the ECS cluster.
    pub cluster: String,
    /// The services, each as a name or a regular expression.
    pub service_names: Vec<String>,
    /// The part of the node names before the `@`.
    pub app_prefix: String,
    /// The delay between an answer and the next query.
    pub polling_interval: Duration,
    /// The region, endpoint and timeout.
    pub aws: AwsOptions,
}

impl Ecs {
    /// Creates a strategy that finds a node named `app_prefix` in each task of the services.
    pub fn new(
        app_prefix: impl Into<String>,
        cluster: impl Into<String>,
        service_names: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        Self {
            cluster: cluster.into(),
            service_names: service_names.into_iter().map(Into::into).collect(),
            app_prefix: app_prefix.into(),
            polling_interval: DEFAULT_INTERVAL,
            aws: AwsOptions::default(),
        }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let cluster = section.required_string("cluster", "the name of an ECS cluster");
        let service_names = section.required_list("service_name", "a service's name or a list of names", |name| {
            (!name.is_empty()).then(|| name.to_owned())
        });
        let config = Self {
            app_prefix: section.string("app_prefix").unwrap_or_else(|| "app".to_owned()),
            polling_interval: section.milliseconds("polling_interval").unwrap_or(DEFAULT_INTERVAL),
            aws: AwsOptions::read(section),
            cluster: cluster?,
            service_names: service_names?,
        };
        super::service::check(section, config.patterns())?;
        Some(Arc::new(config))
    }

    /// Checks the settings, and returns the service names as regular expressions.
    fn patterns(&self) -> Result<Vec<Regex>, ExternalError> {
        check_basename("app_prefix", &self.app_prefix)?;
        let invalid =
            |error| ExternalError::Setting { key: "service_name", reason: format!("invalid pattern: {error}") };
        self.service_names.iter().map(|name| Regex::new(name).map_err(invalid)).collect()
    }

    fn directory(&self) -> Result<Tasks, ExternalError> {
        let client = AwsClient::new(&API, self.aws.clone());
        Ok(Tasks { config: self.clone(), patterns: self.patterns()?, client, known: BTreeMap::new() })
    }
}

impl Strategy for Ecs {
    fn name(&self) -> &str {
        "ClusterEcs.Strategy"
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

struct Tasks {
    config: Ecs,
    patterns: Vec<Regex>,
    client: AwsClient,
    /// The tasks that have not stopped, by ARN. ECS stops listing a task as soon as it decides to stop it.
    known: BTreeMap<String, Task>,
}

impl Directory for Tasks {
    async fn list(&mut self) -> Result<Answer, ExternalError> {
        let mut listed = BTreeSet::new();
        for pattern in self.patterns.clone() {
            listed.extend(self.list_matching_tasks(&pattern).await?);
        }
        self.describe(&listed).await?;
        let mut answer = Answer::default();
        for task in self.known.values() {
            let node =
                task.address().and_then(|ip| format!("{}@{ip}", self.config.app_prefix).parse::<NodeName>().ok());
            let name = node.as_ref().map_or_else(|| task.task_arn.clone(), NodeName::to_string);
            let mut skip = |reason: &str| drop(answer.skipped.insert(name.clone(), reason.to_owned()));
            match (task.desired_status.as_str(), task.last_status.as_str(), node) {
                ("RUNNING", "RUNNING", Some(node)) => drop(answer.nodes.insert(node)),
                ("RUNNING", "RUNNING", None) => skip("it has no IPv4 address; use the network mode awsvpc"),
                ("RUNNING", ..) => skip("its task is still starting"),
                (.., Some(node)) => answer.hold(node, STOPPING.to_owned()),
                (.., None) => skip(STOPPING),
            }
        }
        if !answer.is_empty() {
            return Ok(answer);
        }
        let services = self.config.service_names.join(", ");
        let reason = if self.known.values().any(|task| task.last_status == "RUNNING") {
            format!("the tasks of {services} have no IPv4 address; use the network mode awsvpc")
        } else if !self.known.is_empty() {
            format!("the tasks of {services} are still starting, or are stopping")
        } else {
            format!("no task of {services} is running in the cluster {}", self.config.cluster)
        };
        Err(ExternalError::Empty { service: API.service, reason })
    }
}

impl Tasks {
    async fn list_matching_tasks(&mut self, pattern: &Regex) -> Result<Vec<String>, ExternalError> {
        let name = pattern.as_str();
        if name.chars().all(|c| c.is_ascii_alphanumeric() || "-_:/".contains(c)) {
            match self.list_tasks(name).await {
                Err(_) if self.client.failed_with("ServiceNotFoundException") => {}
                result => return result,
            }
        }
        let mut services = self.list_arns("ListServices", json!({})).await?;
        // An ARN also contains the region, the account and the cluster's name.
        let is_about_arn = name.contains('/') || name.contains("arn:");
        services.retain(|arn| pattern.is_match(if is_about_arn { arn } else { arn.rsplit('/').next().unwrap_or(arn) }));
        let mut tasks = Vec::new();
        for service in &services {
            tasks.extend(self.list_tasks(service).await?);
        }
        Ok(tasks)
    }

    async fn list_tasks(&mut self, service: &str) -> Result<Vec<String>, ExternalError> {
        self.list_arns("ListTasks", json!({"serviceName": service, "desiredStatus": "RUNNING"})).await
    }

    /// Returns the ARNs of all pages.
    async fn list_arns(&mut self, action: &str, mut request: Value) -> Result<Vec<String>, ExternalError> {
        let mut arns = Vec::new();
        let mut pages = Pages::default();
        request["maxResults"] = PAGE_SIZE.into();
        loop {
            let page: ArnPage = self.call(action, request.clone()).await?;
            arns.extend(page.arns);
            if !pages.advance(&API, page.next_token)? {
                return Ok(arns);
            }
            request["nextToken"] = pages.token.clone().into();
        }
    }

    /// Updates the known tasks, and adds the listed ones.
    async fn describe(&mut self, listed: &BTreeSet<String>) -> Result<(), ExternalError> {
        let arns: Vec<String> =
            listed.iter().chain(self.known.keys().filter(|arn| !listed.contains(*arn))).cloned().collect();
        let mut described = Vec::new();
        for arns in arns.chunks(PAGE_SIZE) {
            described.extend(self.call::<TaskPage>("DescribeTasks", json!({"tasks": arns})).await?.tasks);
        }
        // ECS is eventually consistent, so it can fail to describe a task that it lists. The old description then stays.
        self.known.retain(|arn, _| listed.contains(arn));
        self.known.extend(described.into_iter().map(|task| (task.task_arn.clone(), task)));
        self.known.retain(|_, task| !matches!(task.last_status.as_str(), "DEPROVISIONING" | "STOPPED" | "DELETED"));
        Ok(())
    }

    async fn call<T: DeserializeOwned>(&mut self, action: &str, mut request: Value) -> Result<T, ExternalError> {
        request["cluster"] = self.config.cluster.as_str().into();
        parse_json(API.service, &self.client.call(action, request.to_string().into()).await?)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ArnPage {
    #[serde(rename = "taskArns", alias = "serviceArns")]
    arns: Vec<String>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
struct TaskPage {
    tasks: Vec<Task>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Task {
    task_arn: String,
    desired_status: String,
    last_status: String,
    #[serde(default)]
    attachments: Vec<Attachment>,
}

#[derive(Deserialize)]
struct Attachment {
    #[serde(default)]
    details: Vec<Detail>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Detail {
    name: String,
    value: String,
}

impl Task {
    /// Returns the address of the task's network interface, which all of its containers share.
    fn address(&self) -> Option<&str> {
        let mut details = self.attachments.iter().flat_map(|attachment| &attachment.details);
        details.find(|detail| detail.name == "privateIPv4Address").map(|detail| detail.value.as_str())
    }
}

fn parse_error(body: &[u8]) -> Option<(String, String)> {
    let error: Value = serde_json::from_slice(body).ok()?;
    // The code can have a namespace before it and a URL after it.
    let code = error["__type"].as_str()?.split(':').next()?.rsplit('#').next()?;
    let message = error["message"].as_str().or(error["Message"].as_str()).unwrap_or_default();
    Some((code.to_owned(), message.to_owned()))
}
