//! The HTTP API and the page. Any node answers for any account.

use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse};
use axum::routing::{get, post};
use axum::{Json, Router};
use beamline::stored::{Cursor, EventError, StoredRequest};
use beamline::{ClientError, EntitySet, FailureKind, methods::Refusal, prelude::*};
use futures_util::StreamExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::account::AccountClient;

type Problem = (StatusCode, Json<Value>);
type Reply = Result<Json<Value>, Problem>;

#[derive(Clone)]
pub(crate) struct Bank {
    pub(crate) node: Node,
    pub(crate) accounts: EntitySet<AccountClient>,
}

#[derive(Deserialize)]
#[serde(try_from = "String")]
struct Id(String);

impl TryFrom<String> for Id {
    type Error = &'static str;

    fn try_from(id: String) -> Result<Id, &'static str> {
        let is_valid = (1..=1024).contains(&id.len()) && !id.contains('\0');
        is_valid.then_some(Id(id)).ok_or("an account's id has 1 to 1024 bytes, and no NUL")
    }
}

#[derive(Deserialize)]
struct Deposit {
    cents: u64,
}

#[derive(Deserialize)]
struct Transfer {
    to: Id,
    cents: u64,
    #[serde(default)]
    after_ms: u64,
}

pub(crate) fn routes(bank: Bank) -> Router {
    Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/accounts/{id}", get(balance))
        .route("/accounts/{id}/deposits", post(deposit))
        .route("/accounts/{id}/transfers", post(transfer))
        .route("/accounts/{id}/events", get(events))
        .with_state(bank)
}

async fn balance(bank: State<Bank>, Path(Id(id)): Path<Id>) -> Reply {
    Ok(Json(json!({ "balance": bank.accounts.get(id).balance().await.map_err(explain)? })))
}

async fn deposit(bank: State<Bank>, Path(Id(id)): Path<Id>, headers: HeaderMap, body: String) -> Reply {
    let Deposit { cents } = serde_json::from_str(&body).map_err(invalid)?;
    change(bank.accounts.get(id).deposit(cents, None), &headers).await
}

async fn transfer(bank: State<Bank>, Path(Id(id)): Path<Id>, headers: HeaderMap, body: String) -> Reply {
    let Transfer { to: Id(to), cents, after_ms } = serde_json::from_str(&body).map_err(invalid)?;
    change(bank.accounts.get(id).transfer(to, cents, after_ms), &headers).await
}

async fn change(mut request: StoredRequest<u64, impl Refusal + Serialize>, headers: &HeaderMap) -> Reply {
    if let Some(key) = headers.get("idempotency-key") {
        request = request.idempotency_key(key.to_str().map_err(invalid)?);
    }
    match request.await {
        Ok(balance) => Ok(Json(json!({ "balance": balance }))),
        Err(ClientError::Refused(refusal)) => Err(problem(StatusCode::UNPROCESSABLE_ENTITY, refusal)),
        Err(error) => Err(explain(error)),
    }
}

async fn events(bank: State<Bank>, Path(Id(id)): Path<Id>, headers: HeaderMap) -> Result<impl IntoResponse, Problem> {
    let last = headers.get("last-event-id").map_or(Ok("0"), |id| id.to_str()).map_err(invalid)?;
    let events = bank.accounts.events(id, last.parse::<Cursor>().map_err(invalid)?).map(|event| match event {
        Ok(event) => Ok(Event::default().id(event.cursor().to_string()).data(event.json())),
        Err(error @ EventError::Unavailable(_)) => Err(error),
        Err(gap) => Ok(Event::default().event("gap").data(gap.to_string())),
    });
    // A draining node ends its streams, and the browsers reconnect.
    Ok(Sse::new(events.take_until(bank.node.draining())).keep_alive(KeepAlive::new()))
}

fn explain(error: ClientError<impl Refusal>) -> Problem {
    match error.failure_kind() {
        FailureKind::InvalidRequest => invalid(error),
        _ => problem(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}

fn invalid(error: impl ToString) -> Problem {
    problem(StatusCode::BAD_REQUEST, error.to_string())
}

fn problem(status: StatusCode, error: impl Serialize) -> Problem {
    (status, Json(json!({ "error": error })))
}
