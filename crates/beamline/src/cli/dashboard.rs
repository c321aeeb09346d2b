//! `beamline dashboard`: serves the web dashboard, using a hidden node to observe the cluster.

use beamline_web::{MetricsRecorder, Web};

use super::arguments::DashboardArguments;
use super::client::start_client;
use super::doctor::connection_options;
use super::exit::{Exit, fail};
use super::site::SiteServer;
use super::targets::resolve_targets;

/// Serves the dashboard until Ctrl-C.
pub(crate) async fn run(arguments: DashboardArguments) -> Exit {
    match prepare_and_serve(arguments).await {
        Ok(()) => Exit::Ok,
        Err(exit) => exit,
    }
}

async fn prepare_and_serve(arguments: DashboardArguments) -> Result<(), Exit> {
    let server = SiteServer::new(&arguments.site).await?;
    let targets = resolve_targets(&arguments.nodes, &arguments.client.ports, "dashboard")
        .await
        .map_err(|error| fail(&error, error.exit_code()))?;
    // Start recording first, because the node registers its metrics when it starts.
    let recording = MetricsRecorder::install().map_err(|error| fail(&error, Exit::Config))?;
    let doctor = connection_options(&arguments.client.cookie, &arguments.client.ports);
    let node = start_client(arguments.client, &targets, "dashboard").await?;
    let mut web = targets.into_iter().fold(Web::new(&node), Web::target);
    web = web.doctor(doctor).metrics(move || recording.render());
    if arguments.reveal {
        web = web.reveal();
    }
    if arguments.allow_destructive {
        web = web.allow_destructive();
    }
    let served = server.serve(web, "dashboard").await;
    node.stop().await;
    served
}
