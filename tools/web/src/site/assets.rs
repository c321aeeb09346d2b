//! Static assets embedded in the binary. Their URLs include a content hash, so browsers can cache them forever without
//! ever using an outdated version.

use std::sync::LazyLock;

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use super::Site;

/// An embedded file.
#[derive(Debug)]
pub(crate) struct Asset {
    /// The file name. Its extension determines the content type.
    name: &'static str,
    text: &'static str,
}

/// The stylesheet for every page.
pub(crate) static STYLE: Asset = Asset { name: "site.css", text: include_str!("../../assets/site.css") };
/// The script that keeps an open page up to date.
pub(crate) static LIVE_SCRIPT: Asset = Asset { name: "live.js", text: include_str!("../../assets/live.js") };
/// The favicon.
pub(crate) static ICON: Asset = Asset { name: "icon.svg", text: include_str!("../../assets/icon.svg") };

/// The stylesheet for notebooks.
#[cfg(feature = "notebook")]
pub(crate) static NOTEBOOK_STYLE: Asset =
    Asset { name: "notebook.css", text: include_str!("../../assets/notebook.css") };
/// The script for notebook editing and shortcuts.
#[cfg(feature = "notebook")]
pub(crate) static NOTEBOOK_SCRIPT: Asset =
    Asset { name: "notebook.js", text: include_str!("../../assets/notebook.js") };

static ALL: &[&Asset] = &[
    &STYLE,
    &LIVE_SCRIPT,
    &ICON,
    #[cfg(feature = "notebook")]
    &NOTEBOOK_STYLE,
    #[cfg(feature = "notebook")]
    &NOTEBOOK_SCRIPT,
];

static DIGESTS: LazyLock<Vec<String>> =
    LazyLock::new(|| ALL.iter().map(|asset| HEXLOWER.encode(&Sha256::digest(asset.text)[..8])).collect());

impl Asset {
    /// Returns the asset's path within the site, to pass to [`Site::path`].
    pub(crate) fn path(&self) -> String {
        let index = ALL.iter().position(|asset| asset.name == self.name);
        let digest = index.and_then(|index| DIGESTS.get(index)).map_or("", String::as_str);
        format!("/assets/{digest}/{}", self.name)
    }

    pub(super) fn is_style(&self) -> bool {
        self.name.ends_with(".css")
    }

    fn content_type(&self) -> &'static str {
        match self.name.rsplit_once('.') {
            Some((_, "css")) => "text/css; charset=utf-8",
            Some((_, "js")) => "text/javascript; charset=utf-8",
            _ => "image/svg+xml",
        }
    }
}

pub(super) fn routes(router: Router<Site>) -> Router<Site> {
    router.route("/assets/{digest}/{name}", get(serve))
}

async fn serve(Path((digest, name)): Path<(String, String)>) -> Response {
    let asset = ALL.iter().zip(&*DIGESTS).find(|(asset, known)| asset.name == name && **known == digest);
    let Some((asset, _)) = asset else { return StatusCode::NOT_FOUND.into_response() };
    let headers = [(CONTENT_TYPE, asset.content_type()), (CACHE_CONTROL, "public, max-age=31536000, immutable")];
    (headers, asset.text).into_response()
}
