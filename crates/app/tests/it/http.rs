//! The probes, the metrics port, and the limit on connections, which is 128 for the fixture.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use beamline::node::{Epmd, Listen, Node};
use test_support::{DEADLINE, wait_until};

use crate::fixture::{FIXED_PORT, Fixture, read_all};

pub(crate) fn request(app: &mut Fixture, port: &str, path: &str) -> io::Result<TcpStream> {
    let url = app.wait_for(&format!("serving {port} on http://"));
    let (address, _) = url.split_once('/').expect("the URL has a path");
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes())?;
    Ok(stream)
}

#[test]
fn metrics_port_answers_during_the_set_up() -> io::Result<()> {
    let mut app = Fixture::start(&[("SCENARIO", "endless-set-up"), ("BEAMLINE_METRICS_PORT", "0")]);
    app.wait_for("set up");
    assert!(read_all(request(&mut app, "metrics", "/metrics")?).starts_with("HTTP/1.1 200"));
    assert!(read_all(request(&mut app, "metrics", "/readyz")?).starts_with("HTTP/1.1 503"));
    Ok(())
}

#[test]
fn logged_url_of_the_metrics_serves_them() -> io::Result<()> {
    let mut app = Fixture::start(&[("BEAMLINE_METRICS_PORT", "0")]);
    let url = app.wait_for("serving metrics on http://");
    let (_, path) = url.split_once('/').expect("the URL has a path");
    let response = read_all(request(&mut app, "metrics", &format!("/{path}"))?);
    assert!(response.starts_with("HTTP/1.1 200"), "{url}: {response}");
    Ok(())
}

#[test]
fn metrics_port_can_be_the_port_of_the_routes() -> io::Result<()> {
    let port = test_support::free_port().to_string();
    let mut app = Fixture::start(&[(FIXED_PORT, &port), ("BEAMLINE_METRICS_PORT", &port)]);
    assert_eq!(app.wait_for("serving HTTP on http://"), format!("127.0.0.1:{port}/"));
    assert!(read_all(request(&mut app, "HTTP", "/metrics")?).contains("import_seconds"));
    assert!(read_all(request(&mut app, "HTTP", "/readyz")?).starts_with("HTTP/1.1 200"));
    for _ in 0..20 {
        assert!(read_all(request(&mut app, "HTTP", "/client")?).starts_with("HTTP/1.1 200"));
    }
    app.signal("TERM");
    assert!(app.wait_for_exit().success(), "{}", app.log);
    Ok(())
}

#[test]
fn shared_port_only_serves_metrics_during_the_set_up() -> io::Result<()> {
    let port = test_support::free_port().to_string();
    let mut app =
        Fixture::start(&[("SCENARIO", "endless-set-up"), (FIXED_PORT, &port), ("BEAMLINE_METRICS_PORT", &port)]);
    app.wait_for("set up");
    for (path, status) in [("/metrics", 200), ("/readyz", 503), ("/client", 503)] {
        let response = read_all(request(&mut app, "metrics", path)?);
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
    }
    Ok(())
}

#[test]
fn only_idle_connections_close_at_the_limit() -> io::Result<()> {
    let mut app = Fixture::start(&[]);
    let slow = ["/request/drain", "/stream/drain", "/upgrade/drain"].map(|path| app.get(path));
    let unread = app.get("/large");
    let mut used = app.get("/client");
    used.set_read_timeout(Some(DEADLINE))?;
    used.peek(&mut [0])?;
    let mut idle = Vec::new();
    for _ in 0..300 {
        idle.push(app.connect()?);
    }
    assert!(read_all(request(&mut app, "HTTP", "/readyz")?).starts_with("HTTP/1.1 200"));
    let mut response = String::new();
    used.read_to_string(&mut response)?;
    assert!(response.ends_with(&used.local_addr()?.to_string()), "{response}");

    app.signal("TERM");
    for stream in slow {
        let response = read_all(stream);
        assert!(response.contains(" 3 4]"), "{response}");
    }
    assert!(read_all(unread).ends_with("end"));
    Ok(())
}

#[test]
fn probes_answer_while_new_clients_wait_for_busy_ones() -> io::Result<()> {
    let mut app = Fixture::start(&[("BEAMLINE_METRICS_PORT", "0")]);
    let mut busy = Vec::new();
    for _ in 0..128 {
        busy.push(app.get("/stream/never"));
    }
    let waiting = request(&mut app, "HTTP", "/readyz")?;
    app.wait_for("the limit of 128 HTTP connections");
    assert!(read_all(request(&mut app, "metrics", "/readyz")?).starts_with("HTTP/1.1 200"));
    busy.pop();
    assert!(read_all(waiting).starts_with("HTTP/1.1 200"));
    Ok(())
}

