//! Tests for the server's resource limits.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::TestSite;
use super::browser::{raw, read_until};
use super::site::MAIN;

#[tokio::test]
async fn rejects_oversized_bodies_and_headers() {
    let site = TestSite::new().await;
    let head = |more: &str| {
        let port = site.address.port();
        format!(
            "POST /items/one/end HTTP/1.1\r\nHost: localhost:{port}\r\nConnection: close\r\nAccept: application/json\r\n{more}"
        )
    };
    let authorization = format!("Authorization: Bearer {MAIN}\r\n");
    let declared = raw(site.address, &head(&format!("{authorization}Content-Length: 99999999999\r\n\r\n"))).await;
    assert_eq!(declared.status, 413, "{declared:?}");
    let chunk = format!("10000\r\n{}\r\n", "x".repeat(0x10000));
    let chunked = format!("{authorization}Transfer-Encoding: chunked\r\n\r\n{}0\r\n\r\n", chunk.repeat(40));
    let undeclared = raw(site.address, &head(&chunked)).await;
    assert_eq!(undeclared.status, 413, "{undeclared:?}");
    // An unauthenticated request's body is never read, except for the sign-in form.
    let anonymous = raw(site.address, &head("Content-Length: 99999999999\r\n\r\n")).await;
    assert_eq!(anonymous.status, 401, "{anonymous:?}");
    let login = head("Content-Length: 9000\r\n\r\n").replace("/items/one/end", "/login");
    assert_eq!(raw(site.address, &login).await.status, 413);
    let many = "X-Header: x\r\n".repeat(100);
    assert_eq!(raw(site.address, &head(&format!("{many}\r\n"))).await.status, 431);
    let long = format!("X-Header: {}\r\n\r\n", "x".repeat(100_000));
    assert_eq!(raw(site.address, &head(&long)).await.status, 431);
}

/// The clients trickle bytes and never finish a request. They run in this process, so their memory is counted too.
#[tokio::test]
#[cfg(target_os = "linux")]
async fn thousand_slow_clients_use_little_memory_and_do_not_block_others() {
    if test_support::passed_in_own_process() {
        return;
    }
    let site = TestSite::new().await;
    let signed_in = site.signed_in().await;
    assert_eq!(signed_in.get("/items/one").await.status, 200);
    // Keep one authenticated connection open throughout.
    let mut page = signed_in.events("/items/one?refresh=pause").await;
    read_until(&mut page, "event: page").await;
    let before = test_support::resident_kib(std::process::id());
    let mut slow = Vec::new();
    let mut rejected = 0;
    for number in 0..1000 {
        match TcpStream::connect(site.address).await {
            Ok(mut client) => {
                let written = client.write_all(b"POST /login HTTP/1.1\r\nHost: localhost\r\nX-Slow: ").await;
                rejected += usize::from(written.is_err());
                slow.push(client);
            }
            Err(_) => rejected += 1,
        }
        if number % 100 == 99 {
            assert_eq!(signed_in.get("/items/one").await.status, 200, "after {number} slow clients");
        }
    }
    for client in &mut slow {
        let _ = client.write_all(b"xxxxxxxxxxxxxxxx").await;
    }
    assert_eq!(signed_in.get("/items/one").await.status, 200);
    let growth = test_support::resident_kib(std::process::id()).saturating_sub(before);
    println!("1000 slow clients ({rejected} rejected immediately) added {growth} KiB");
    assert!(growth < 24 * 1024, "{growth} KiB");
    // The authenticated connection still receives updates.
    super::site::change();
    read_until(&mut page, "event: page").await;
}

#[tokio::test]
async fn closes_idle_connections_and_incomplete_requests() {
    let site = TestSite::new().await;
    let started = Instant::now();
    let mut half = TcpStream::connect(site.address).await.unwrap();
    half.write_all(b"GET / HTTP/1.1\r\nHost: local").await.unwrap();
    let mut idle = TcpStream::connect(site.address).await.unwrap();
    idle.write_all(b"GET /public/health HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    read_until(&mut idle, "beamline").await;
    let mut silent = TcpStream::connect(site.address).await.unwrap();
    for client in [&mut half, &mut idle, &mut silent] {
        let mut rest = Vec::new();
        let ended = tokio::time::timeout(Duration::from_secs(20), client.read_to_end(&mut rest)).await;
        assert!(ended.is_ok(), "the connection is still open after {:?}", started.elapsed());
    }
}
