//! The routes for withdrawals, and for the operator who resolves the held ones.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use beamline::EntitySet;
use beamline::stored::http::{HttpError, IdempotencyKey};
use serde_json::json;

use crate::account::AccountClient;
use crate::provider::Provider;
use crate::web::{Accounts, Amount, Id, Reply, TIMEOUT, parse};

#[derive(serde::Deserialize)]
struct Finding {
    paid: bool,
}

pub(crate) fn routes(accounts: EntitySet<AccountClient>, provider: &Provider) -> Router {
    let unavailable = async || HttpError::new(StatusCode::NOT_IMPLEMENTED, "withdrawals need PAYOUT_URL");
    let withdrawals = if provider.exists() { post(withdraw) } else { post(unavailable) };
    Router::new()
        .route("/accounts/{id}/withdrawals", withdrawals.get(held))
        .route("/accounts/{id}/withdrawals/{key}", post(resolve))
        .with_state(accounts)
}

async fn withdraw(accounts: Accounts, Path(Id(id)): Path<Id>, key: IdempotencyKey, body: String) -> Reply {
    let Amount { cents } = parse(&body)?;
    Ok(Json(json!({ "balance": key.apply(accounts.get(id).withdraw(cents)).timeout(TIMEOUT).await? })))
}

async fn held(accounts: Accounts, Path(Id(id)): Path<Id>) -> Reply {
    Ok(Json(json!({ "held": accounts.get(id).held().await? })))
}

async fn resolve(accounts: Accounts, Path((Id(id), key)): Path<(Id, String)>, body: String) -> Reply {
    let Finding { paid } = parse(&body)?;
    Ok(Json(json!({ "resolved": accounts.get(id).resolve(key, paid).await? })))
}
