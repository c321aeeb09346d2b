//! A minimal HTTP client for tests. It does not follow redirects or store cookies.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// An HTTP response.
#[derive(Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    head: String,
    pub(super) body: String,
}

impl Response {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| {
            let (found, value) = line.split_once(':')?;
            found.eq_ignore_ascii_case(name).then(|| value.trim())
        })
    }

    /// Returns the `NAME=VALUE` part of the `Set-Cookie` header.
    pub(super) fn cookie(&self) -> String {
        let set = self.header("set-cookie").expect("a cookie is set");
        set.split(';').next().expect("the cookie has a value").to_owned()
    }

    /// Returns the CSRF token from the page's first form.
    pub(super) fn form_token(&self) -> String {
        let (_, after) = self.body.split_once("name=\"form_token\" value=\"").expect("a form");
        after.split('"').next().expect("the field has a value").to_owned()
    }
}

/// A client that opens a new connection for each request.
pub(super) struct Browser {
    address: SocketAddr,
    headers: Vec<(String, String)>,
}

impl Browser {
    pub(super) fn new(address: SocketAddr) -> Self {
        Self { address, headers: vec![("Host".to_owned(), format!("localhost:{}", address.port()))] }
    }

    /// Sets a header for all later requests, replacing any previous value.
    pub(super) fn with(mut self, name: &str, value: &str) -> Self {
        self.headers.retain(|(existing, _)| !existing.eq_ignore_ascii_case(name));
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    pub(super) fn without(mut self, name: &str) -> Self {
        self.headers.retain(|(existing, _)| !existing.eq_ignore_ascii_case(name));
        self
    }

    pub(super) async fn get(&self, path: &str) -> Response {
        self.send(&format!("GET {path} HTTP/1.1"), None).await
    }

    /// Submits a URL-encoded form.
    pub(super) async fn post(&self, path: &str, form: &[(&str, &str)]) -> Response {
        let body = serde_urlencoded::to_string(form).expect("a form");
        self.send(&format!("POST {path} HTTP/1.1"), Some(("application/x-www-form-urlencoded", &body))).await
    }

    pub(super) async fn post_json(&self, path: &str, body: &str) -> Response {
        self.send(&format!("POST {path} HTTP/1.1"), Some(("application/json", body))).await
    }

    async fn send(&self, request_line: &str, body: Option<(&str, &str)>) -> Response {
        let mut text = format!("{request_line}\r\nConnection: close\r\n");
        for (name, value) in &self.headers {
            text.push_str(&format!("{name}: {value}\r\n"));
        }
        if let Some((kind, body)) = body {
            text.push_str(&format!("Content-Type: {kind}\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
        } else {
            text.push_str("\r\n");
        }
        raw(self.address, &text).await
    }

    /// Opens a page's event stream. The socket yields the response headers, then the events.
    pub(super) async fn events(&self, path: &str) -> TcpStream {
        let mut text = format!("GET {path} HTTP/1.1\r\nAccept: text/event-stream\r\n");
        for (name, value) in &self.headers {
            text.push_str(&format!("{name}: {value}\r\n"));
        }
        let mut stream = TcpStream::connect(self.address).await.expect("the server is listening");
        stream.write_all(format!("{text}\r\n").as_bytes()).await.expect("the request is sent");
        stream
    }
}

/// Sends bytes, and reads until the other side closes.
pub(super) async fn raw(address: SocketAddr, text: &str) -> Response {
    let mut stream = TcpStream::connect(address).await.expect("the server is listening");
    // The server can reject the request before it has read all of it.
    let _ = stream.write_all(text.as_bytes()).await;
    let mut bytes = Vec::new();
    let read = tokio::time::timeout(Duration::from_secs(30), stream.read_to_end(&mut bytes)).await;
    let _ = read.expect("the server responds in time");
    let text = String::from_utf8_lossy(&bytes);
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or_default();
    Response { status, head: head.to_owned(), body: body.to_owned() }
}

/// Reads from a stream until the received text contains `expected`.
pub(super) async fn read_until(stream: &mut TcpStream, expected: &str) -> String {
    let mut text = String::new();
    let mut buffer = [0; 4096];
    let read = async {
        while !text.contains(expected) {
            let length = stream.read(&mut buffer).await.expect("the stream is readable");
            assert!(length > 0, "the stream closed before {expected:?}: {text}");
            text.push_str(&String::from_utf8_lossy(&buffer[..length]));
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(30), read).await;
    assert!(waited.is_ok(), "no {expected:?} within 30 s: {text}");
    text
}
