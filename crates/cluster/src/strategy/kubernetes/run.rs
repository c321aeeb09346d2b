//! The Kubernetes strategy's main loop: lists, watches and reports the results.

use std::{fmt::Display, mem, time::Duration};

use beamline_node::ErrorChain;
use beamline_proto::NodeName;
use beamline_term::escape_controls;
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::{
    Kubernetes, KubernetesError,
    api::{Api, resource_name},
    member_index::MemberIndex,
    stream::Event,
    watch_state::{Step, WatchEnd, WatchState},
};
use crate::{Reports, strategy::service::Listing};

pub(super) async fn run(config: Kubernetes, reports: Reports) {
    let mut watcher = Watcher {
        api: Api::new(config.clone()),
        index: MemberIndex::new(config.clone(), reports.own_name().clone()),
        watch_state: WatchState::new(config.polling_interval),
        has_matched: false,
        polling_logged: false,
        config,
        reports,
    };
    loop {
        let pause = watcher.step().await;
        // Jitter keeps the nodes from all sending requests at the same moment.
        sleep(pause.mul_f64(rand::random_range(0.9..1.1))).await;
    }
}

/// Lists the nodes once, without watching.
pub(super) async fn list_nodes(config: &Kubernetes, own: &NodeName) -> Result<Listing, KubernetesError> {
    let mut api = Api::new(config.clone());
    api.refresh().await?;
    let list = api.list().await?;
    let namespace = api.namespace().to_owned();
    if list.items.is_empty() {
        return Err(match api.lacks_namespace().await {
            true => KubernetesError::NoNamespace { namespace },
            false => {
                let what = resource_name(config.ip_lookup_mode);
                KubernetesError::NobodySelected { what, namespace, selector: config.selector.clone() }
            }
        });
    }
    let mut index = MemberIndex::new(config.clone(), own.clone());
    index.set_lookup(api.lookup());
    index.replace_all(&list.items);
    Ok(index.answer()?.into_listing())
}

struct Watcher {
    config: Kubernetes,
    reports: Reports,
    api: Api,
    index: MemberIndex,
    watch_state: WatchState,
    /// Whether the selector has ever matched an object.
    has_matched: bool,
    polling_logged: bool,
}

impl Watcher {
    /// Runs one list or one watch, and returns the delay before the next.
    async fn step(&mut self) -> Duration {
        match self.api.refresh().await {
            Ok(true) => self.watch_state.reset(),
            Ok(false) => {}
            Err(error) => return self.failed(error).await,
        }
        match self.watch_state.step() {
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
        self.index.set_lookup(self.api.lookup());
        self.index.replace_all(&list.items);
        self.report_members().await;
        self.watch_state.on_list(list.metadata.resource_version)
    }

    async fn watch(&mut self, version: &str) -> Duration {
        let opened = Instant::now();
        let mut watch = match self.api.watch(version).await {
            Ok(watch) => watch,
            Err(error) => return self.on_watch_error(error).await,
        };
        // The API works again, so clear any earlier failure. The watch delivers the changes that were missed.
        self.report_members().await;
        let mut had_changes = false;
        let end = loop {
            let events = match watch.next().await {
                None => break WatchEnd::Closed { duration: opened.elapsed(), had_changes },
                Some(Err(reason)) => {
                    debug!("[libcluster:{}] cannot parse a watch event: {reason}", self.reports.topology());
                    break WatchEnd::InvalidResponse;
                }
                Some(Ok(events)) => events,
            };
            let mut changed = false;
            let mut outcome = None;
            for event in events {
                match event {
                    Event::Changed(object) => {
                        self.index.upsert(&object);
                        self.watch_state.advance_to(&object.metadata.resource_version);
                        changed = true;
                    }
                    Event::Deleted(object) => {
                        self.index.remove(&object);
                        self.watch_state.advance_to(&object.metadata.resource_version);
                        changed = true;
                    }
                    Event::Bookmark(object) => self.watch_state.advance_to(&object.metadata.resource_version),
                    Event::Error { code: 410, .. } => outcome = Some(WatchEnd::Gone),
                    Event::Error { code, message } => {
                        debug!("[libcluster:{}] a watch ended with {code}: {message:?}", self.reports.topology());
                        outcome =
                            Some(if matches!(code, 429 | 500..) { WatchEnd::Busy } else { WatchEnd::InvalidResponse });
                    }
                    Event::Other => {}
                }
            }
            if changed {
                had_changes = true;
                self.report_members().await;
            }
            if let Some(end) = outcome {
                break end;
            }
        };
        debug!("[libcluster:{}] watch ended: {end:?}", self.reports.topology());
        let pause = self.watch_state.on_watch_end(&end);
        self.log_polling(&"watches close immediately");
        pause
    }

    /// Handles a watch that could not be opened.
    async fn on_watch_error(&mut self, error: KubernetesError) -> Duration {
        let end = match &error {
            KubernetesError::Status { code: 410, .. } => WatchEnd::Gone,
            error if error.is_busy() => WatchEnd::Busy,
            KubernetesError::Answer { .. } => WatchEnd::InvalidResponse,
            KubernetesError::Forbidden { .. } | KubernetesError::Status { .. } => WatchEnd::Rejected,
            _ => WatchEnd::Unreachable,
        };
        match end {
            WatchEnd::Unreachable => return self.failed(error).await,
            _ => debug!("[libcluster:{}] cannot watch: {}", self.reports.topology(), ErrorChain(&error)),
        }
        let pause = self.watch_state.on_watch_end(&end);
        self.log_polling(&ErrorChain(&error));
        pause
    }

    /// Logs, once, that the strategy has fallen back to polling.
    fn log_polling(&mut self, reason: &dyn Display) {
        let is_polling = self.watch_state.is_polling();
        if is_polling && !mem::replace(&mut self.polling_logged, is_polling) {
            let reason = escape_controls(&reason.to_string()).into_owned();
            info!(
                "[libcluster:{}] cannot watch {}, polling every {} ms instead: {reason}",
                self.reports.topology(),
                resource_name(self.api.lookup()),
                self.config.polling_interval.as_millis()
            );
        }
        self.polling_logged = is_polling;
    }

    async fn failed(&mut self, error: KubernetesError) -> Duration {
        // The certificate or the token can change even if the credential files do not.
        self.api.reset_client();
        let busy = error.is_busy();
        self.reports.failed_with(&error).await;
        self.watch_state.failed(busy)
    }

    /// Reports the current members to the reconciler.
    async fn report_members(&mut self) {
        self.has_matched |= !self.index.is_empty();
        if !self.has_matched {
            let error = KubernetesError::NobodySelected {
                what: resource_name(self.api.lookup()),
                namespace: self.api.namespace().to_owned(),
                selector: self.config.selector.clone(),
            };
            return self.reports.failed_with(&error).await;
        }
        match self.index.answer() {
            Ok(answer) => self.reports.answer_with(answer).await,
            Err(error) => self.reports.failed_with(&error).await,
        }
    }
}
