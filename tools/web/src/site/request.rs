//! Parses a request's parameters, response format and refresh interval.

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::Problem;

/// The response format that a client requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Html,
    Json,
    Events,
}

/// Returns the first supported format in the `Accept` header. Defaults to HTML.
pub(crate) fn response_format(headers: &HeaderMap) -> Format {
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let kinds = accept.split(',').map(|kind| kind.split(';').next().unwrap_or_default().trim());
    kinds
        .filter_map(|kind| match kind {
            "text/html" => Some(Format::Html),
            "application/json" => Some(Format::Json),
            "text/event-stream" => Some(Format::Events),
            _ => None,
        })
        .next()
        .unwrap_or(Format::Html)
}

/// Deserialises the path and query parameters into one value. Duplicate names are rejected.
pub(crate) async fn parse_params<T: DeserializeOwned>(parts: &mut Parts) -> Result<T, Problem> {
    let path =
        RawPathParams::from_request_parts(parts, &()).await.map_err(|error| Problem::bad_request(error.to_string()))?;
    let pairs: Vec<(&str, &str)> = path.iter().collect();
    let mut text = serde_urlencoded::to_string(pairs).map_err(|error| Problem::bad_request(error.to_string()))?;
    if let Some(query) = parts.uri.query() {
        text.push('&');
        text.push_str(query);
    }
    serde_urlencoded::from_str(&text).map_err(|error| Problem::bad_request(error.to_string()))
}

/// The refresh interval of an open page: `?refresh=SECONDS` or `?refresh=pause`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refresh {
    Every(u8),
    Pause,
}

impl Refresh {
    /// The intervals in the refresh menu.
    pub(crate) const CHOICES: [Refresh; 6] =
        [Self::Every(1), Self::Every(2), Self::Every(5), Self::Every(15), Self::Every(30), Self::Pause];

    pub(crate) const DEFAULT: Refresh = Self::Every(2);

    /// Reads the interval from a URL. Falls back to the default if it is missing or not one of the choices.
    pub(crate) fn of(uri: &Uri) -> Refresh {
        #[derive(Deserialize)]
        struct RefreshParam {
            refresh: Option<String>,
        }
        let requested = serde_urlencoded::from_str::<RefreshParam>(uri.query().unwrap_or_default()).ok();
        let requested = requested.and_then(|requested| requested.refresh);
        Self::CHOICES.into_iter().find(|choice| requested.as_deref() == Some(&choice.value())).unwrap_or(Self::DEFAULT)
    }

    /// Returns the value of the query parameter.
    pub(crate) fn value(self) -> String {
        match self {
            Self::Every(seconds) => seconds.to_string(),
            Self::Pause => "pause".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_first_supported_accept_type() {
        let format = |accept: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::ACCEPT, accept.parse().unwrap());
            response_format(&headers)
        };
        assert_eq!(format("text/html,application/xhtml+xml,*/*;q=0.8"), Format::Html);
        assert_eq!(format("application/json"), Format::Json);
        assert_eq!(format("text/event-stream"), Format::Events);
        assert_eq!(format("*/*"), Format::Html);
        assert_eq!(response_format(&HeaderMap::new()), Format::Html);
    }

    #[test]
    fn accepts_only_listed_refresh_intervals() {
        let of = |uri: &str| Refresh::of(&uri.parse().unwrap());
        assert_eq!(of("/"), Refresh::Every(2));
        assert_eq!(of("/?q=a&refresh=15"), Refresh::Every(15));
        assert_eq!(of("/?refresh=pause"), Refresh::Pause);
        assert_eq!(of("/?refresh=0"), Refresh::Every(2));
    }
}
