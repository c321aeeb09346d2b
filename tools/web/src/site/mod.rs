//! The infrastructure shared by every page: the HTTP server, access control, layout and live updates.
//!
//! A request passes through these modules:
//!
//! - `server` enforces the limits on clients.
//! - `access/guard` checks the host name, the session or token, and the form's origin.
//! - `page` has the route's `Page` load its view, and renders that as HTML inside `layout`, as JSON or as events.
//! - For events, `live` sends the `<main>` element and then its changed parts, which `assets/live.js` merges in.
//!
//! A request that changes state is an `Action`. Its route exists only if the site grants the permission, and its
//! handler takes a `Permit` as proof.

pub(crate) mod access;
mod action;
mod assets;
mod last_known;
mod layout;
mod live;
mod page;
mod permissions;
mod plural;
mod problem;
mod request;
mod router;
pub(crate) mod server;
mod state;
#[cfg(test)]
mod tests;
mod url;
mod visitor;

pub(crate) use action::{Action, ActionResponse, BODY_LIMIT, action};
pub(crate) use assets::Asset;
#[cfg(feature = "notebook")]
pub(crate) use assets::{NOTEBOOK_SCRIPT, NOTEBOOK_STYLE};
pub(crate) use layout::NavItem;
pub(crate) use page::{NoParams, Page, Versioned, route};
#[cfg(any(test, feature = "notebook"))]
pub(crate) use permissions::Eval;
pub(crate) use permissions::{Act, Permission, Permissions, Permit, Reveal};
pub(crate) use plural::plural;
pub(crate) use problem::Problem;
pub(crate) use request::Refresh;
pub(crate) use router::build_router;
pub(crate) use state::{MetricsRenderer, Site, SiteConfig};
pub(crate) use url::encode_segment;
pub(crate) use visitor::Visitor;
