//! Tests for host and origin checks, security headers and path handling.

use super::TestSite;
use super::browser::raw;
use super::site::MAIN;

#[tokio::test]
async fn rejects_unknown_hosts() {
    let site = TestSite::new().await;
    let cookie = site.browser().get(&format!("/items/one?token={MAIN}")).await.cookie();
    let signed_in = || site.browser().with("Cookie", &cookie);
    for host in ["evil.example", "localhost.evil.example:4040", "127.0.0.1.nip.io"] {
        let response = signed_in().with("Host", host).get("/items/one").await;
        assert_eq!(response.status, 421, "{host}");
        assert!(response.body.contains("--allow-host") && !response.body.contains("limit"), "{}", response.body);
        assert_eq!(signed_in().with("Host", host).get("/public/health").await.status, 421);
        assert_eq!(signed_in().with("Host", host).get(&format!("/?token={MAIN}")).await.header("set-cookie"), None);
    }
    assert_eq!(signed_in().without("Host").get("/items/one").await.status, 400);
    let escaped = signed_in().with("Host", "<script>").get("/").await;
    assert!(!escaped.body.contains("<script>alert"), "{}", escaped.body);
    for own in ["127.0.0.1", "localhost:1", "[::1]"] {
        assert_eq!(signed_in().with("Host", own).get("/public/health").await.status, 200, "{own}");
    }
}

#[tokio::test]
async fn rejects_cross_origin_posts_streams_and_embeds() {
    let site = TestSite::new().await;
    let cookie = site.browser().get(&format!("/items/one?token={MAIN}")).await.cookie();
    let signed_in = || site.browser().with("Cookie", &cookie);
    let token = signed_in().get("/items/one").await.form_token();
    let form = [("form_token", token.as_str())];
    let own = format!("http://localhost:{}", site.address.port());
    let foreign = [
        ("Origin", "https://evil.example"),
        ("Origin", "http://localhost:1"),
        ("Origin", "null"),
        ("Sec-Fetch-Site", "cross-site"),
        ("Sec-Fetch-Site", "same-site"),
    ];
    for (name, value) in foreign {
        assert_eq!(signed_in().with(name, value).post("/items/one/end", &form).await.status, 403, "{name}: {value}");
        let stream = signed_in().with("Accept", "text/event-stream").with(name, value).get("/items/one").await;
        assert_eq!(stream.status, 403, "{name}: {value}");
        // The same applies to signing in, so another site cannot force a user into a session.
        let login = site.browser().with(name, value).post("/login", &[("secret", MAIN)]).await;
        assert_eq!((login.status, login.header("set-cookie")), (403, None), "{name}: {value}");
    }
    assert_eq!(signed_in().with("Origin", &own).post("/items/one/end", &form).await.status, 303);
    let browser = signed_in().with("Origin", "null").with("Sec-Fetch-Site", "same-origin");
    assert_eq!(browser.post("/items/one/end", &form).await.status, 303);
    let picture =
        signed_in().with("Sec-Fetch-Site", "cross-site").with("Sec-Fetch-Mode", "no-cors").get("/items/one").await;
    assert_eq!(picture.status, 403);
}

#[tokio::test]
async fn every_response_has_security_headers() {
    let site = TestSite::new().await;
    let signed_in = site.signed_in().await;
    let page = signed_in.get("/items/one").await;
    let style =
        page.body.split("href=\"").find_map(|part| part.split('"').next().filter(|href| href.ends_with(".css")));
    let responses = [
        signed_in.get(style.unwrap()).await,
        page,
        signed_in.get("/nowhere").await,
        signed_in.get("/items/nothing").await,
        signed_in.post("/items/one", &[]).await,
        signed_in.post("/items/one/end", &[]).await,
        site.browser().get("/login").await,
        site.browser().get("/public/health").await,
        site.browser().get("/items/one").await,
        site.browser().with("Host", "evil.example").get("/").await,
    ];
    for response in &responses {
        let policy = response.header("content-security-policy").unwrap_or_default();
        assert!(policy.starts_with("default-src 'none';"), "{response:?}");
        assert!(policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe"), "{policy}");
        assert_eq!(response.header("x-content-type-options"), Some("nosniff"), "{response:?}");
        assert_eq!(response.header("referrer-policy"), Some("same-origin"), "{response:?}");
        assert_eq!(response.header("x-frame-options"), Some("DENY"), "{response:?}");
        assert_eq!(response.header("cross-origin-opener-policy"), Some("same-origin"), "{response:?}");
        assert_eq!(response.header("cross-origin-resource-policy"), Some("same-origin"), "{response:?}");
    }
    assert!(responses[0].header("cache-control").unwrap().starts_with("public"));
    assert!(responses[1..].iter().all(|response| response.header("cache-control") == Some("no-store")));
    let statuses: Vec<u16> = responses.iter().map(|response| response.status).collect();
    assert_eq!(statuses, [200, 200, 404, 404, 403, 403, 200, 200, 303, 421]);
}

#[tokio::test]
async fn rejects_path_traversal_and_escapes_paths() {
    let site = TestSite::new().await;
    let signed_in = site.signed_in().await;
    for path in [
        "/assets/../../../../etc/passwd",
        "/assets/x/..%2f..%2f..%2fetc%2fpasswd",
        "/assets/%2e%2e/%2e%2e/etc/passwd",
        "/items/../public/health",
        "//etc/passwd",
        "/..%5c..%5cwindows",
        "/assets/site.css",
        "/assets/0000000000000000/site.css",
    ] {
        let response = signed_in.get(path).await;
        assert_eq!(response.status, 404, "{path}: {response:?}");
        assert!(!response.body.contains("root:"), "{path}");
    }
    // Parts of the URL that appear in a page are escaped.
    let response = signed_in.get("/%3Cscript%3Ealert(1)%3C/script%3E").await;
    assert!(!response.body.contains("<script>alert"), "{}", response.body);
    let named = signed_in.get("/items/%3Cimg%20src=x%3E").await;
    assert_eq!(named.status, 200);
    assert!(named.body.contains("&lt;img src=x&gt;") && !named.body.contains("<img src=x"), "{}", named.body);
    let junk = raw(site.address, "GET / HTTP/9.9\r\n\r\n").await;
    assert_eq!(junk.status, 400);
}
