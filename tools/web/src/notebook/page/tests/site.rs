//! A test site with a temporary notebook folder, and helpers to send it requests.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, header};
use beamline_node::epmd::Epmd;
use beamline_node::{Listen, Node};
use serde_json::Value;
use tower::ServiceExt;

use crate::{Token, Web};

const TOKEN: &str = "main-main-main-main-main-main";

/// A notebook with a text cell, two code cells and a branch.
pub(super) const FILE: &str = "# Try\n\n## One\n\nSome *text*.\n\n```elixir\na = 20\n```\n\n```elixir\nIO.puts(\"hey\")\na + 1\n```\n\n\
<!-- livebook:{\"branch_parent_index\":0} -->\n\n## Two\n\n```elixir\nraise \"no\"\n```\n";

/// An HTTP response.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) location: String,
    pub(super) body: String,
}

/// A site, its node and its folder.
pub(super) struct TestSite {
    pub(super) folder: tempfile::TempDir,
    pub(super) node: Node,
    router: Router,
    token: String,
}

impl TestSite {
    pub(super) async fn new() -> TestSite {
        TestSite::with(|web| web).await
    }

    pub(super) async fn with(configure: impl FnOnce(Web) -> Web) -> TestSite {
        let folder = tempfile::tempdir().expect("a temporary folder");
        std::fs::write(folder.path().join("try.livemd"), FILE).expect("the file is written");
        let node = Node::builder("desk@127.0.0.1").cookie("desk secret").listen(Listen::Off).epmd(Epmd::None);
        let node = node.start().await.expect("the node starts");
        let web = Web::new(&node).token(Token::parse(TOKEN).expect("a valid token"));
        let web = configure(web.notebooks(folder.path(), "").expect("the folder is readable"));
        TestSite { folder, node, router: web.router(), token: TOKEN.to_owned() }
    }

    /// Uses a different token for later requests.
    pub(super) fn with_token(self, token: &str) -> TestSite {
        TestSite { token: token.to_owned(), ..self }
    }

    async fn send(&self, request: axum::http::request::Builder, body: String) -> Response {
        let request = request
            .header(header::HOST, "127.0.0.1:4040")
            .header(header::AUTHORIZATION, format!("Bearer {}", self.token))
            .body(Body::from(body))
            .expect("a valid request");
        let response = self.router.clone().oneshot(request).await.expect("the router is infallible");
        let location = response
            .headers()
            .get(header::LOCATION)
            .and_then(|location| location.to_str().ok())
            .unwrap_or_default()
            .to_owned();
        let status = response.status().as_u16();
        let body = to_bytes(response.into_body(), 64 << 20).await.expect("the body is complete");
        Response { status, location, body: String::from_utf8(body.to_vec()).expect("the body is UTF-8") }
    }

    pub(super) async fn get(&self, path: &str) -> Response {
        self.send(Request::get(path).header(header::ACCEPT, "text/html"), String::new()).await
    }

    /// Fetches the notebook as JSON.
    pub(super) async fn view(&self) -> Value {
        let response =
            self.send(Request::get("/notebook/try.livemd").header(header::ACCEPT, "application/json"), String::new());
        serde_json::from_str(&response.await.body).expect("valid JSON")
    }

    /// Submits a form like a browser without JavaScript.
    pub(super) async fn form(&self, action: &str, fields: &[(&str, &str)]) -> Response {
        let request = Request::post(format!("/notebooks/{action}"))
            .header(header::ACCEPT, "text/html")
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        self.send(request, serde_urlencoded::to_string(fields).expect("the fields can be encoded")).await
    }

    /// Posts JSON like `notebook.js` does.
    pub(super) async fn post(&self, action: &str, fields: Value) -> Response {
        let request = Request::post(format!("/notebooks/{action}"))
            .header(header::ACCEPT, "application/json")
            .header(header::CONTENT_TYPE, "application/json");
        self.send(request, fields.to_string()).await
    }

    pub(super) fn file(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("try.livemd")).expect("the file exists")
    }

    pub(super) fn write(&self, text: &str) {
        std::fs::write(self.folder.path().join("try.livemd"), text).expect("the file is written");
    }

    /// Polls the notebook until `condition` holds.
    pub(super) async fn until(&self, what: &str, condition: impl Fn(&Value) -> bool) -> Value {
        test_support::until_ok(what, async || {
            let view = self.view().await;
            if condition(&view) { Ok(view) } else { Err(view.to_string()) }
        })
        .await
    }
}
