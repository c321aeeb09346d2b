//! Tests for page rendering and live updates.

use std::time::Duration;

use test_support::speed_target;
use tokio::io::AsyncReadExt;
use tokio::time::Instant;

use super::Response;
use super::TestSite;
use super::browser::read_until;
use super::site::{MAIN, SiteConfig, change, skip_time};
use crate::site::access::SessionTimeouts;

fn version(page: &Response) -> &str {
    page.body.split("data-version=\"").nth(1).and_then(|after| after.split('"').next()).expect("a version")
}

#[tokio::test]
async fn page_works_without_javascript() {
    let site = TestSite::new().await;
    let page = site.signed_in().await.get("/items/one?limit=7&refresh=15&q=%22%3E").await;
    assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
    for part in [
        "<!DOCTYPE html>",
        "<title>one · Beamline</title>",
        "limit 7",
        "<noscript>",
        "href=\"#main\"",
        "/items/one?limit=7&amp;q=%22%3E&amp;refresh=pause",
        "aria-live=\"polite\"",
    ] {
        assert!(page.body.contains(part), "{part}: {}", page.body);
    }
    for inline in ["style=\"", "onclick", "javascript:", "<style"] {
        assert!(!page.body.contains(inline), "{inline}");
    }
    let scripts = page.body.matches("<script").count();
    assert_eq!(scripts, page.body.matches("<script src=\"/assets/").count());
}

#[tokio::test]
async fn live_page_receives_changes_without_polling() {
    let site = TestSite::new().await;
    let browser = site.signed_in().await;
    let page = browser.get("/items/two").await;
    // A client that has the current version receives nothing until the page changes.
    let mut stream = browser.events(&format!("/items/two?refresh=pause&version={}", version(&page))).await;
    let head = read_until(&mut stream, "\r\n\r\n").await;
    assert!(head.contains("200 OK") && head.contains("text/event-stream") && head.contains("no-store"), "{head}");
    let started = Instant::now();
    // Concurrent tests can also trigger a change, which only makes the event arrive sooner.
    change();
    let event = read_until(&mut stream, "\n\n").await;
    speed_target("updating a live page", started.elapsed(), Duration::from_secs(5));
    assert!(event.contains("event: page") && event.contains("id: ") && event.contains("shown "), "{event}");
    // A client without a version receives the current content.
    let mut fresh = browser.events("/items/two?refresh=pause").await;
    read_until(&mut fresh, "event: page").await;
}

#[tokio::test]
async fn paused_page_does_not_update() {
    let site = TestSite::new().await;
    let browser = site.signed_in().await;
    let page = browser.get("/items/still?refresh=pause").await;
    assert!(!page.body.contains("data-version") && page.body.contains("Paused"), "{}", page.body);
    let response = site.bearer(MAIN).with("Accept", "text/event-stream").get("/items/still?refresh=pause").await;
    assert_eq!(response.status, 204, "{response:?}");
    assert!(browser.get("/items/still").await.body.contains("data-version"));
}

#[tokio::test]
async fn change_during_load_triggers_another_update() {
    let site = TestSite::new().await;
    let mut stream = site.bearer(MAIN).events("/items/restless?refresh=pause").await;
    read_until(&mut stream, "event: page").await;
    read_until(&mut stream, "event: page").await;
}

#[tokio::test]
async fn later_updates_are_patches_on_request() {
    let site = TestSite::new().await;
    let mut stream = site.bearer(MAIN).events("/items/six?refresh=pause&patches=").await;
    read_until(&mut stream, "event: page").await;
    change();
    let events = read_until(&mut stream, "event: patch").await;
    let patch = events.split("event: patch").nth(1).unwrap();
    assert!(patch.contains("shown ") && !patch.contains("End"), "{patch}");
}

#[tokio::test]
async fn live_page_is_notified_when_session_expires() {
    let timeouts = SessionTimeouts { idle: Duration::from_secs(3600), absolute: Duration::from_secs(600) };
    let site = TestSite::with(SiteConfig { timeouts, ..SiteConfig::default() }).await;
    let browser = site.signed_in().await;
    let mut stream = browser.events("/items/three?refresh=1").await;
    read_until(&mut stream, "event: page").await;
    skip_time(Duration::from_secs(601)).await;
    read_until(&mut stream, "event: over").await;
}

#[tokio::test]
async fn limits_live_pages_and_frees_slot_on_close() {
    let site = TestSite::new().await;
    let browser = site.bearer(MAIN);
    let mut open = Vec::new();
    for _ in 0..crate::site::state::MAX_LIVE_PAGES {
        let mut stream = browser.events("/items/four?refresh=pause").await;
        read_until(&mut stream, "event: page").await;
        open.push(stream);
    }
    let refused = site.bearer(MAIN).with("Accept", "text/event-stream").get("/items/four").await;
    assert_eq!(refused.status, 503, "{refused:?}");
    open.pop();
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let mut stream = browser.events("/items/four?refresh=pause").await;
        let mut head = [0; 15];
        stream.read_exact(&mut head).await.unwrap();
        if &head == b"HTTP/1.1 200 OK" {
            break;
        }
        assert!(Instant::now() < deadline, "closing a page should free its slot");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn shutdown_does_not_wait_for_live_pages() {
    let site = TestSite::new().await;
    let mut stream = site.bearer(MAIN).events("/items/five?refresh=pause").await;
    read_until(&mut stream, "event: page").await;
    tokio::time::pause();
    tokio::time::timeout(Duration::from_secs(1), site.shutdown()).await.expect("the open page should not delay it");
    tokio::time::resume();
    // Stopping the node also ends the streams, whichever server hosts the site.
    let site = TestSite::new().await;
    let mut stream = site.bearer(MAIN).events("/items/five?refresh=pause").await;
    read_until(&mut stream, "event: page").await;
    site.node.clone().stop().await;
    let mut rest = Vec::new();
    let ended = tokio::time::timeout(Duration::from_secs(10), async {
        while !rest.ends_with(b"0\r\n\r\n") {
            let mut byte = [0; 1];
            if stream.read(&mut byte).await.unwrap_or(0) == 0 {
                break;
            }
            rest.push(byte[0]);
        }
    });
    ended.await.expect("the stream ends");
}
