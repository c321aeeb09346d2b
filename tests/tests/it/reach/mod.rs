//! The tools reach clusters through Kubernetes, SSH and Docker.

mod api_server;
mod attach;
mod docker;
mod kubernetes;
mod ssh;
