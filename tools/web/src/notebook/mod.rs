//! Notebooks: Livebook files whose cells run on any node in the cluster.

mod audit;
pub mod headless;
mod page;
mod render;
mod session;

use axum::Router;

use crate::site::Site;

pub use session::UnsavedNotebook;
pub(crate) use session::{Library, Runtime};

/// Adds the notebook's pages and actions.
pub(crate) fn routes(site: &Site, router: Router<Site>) -> Router<Site> {
    page::routes(site, router)
}

/// Returns the URL path of a notebook or folder.
pub(crate) fn url_path(path: &str) -> String {
    page::url_path(path)
}
