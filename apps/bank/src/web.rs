//! The HTTP API and the page. Any node answers for any account.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Html;
use axum::routing::{get, post};
use axum::{Json, Router};
use beamline::stored::http::{HttpError, IdempotencyKey};
use beamline::stored::{Cursor, EventStream};
use beamline::{EntitySet, prelude::*};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::account::AccountClient;

/// The timeout of a change. The page gives up after 10 s, but a call with a key would wait for 30 s. Other calls wait for 5 s.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(9);

pub(crate) type Accounts = State<EntitySet<AccountClient>>;
pub(crate) type Reply = Result<Json<Value>, HttpError>;

#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Id(pub(crate) String);

impl TryFrom<String> for Id {
    type Error = &'static str;

    fn try_from(id: String) -> Result<Id, &'static str> {
        let is_valid = (1..=1024).contains(&id.len()) && !id.contains('\0');
        is_valid.then_some(Id(id)).ok_or("an account's id has 1 to 1024 bytes, and no NUL")
    }
}

#[derive(Deserialize)]
pub(crate) struct Amount {
    pub(crate) cents: u64,
}

#[derive(Deserialize)]
struct Transfer {
    to: Id,
    cents: u64,
    #[serde(default)]
    after_ms: u64,
}

pub(crate) fn routes(accounts: EntitySet<AccountClient>) -> Router {
    Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/accounts/{id}", get(balance))
        .route("/accounts/{id}/deposits", post(deposit))
        .route("/accounts/{id}/transfers", post(transfer))
        .route("/accounts/{id}/events", get(events))
        .with_state(accounts)
}

async fn balance(accounts: Accounts, Path(Id(id)): Path<Id>) -> Reply {
    Ok(Json(json!({ "balance": accounts.get(id).balance().await? })))
}

async fn deposit(accounts: Accounts, Path(Id(id)): Path<Id>, key: IdempotencyKey, body: String) -> Reply {
    let Amount { cents } = parse(&body)?;
    let balance = key.apply(accounts.get(id).deposit(cents, None)).timeout(TIMEOUT).await?;
    Ok(Json(json!({ "balance": balance })))
}

async fn transfer(accounts: Accounts, Path(Id(id)): Path<Id>, key: IdempotencyKey, body: String) -> Reply {
    let Transfer { to: Id(to), cents, after_ms } = parse(&body)?;
    let balance = key.apply(accounts.get(id).transfer(to, cents, after_ms)).timeout(TIMEOUT).await?;
    Ok(Json(json!({ "balance": balance })))
}

async fn events(accounts: Accounts, Path(Id(id)): Path<Id>, last_event_id: Cursor) -> EventStream {
    accounts.events(id, last_event_id)
}

/// Unlike axum's `Json`, this needs no content type, so a plain `curl -d` works.
pub(crate) fn parse<T: DeserializeOwned>(body: &str) -> Result<T, HttpError> {
    serde_json::from_str(body).map_err(|error| HttpError::new(StatusCode::BAD_REQUEST, error))
}
