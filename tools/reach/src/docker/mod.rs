//! Reaches a container, or the replicas of a Compose service, with the user's own `docker`.
//!
//! A stream is a direct connection if this machine has a route to the container, and a relay inside it otherwise.

mod container;
mod relay;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use beamline_node::NodeName;
use beamline_node::transport::BoxFuture;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use crate::child::{Piped, check_host, last_line};
use crate::cookie::VARIABLES;
use crate::{Backend, ErrorKind, FoundCookie, Host, ReachError, Stream};
use container::{Container, Workload};
use relay::{Attempt, Relay};

/// How long a direct connection can take before a firewall is assumed, and a relay is used.
const DIRECT_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a tool waits to learn why a node has disconnected.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// A container or a Compose service.
pub struct Docker {
    workload: Workload,
    known: Mutex<Known>,
}

/// The state of every container, such as `running` or `exited`, by id.
type States = BTreeMap<String, String>;

/// What the engine last reported.
#[derive(Default)]
struct Known {
    states: States,
    running: Vec<Arc<Container>>,
    /// The workload's networks. Containers on other networks can have the same names as its peers.
    networks: BTreeSet<String>,
    /// The relay that last worked in each container, by id.
    relays: BTreeMap<String, Relay>,
}

impl Docker {
    /// Finds a running container by its name or id, or a Compose service as `SERVICE` or `PROJECT/SERVICE`.
    pub async fn connect(name: &str) -> Result<Docker, ReachError> {
        let running = running_containers(&states().await?).await?;
        Ok(Docker { workload: Workload::find(name, &running)?, known: Mutex::default() })
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn list(&self) -> Result<Vec<Host>, ReachError> {
        let states = states().await?;
        let running = running_containers(&states).await?;
        let mut known = self.known();
        let mut hosts = Vec::new();
        for container in running.iter().filter(|container| self.workload.contains(container)) {
            known.networks.extend(container.network_names());
            hosts.push(container.host());
        }
        known.relays.retain(|id, _| running.iter().any(|container| container.id == *id));
        known.running = running.into_iter().map(Arc::new).collect();
        known.states = states;
        Ok(hosts)
    }

    fn container(&self, host: &Host) -> Result<Arc<Container>, ReachError> {
        let found = self.known().running.iter().find(|container| container.id == host.name).cloned();
        found.ok_or_else(|| ReachError::new(ErrorKind::NotFound, format!("{} has stopped", host.label), "start it"))
    }

    fn peer(&self, name: &str) -> Option<Host> {
        let known = self.known();
        known.running.iter().find(|container| container.is_known_as(name, &known.networks)).map(|found| found.host())
    }

    async fn tunnel(&self, host: &Host, port: u16) -> Result<Stream, ReachError> {
        let container = self.container(host)?;
        let mut is_refused = false;
        if let Some(address) = container.routed_address() {
            match timeout(DIRECT_TIMEOUT, TcpStream::connect((address, port))).await {
                Ok(Ok(stream)) => {
                    let _ = stream.set_nodelay(true);
                    let (read, write) = stream.into_split();
                    return Ok(Stream::new(read, write));
                }
                Ok(Err(error)) => is_refused = error.kind() == std::io::ErrorKind::ConnectionRefused,
                Err(_) => {}
            }
        }
        // A node can listen on loopback alone, or on the container's address alone.
        let mut attempt = self.relay(&container.id, "localhost", port).await?;
        if let (Attempt::Refused, false, Some(address)) = (&attempt, is_refused, host.address) {
            attempt = self.relay(&container.id, &address.to_string(), port).await?;
        }
        let label = &host.label;
        match attempt {
            Attempt::Connected(stream) => Ok(stream),
            Attempt::Missing if !is_refused => Err(ReachError::new(
                ErrorKind::Unreachable,
                format!("this machine has no route to {label}, and the container has no program to relay a connection"),
                "add bash, erl or this version of beamline to its image",
            )),
            Attempt::Missing | Attempt::Refused => Err(ReachError::new(
                ErrorKind::Refused,
                format!("nothing listens on port {port} of {label}"),
                format!("check that its node is running: docker logs {}", container.name()),
            )),
            Attempt::Failed(reason) => Err(ReachError::new(
                ErrorKind::Unreachable,
                format!("cannot start a relay in {label}: {reason}"),
                "check that `docker exec` works there, and that the image has bash or enough memory for erl",
            )),
        }
    }

    async fn relay(&self, id: &str, host: &str, port: u16) -> Result<Attempt, ReachError> {
        let known = self.known().relays.get(id).copied();
        let mut failure = Attempt::Missing;
        let mut relays = Relay::ALL;
        // Peers usually have similar images, and each attempt costs a `docker exec`.
        if self.known().relays.values().any(|relay| *relay == Relay::Beamline) {
            relays.sort_by_key(|relay| *relay != Relay::Beamline);
        }
        for relay in relays.into_iter().filter(|relay| known.is_none_or(|known| known == *relay)) {
            match relay.open(id, host, port).await? {
                Attempt::Missing => {}
                Attempt::Failed(reason) => failure = Attempt::Failed(reason),
                attempt => {
                    self.known().relays.insert(id.to_owned(), relay);
                    return Ok(attempt);
                }
            }
        }
        Ok(failure)
    }
}

async fn states() -> Result<States, ReachError> {
    let arguments = ["ps", "--all", "--no-trunc", "--format={{.ID}} {{.State}}"];
    let list = Piped::spawn(Command::new("docker").args(arguments))?.output().await?;
    if !list.status.success() {
        return Err(engine_error(&list.stderr));
    }
    let text = String::from_utf8_lossy(&list.stdout);
    Ok(text.lines().filter_map(|line| line.split_once(' ')).map(|(id, state)| (id.into(), state.into())).collect())
}

async fn running_containers(states: &States) -> Result<Vec<Container>, ReachError> {
    let ids = Vec::from_iter(states.iter().filter(|(_, state)| *state == "running").map(|(id, _)| id));
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let mut inspect = Command::new("docker");
    let output = Piped::spawn(inspect.args(["container", "inspect", "--"]).args(ids))?.output().await?;
    // If a container was just removed, the command fails, but still prints the others.
    if !output.status.success() && !last_line(&output.stderr).to_lowercase().contains("no such") {
        return Err(engine_error(&output.stderr));
    }
    // The parser's own error could quote a secret.
    serde_json::from_slice(&output.stdout).map_err(|_| engine_error(b"`docker inspect` printed an unknown format"))
}

fn engine_error(stderr: &[u8]) -> ReachError {
    let cause = format!("cannot list Docker's containers: {}", last_line(stderr));
    if cause.contains("permission denied") {
        return ReachError::new(ErrorKind::Denied, cause, "run this as a user who can run `docker ps`");
    }
    ReachError::new(ErrorKind::Unreachable, cause, "start Docker, and check DOCKER_HOST and `docker context ls`")
}

impl Backend for Docker {
    fn describe(&self) -> String {
        match &self.workload {
            Workload::Container(name) => format!("container {name}"),
            Workload::Service { project, service } => format!("service {service} of Compose project {project}"),
        }
    }