#[test]
fn connections_follow_the_hard_limit_on_files() -> io::Result<()> {
    let mut app = Fixture::start(&[("HARD_LIMIT", "320")]);
    let mut busy = Vec::new();
    for _ in 0..193 {
        busy.push(app.get("/stream/never"));
    }
    assert!(app.wait_for("reached the limit of ").starts_with("192 HTTP connections"), "{}", app.log);
    Ok(())
}

#[test]
fn histograms_cover_long_times() -> io::Result<()> {
    let metrics = read_all(request(&mut Fixture::start(&[]), "HTTP", "/metrics")?);
    for bucket in [r#"le="5"} 0"#, r#"le="900"} 0"#, r#"le="3600"} 1"#] {
        assert!(metrics.contains(&format!("import_seconds_bucket{{{bucket}")), "{metrics}");
    }
    Ok(())
}

/// Lists a peer with another cookie, and checks each probe's status. They all pass once that peer has gone.
fn assert_probes_next_to(peer: &str, expected: &[(&str, u16)]) -> beamline::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let port = test_support::free_port();
    let mut config = tempfile::NamedTempFile::new()?;
    writeln!(config, "topologies.app = {{ strategy = 'epmd', config.hosts = ['{peer}'] }}")?;
    let peer = Node::builder(peer).cookie("other").epmd(Epmd::None).listen(Listen::Ports(port, port));
    let peer = runtime.block_on(peer.start())?;
    let flags = format!("-erl_epmd_port {port}");
    let mut app = Fixture::start(&[("BEAMLINE_CONFIG", &config.path().to_string_lossy()), ("ERL_AFLAGS", &flags)]);
    app.wait_for("BL501");
    for (path, status) in expected {
        let response = read_all(request(&mut app, "HTTP", path)?);
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
    }
    runtime.block_on(peer.stop());
    for (path, _) in expected {
        wait_until("the node is the first", DEADLINE, || {
            let response = read_all(request(&mut app, "HTTP", path).map_err(|error| error.to_string())?);
            if response.starts_with("HTTP/1.1 200") { Ok(()) } else { Err(response) }
        });
    }
    Ok(())
}

#[test]
fn only_the_joined_probe_fails_if_another_application_rejects_the_cookie() -> beamline::Result<()> {
    let expected = [("/readyz", 200), ("/readyz?joined", 503), ("/readyz?verbose&joined=1", 503)];
    assert_probes_next_to("old@127.0.0.1", &expected)
}

#[test]
fn plain_probe_fails_if_a_replica_rejects_the_cookie() -> beamline::Result<()> {
    if !test_support::has_loopback_range() {
        return Ok(());
    }
    assert_probes_next_to("fixture@127.0.0.2", &[("/readyz", 503), ("/readyz?joined", 503), ("/readyz?alone", 200)])
}

fn start_upload(app: &mut Fixture) -> io::Result<TcpStream> {
    let mut stream = app.connect()?;
    stream.write_all(
        b"POST /upload HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n",
    )?;
    Ok(stream)
}

#[test]
fn stalled_uploads_make_room_and_a_slow_one_finishes() -> io::Result<()> {
    let mut app = Fixture::start(&[]);
    let mut slow = start_upload(&mut app)?;
    let mut stalled = Vec::new();
    for _ in 1..128 {
        stalled.push(start_upload(&mut app)?);
    }
    let probe = request(&mut app, "HTTP", "/readyz")?;
    app.wait_for("the limit of 128 HTTP connections");
    probe.set_read_timeout(Some(Duration::from_secs(1)))?;
    let started = Instant::now();
    let mut sent = 0;
    while probe.peek(&mut [0]).is_err() {
        assert!(started.elapsed() < DEADLINE, "the probe has no answer");
        slow.write_all(b"1\r\nx\r\n")?;
        sent += 1;
    }
    assert!(read_all(probe).starts_with("HTTP/1.1 200"));
    slow.write_all(b"0\r\n\r\n")?;
    assert!(read_all(slow).ends_with(&format!("got {sent} bytes")));
    Ok(())
}

#[test]
fn unfinished_headers_do_not_hold_up_a_drain() -> io::Result<()> {
    let mut app = Fixture::start(&[]);
    let mut unfinished = app.connect()?;
    unfinished.write_all(b"GET /client HTTP/1.1\r\nHo")?;
    let running = app.terminate_during("/request/drain");
    assert!(read_all(running).contains(" 3 4]"));
    assert!(app.wait_for_exit().success(), "{}", app.log);
    Ok(())
}
