//! The Kubernetes strategy's main loop: lists, watches and reports the results.

use std::{collections::BTreeSet, fmt::Display, mem, time::Duration};

use beamline_node::ErrorChain;
use beamline_proto::NodeName;
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::{
    Kubernetes, KubernetesError,
    api::{Api, what},
    course::{Course, End, Step},
    known::Known,
    stream::Event,
};
use crate::Reports;

pub(super) async fn run(config: Kubernetes, reports: Reports) {
    let mut run = Run {
        api: Api::new(config.clone()),
        known: Known::new(config.clone(), reports.own_name().clone()),
        course: Course::new(config.polling_interval),
        anybody: false,
        told_of_polling: false,
        config,
        reports,
    };
    loop {
        let pause = run.step().await;
        // Jitter keeps the nodes from all sending requests at the same moment.
        sleep(pause.mul_f64(rand::random_range(0.9..1.1))).await;
    }
}

/// Lists the nodes once, without watching.
pub(super) async fn ask(config: &Kubernetes, own: &NodeName) -> Result<BTreeSet<NodeName>, KubernetesError> {
    let mut api = Api::new(config.clone());
    api.refresh().await?;
    let list = api.list().await?;
    let namespace = api.namespace().to_owned();
    if list.items.is_empty() {
        return Err(match api.lacks_namespace().await {
            true => KubernetesError::NoNamespace { namespace },
            false => {
                let what = what(config.ip_lookup_mode);
                KubernetesError::NobodySelected { what, namespace, selector: config.selector.clone() }
            }
        });
    }
    let mut known = Known::new(config.clone(), own.clone());
    known.list(&list.items);
    Ok(known.answer()?.here)
}

struct Run {
    config: Kubernetes,
    reports: Reports,
    api: Api,
    known: Known,
    course: Course,
    /// Whether the selector has ever matched an object.
    anybody: bool,
    told_of_polling: bool,
}

impl Run {
    /// Runs one list or one watch, and returns the delay before the next.
    async fn step(&mut self) -> Duration {
        match self.api.refresh().await {
            Ok(true) => self.course.start_over(),
            Ok(false) => {}
            Err(error) => return self.failed(error).await,
        }
        match self.course.step() {
            Step::List => self.list().await,
            Step::Watch(version) => self.watch(&version).await,
        }
    }

    async fn list(&mut self) -> Duration {
        let list = match self.api.list().await {
            Ok(list) => list,
            Err(error) => return self.failed(error).await,
        };
        if list.items.is_empty() && self.api.lacks_namespace().await {
            let namespace = self.api.namespace().to_owned();
            return self.failed(KubernetesError::NoNamespace { namespace }).await;
        }
        self.known.list(&list.items);
        self.say().await;
        self.course.listed(list.metadata.resource_version)
    }

    async fn watch(&mut self, version: &str) -> Duration {
        let opened = Instant::now();
        let mut watch = match self.api.watch(version).await {
            Ok(watch) => watch,
            Err(error) => return self.not_watched(error).await,
        };
        // The API works again, so clear any earlier failure. The watch delivers the changes that were missed.
        self.say().await;
        let mut useful = false;
        let end = loop {
            let events = match watch.next().await {
                None => break End::Closed { lasted: opened.elapsed(), useful },
                Some(Err(reason)) => {
                    debug!("[libcluster:{}] cannot parse a watch event: {reason}", self.reports.topology());
                    break End::Disturbed;
                }
                Some(Ok(events)) => events,
            };
            let mut changed = false;
            let mut outcome = None;
            for event in events {
                match event {
                    Event::Changed(object) => {
                        self.known.changed(&object);
                        self.course.seen(&object.metadata.resource_version);
                        changed = true;
                    }
                    Event::Gone(object) => {
                        self.known.gone(&object);
                        self.course.seen(&object.metadata.resource_version);
                        changed = true;
                    }
                    Event::Bookmark(object) => self.course.seen(&object.metadata.resource_version),
                    Event::Error { code: 410, .. } => outcome = Some(End::Gone),
                    Event::Error { code, message } => {
                        debug!("[libcluster:{}] a watch ended with {code}: {message}", self.reports.topology());
                        outcome = Some(if matches!(code, 429 | 500..) { End::Busy } else { End::Disturbed });
                    }
                    Event::Other => {}
                }
            }
            if changed {
                useful = true;
                self.say().await;
            }
            if let Some(end) = outcome {
                break end;
            }
        };
        debug!("[libcluster:{}] watch ended: {end:?}", self.reports.topology());
        let pause = self.course.watched(&end);
        self.polls(&"watches close immediately");
        pause
    }

    /// Handles a watch that could not be opened.
    async fn not_watched(&mut self, error: KubernetesError) -> Duration {
        let end = match &error {
            KubernetesError::Status { code: 410, .. } => End::Gone,
            error if error.is_busy() => End::Busy,
            KubernetesError::Answer { .. } => End::Disturbed,
            KubernetesError::Forbidden { .. } | KubernetesError::Status { .. } => End::Refused,
            _ => End::Unreachable,
        };
        match end {
            End::Unreachable => return self.failed(error).await,
            _ => debug!("[libcluster:{}] cannot watch: {}", self.reports.topology(), ErrorChain(&error)),
        }
        let pause = self.course.watched(&end);
        self.polls(&ErrorChain(&error));
        pause
    }

    /// Logs, once, that the strategy has fallen back to polling.
    fn polls(&mut self, reason: &dyn Display) {
        let polls = self.course.polls();
        if polls && !mem::replace(&mut self.told_of_polling, polls) {
            info!(
                "[libcluster:{}] cannot watch {}, polling every {} ms instead: {reason}",
                self.reports.topology(),
                what(self.config.ip_lookup_mode),
                self.config.polling_interval.as_millis()
            );
        }
        self.told_of_polling = polls;
    }

    async fn failed(&mut self, error: KubernetesError) -> Duration {
        // The certificate or the token can change even if the credential files do not.
        self.api.forget();
        let busy = error.is_busy();
        self.reports.failed_with(&error).await;
        self.course.failed(busy)
    }

    /// Reports the current members to the reconciler.
    async fn say(&mut self) {
        self.anybody |= !self.known.is_empty();
        if !self.anybody {
            let error = KubernetesError::NobodySelected {
                what: what(self.config.ip_lookup_mode),
                namespace: self.api.namespace().to_owned(),
                selector: self.config.selector.clone(),
            };
            return self.reports.failed_with(&error).await;
        }
        match self.known.answer() {
            Ok(answer) => self.reports.answer_with(answer).await,
            Err(error) => self.reports.failed_with(&error).await,
        }
    }
}