    fn hosts(&self) -> BoxFuture<'_, Result<Vec<Host>, ReachError>> {
        Box::pin(self.list())
    }

    fn host_of<'a>(&'a self, node: &'a NodeName) -> BoxFuture<'a, Result<Host, ReachError>> {
        Box::pin(async move {
            check_host(node.host())?;
            if self.peer(node.host()).is_none() {
                self.list().await?;
            }
            self.peer(node.host()).ok_or_else(|| {
                let cause = format!("no running container on the networks of {} is {}", self.describe(), node.host());
                ReachError::new(ErrorKind::NotFound, cause, "check the node's name, or pass its container to --docker")
            })
        })
    }

    fn open<'a>(&'a self, host: &'a Host, port: u16) -> BoxFuture<'a, Result<Stream, ReachError>> {
        Box::pin(self.tunnel(host, port))
    }

    fn run<'a>(&'a self, host: &'a Host, script: &'static str) -> BoxFuture<'a, Result<Vec<u8>, ReachError>> {
        Box::pin(async move {
            let shell = Piped::spawn(Command::new("docker").args(["exec", &host.name, "sh", "-c", script]))?;
            let output = shell.output().await?;
            let reason = match output.status.code() {
                Some(0) => return Ok(output.stdout),
                Some(126 | 127) => "it has no shell".to_owned(),
                _ => last_line(&output.stderr),
            };
            let cause = format!("cannot run sh in {}: {reason}", host.label);
            Err(ReachError::new(ErrorKind::NotFound, cause, "pass --cookie-file"))
        })
    }

    fn declared_cookie<'a>(&'a self, host: &'a Host) -> BoxFuture<'a, Result<Option<FoundCookie>, ReachError>> {
        Box::pin(async move {
            let container = self.container(host)?;
            for name in VARIABLES {
                if let Some(text) = container.variable(name) {
                    return Ok(Some(FoundCookie::new(text, format!("{name} of {}", host.label))));
                }
            }
            Ok(None)
        })
    }

    fn is_deleted(&self, host: &Host) -> bool {
        // A container that has only stopped may have crashed.
        !self.known().states.contains_key(&host.name)
    }

    fn has_successor(&self, node: &NodeName) -> bool {
        self.peer(node.host()).is_some()
    }

    fn refresh(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(timeout(REFRESH_TIMEOUT, self.list()).await) })
    }
}
