//! The HTTP API, the page and its live events. Any node answers for any room.

use std::net::TcpListener;

use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::StatusCode;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{Html, IntoResponse};
use axum::routing::get;
use axum::{Json, Router};
use beamline::entities::{Entities, EntityError, ErrorKind};
use beamline::prelude::*;
use beamline::presence::Presence;
use beamline::pubsub::PubSub;
use futures_util::stream::{self, StreamExt};
use serde::{Deserialize, Serialize};

use crate::room::{History, Line, Post, RoomRequest, topic};

const MAX_MESSAGE_SIZE: usize = 16 << 10;

type Failure = (StatusCode, String);

#[derive(Clone)]
pub(crate) struct App {
    pub(crate) node: Node,
    pub(crate) rooms: Entities<RoomRequest>,
    pub(crate) pubsub: PubSub,
    pub(crate) presence: Presence,
}

/// Returns a child that serves HTTP, and finishes its requests when it is shut down.
pub(crate) fn server(listener: TcpListener, app: App) -> ChildSpec {
    let routes = Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/readyz", get(ready))
        .route("/rooms/{id}/messages", get(history).post(post))
        .route("/rooms/{id}/events", get(events))
        .layer(DefaultBodyLimit::max(MAX_MESSAGE_SIZE))
        .with_state(app);
    ChildSpec::process("web", move |mut me| {
        me.trap_exit(true);
        let listener = listener.set_nonblocking(true).and_then(|()| listener.try_clone());
        let routes = routes.clone();
        let serve = async move {
            let shutdown = async move { drop(me.receive().await) };
            axum::serve(tokio::net::TcpListener::from_std(listener?)?, routes).with_graceful_shutdown(shutdown).await
        };
        async { serve.await.unwrap_or_else(|error| tracing::error!("cannot serve HTTP: {error}")) }
    })
}

async fn ready(State(app): State<App>) -> StatusCode {
    if app.rooms.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

#[derive(Serialize)]
struct Accepted {
    seq: i64,
}

async fn post(State(app): State<App>, Path(id): Path<String>, text: String) -> Result<Json<Accepted>, Failure> {
    if text.contains('\0') || id.contains('\0') {
        return Err((StatusCode::BAD_REQUEST, "a message or a room's name cannot contain NUL".to_owned()));
    }
    let seq = flatten(app.rooms.get(id).call(Post { text }).await)?;
    Ok(Json(Accepted { seq }))
}

async fn history(State(app): State<App>, Path(id): Path<String>) -> Result<Json<Vec<Line>>, Failure> {
    flatten(app.rooms.get(id).call(History).await).map(Json)
}

fn flatten<T>(reply: Result<Result<T, String>, EntityError>) -> Result<T, Failure> {
    match reply {
        Ok(result) => result.map_err(|reason| (StatusCode::SERVICE_UNAVAILABLE, reason)),
        Err(error) if error.kind() == ErrorKind::InvalidRequest => Err((StatusCode::BAD_REQUEST, error.to_string())),
        Err(error) => Err((StatusCode::SERVICE_UNAVAILABLE, error.to_string())),
    }
}

#[derive(Deserialize, Serialize)]
struct Visitor {
    name: String,
}

/// Streams the room's new messages and its visitors. The visitor counts as present while the stream is open.
async fn events(
    State(app): State<App>,
    Path(id): Path<String>,
    Query(visitor): Query<Visitor>,
) -> Result<impl IntoResponse, Failure> {
    let topic = topic(&id);
    let lines = app.pubsub.subscribe(&topic).map(|broadcast| {
        Event::default().event("line").json_data(broadcast.decode::<Line>().map_err(axum::Error::new)?)
    });
    let changes = app.presence.subscribe(&topic);
    let tracked = app.presence.track(&topic, visitor.name.as_str(), &visitor);
    let tracked = tracked.map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))?;
    let visitors = changes.map(move |_| {
        let _present = &tracked;
        let visitors: Vec<Visitor> = app.presence.list(&topic).iter().filter_map(|entry| entry.meta().ok()).collect();
        Event::default().event("visitors").json_data(visitors)
    });
    // A draining node ends its streams, and the browsers reconnect.
    Ok(Sse::new(stream::select(lines, visitors).take_until(app.node.draining())).keep_alive(KeepAlive::new()))
}
