//! The HTTP API, the page and its live events. Any node answers for any room.

use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse, Result};
use axum::{Json, Router, http::StatusCode, routing::get};
use beamline::{CallFailure, ClientError, EntitySet, FailureKind, Node, presence::Presence, pubsub::PubSub};
use futures_util::stream::{self, StreamExt};
use serde_json::{Value, json};

use crate::room::{Line, RoomClient};

#[derive(Clone)]
pub(crate) struct Chat {
    pub(crate) node: Node,
    pub(crate) rooms: EntitySet<RoomClient>,
    pub(crate) pubsub: PubSub,
    pub(crate) presence: Presence,
}

pub(crate) fn routes(chat: Chat) -> Router {
    Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/rooms/{id}/messages", get(history).post(post))
        .route("/rooms/{id}/events", get(events))
        .layer(DefaultBodyLimit::max(16 << 10))
        .with_state(chat)
}

async fn post(State(chat): State<Chat>, Path(id): Path<String>, text: String) -> Result<Json<Value>> {
    if text.contains('\0') || id.contains('\0') {
        return Err((StatusCode::BAD_REQUEST, "a message or a room's name cannot contain NUL").into());
    }
    Ok(Json(json!({ "seq": chat.rooms.get(id).post(text).await.map_err(explain)? })))
}

async fn history(State(chat): State<Chat>, Path(id): Path<String>) -> Result<Json<Vec<Line>>> {
    Ok(Json(chat.rooms.get(id).history().await.map_err(explain)?))
}

fn explain(error: ClientError<String>) -> (StatusCode, String) {
    match error.failure_kind() {
        FailureKind::InvalidRequest => (StatusCode::BAD_REQUEST, error.to_string()),
        _ => (StatusCode::SERVICE_UNAVAILABLE, error.refusal().cloned().unwrap_or_else(|| error.to_string())),
    }
}

#[derive(serde::Deserialize, serde::Serialize)]
struct Visitor {
    name: String,
}

/// Streams the room's new messages and its visitors. The visitor counts as present while the stream is open.
async fn events(chat: State<Chat>, Path(id): Path<String>, visitor: Query<Visitor>) -> Result<impl IntoResponse> {
    let topic = format!("room:{id}");
    let lines = chat.pubsub.subscribe(&topic).map(|broadcast| {
        Event::default().event("line").json_data(broadcast.decode::<Line>().map_err(axum::Error::new)?)
    });
    let changes = chat.presence.subscribe(&topic);
    let tracked = chat.presence.track(&topic, visitor.name.as_str(), &*visitor);
    let tracked = tracked.map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))?;
    let draining = chat.node.draining();
    let visitors = changes.map(move |_| {
        let _present = &tracked;
        let visitors: Vec<Visitor> = chat.presence.list(&topic).iter().filter_map(|entry| entry.meta().ok()).collect();
        Event::default().event("visitors").json_data(visitors)
    });
    // A draining node ends its streams, and the browsers reconnect.
    Ok(Sse::new(stream::select(lines, visitors).take_until(draining)).keep_alive(KeepAlive::new()))
}
