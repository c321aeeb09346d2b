//! The dashboard's pages. Each module defines a page's parameters, loads its data and renders it.

mod applications;
mod bulk_work;
mod charts;
mod checks;
mod cluster;
mod distribution;
mod doctor;
mod events;
mod failed_work;
mod functions;
mod home;
mod incident;
mod lookup;
mod memory;
mod mesh;
mod names;
mod ports;
mod process;
mod processes;
mod replay;
mod services;
mod snapshot;
mod tables;
#[cfg(test)]
mod tests;
mod top;

use axum::Router;
use axum::routing::get;

use crate::site::{NavItem, Site, route};

/// Navigation entries for the cluster-wide pages.
pub(crate) const NAV_ITEMS: &[NavItem] = &[
    NavItem { label: "Cluster", path: "/" },
    NavItem { label: "Top", path: "/top" },
    NavItem { label: "Services", path: "/services" },
    NavItem { label: "Names", path: "/names" },
    NavItem { label: "Events", path: "/events" },
    NavItem { label: "Doctor", path: "/doctor" },
];

/// Navigation entries for a node's pages. Paths are relative to the node's home page.
pub(crate) const NODE_NAV_ITEMS: &[NavItem] = &[
    NavItem { label: "Home", path: "" },
    NavItem { label: "Charts", path: "/charts" },
    NavItem { label: "Processes", path: "/processes" },
    NavItem { label: "Applications", path: "/applications" },
    NavItem { label: "Ports", path: "/ports" },
    NavItem { label: "ETS", path: "/ets" },
    NavItem { label: "Memory", path: "/memory" },
    NavItem { label: "Distribution", path: "/distribution" },
    NavItem { label: "Functions", path: "/functions" },
];

/// Adds the dashboard's routes.
pub(crate) fn routes(site: &Site, router: Router<Site>) -> Router<Site> {
    if site.recording().is_some() {
        return route::<replay::Replay>(router);
    }
    let router = route::<cluster::Cluster>(router);
    let router = route::<top::Top>(router);
    let router = route::<services::Services>(router);
    let router = route::<names::Names>(router);
    let router = route::<events::Events>(router);
    let router = route::<doctor::Doctor>(router);
    let router = route::<snapshot::Snapshot>(router);
    let router = route::<home::Home>(router);
    let router = route::<charts::Charts>(router);
    let router = route::<processes::Processes>(router);
    let router = route::<process::Detail>(router);
    let router = route::<applications::Applications>(router);
    let router = route::<ports::Ports>(router);
    let router = route::<tables::Tables>(router);
    let router = route::<memory::Memory>(router);
    let router = route::<distribution::Distribution>(router);
    let router = route::<functions::Functions>(router);
    let router = router.route(snapshot::FILE, get(snapshot::file));
    let router = failed_work::actions(site, route::<failed_work::FailedWork>(router));
    let router = bulk_work::routes(site, router);
    process::actions(site, router)
}
