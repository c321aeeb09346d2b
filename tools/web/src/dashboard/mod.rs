//! The cluster dashboard. Each URL serves both an HTML page and JSON.
//!
//! The data comes from `beamline-observe`. [`page`] has one module per page, and [`view`] has the shared components.

mod page;
mod view;

pub(crate) use page::{NAV_ITEMS, NODE_NAV_ITEMS, routes};
