//! Tests for authentication and sessions.

use std::time::Duration;

use super::site::{MAIN, SiteConfig, skip_time};
use super::{PASSWORD, TestSite, VIEW};
use crate::site::Permissions;
use crate::site::access::SessionTimeouts;

#[tokio::test]
async fn only_login_health_and_assets_are_public() {
    let site = TestSite::new().await;
    let browser = site.browser();
    let response = browser.get("/items/one?limit=5").await;
    assert_eq!((response.status, response.header("location")), (303, Some("/login?next=%2Fitems%2Fone%3Flimit%3D5")));
    let login = browser.get("/login?next=%2Fitems%2Fone%3Flimit%3D5").await;
    assert_eq!(login.status, 200);
    assert!(login.body.contains("name=\"next\" value=\"/items/one?limit=5\""), "{}", login.body);
    let style =
        login.body.split("href=\"").find_map(|part| part.split('"').next().filter(|href| href.ends_with(".css")));
    let style = browser.get(style.expect("a stylesheet link")).await;
    assert_eq!((style.status, style.header("content-type")), (200, Some("text/css; charset=utf-8")));
    assert!(style.header("cache-control").unwrap().contains("immutable"));
    let health = browser.get("/public/health").await;
    assert_eq!((health.status, health.body.as_str()), (200, "{\"application\":\"beamline\"}"));
    for path in ["/items/one", "/nowhere", "/metrics"] {
        let json = site.browser().with("Accept", "application/json").get(path).await;
        assert_eq!((json.status, json.header("www-authenticate")), (401, Some("Bearer")), "{path}");
        assert!(!json.body.contains("limit"), "{}", json.body);
    }
    let stream = site.browser().with("Accept", "text/event-stream").get("/items/one").await;
    assert_eq!(stream.status, 401);
    assert_eq!(site.browser().post("/items/one/end", &[]).await.status, 401);
}

#[tokio::test]
async fn url_token_starts_session_and_is_stripped() {
    let site = TestSite::new().await;
    let response = site.browser().get(&format!("/items/one?limit=5&token={MAIN}&q=a+b")).await;
    assert_eq!((response.status, response.header("location")), (303, Some("/items/one?limit=5&q=a+b")));
    let set = response.header("set-cookie").unwrap();
    assert!(set.starts_with(&format!("beamline_{}=", site.address.port())), "{set}");
    for part in ["HttpOnly", "SameSite=Strict", "Path=/;"] {
        assert!(set.contains(part), "{set}");
    }
    assert!(!set.contains("Secure") && !set.contains(MAIN), "{set}");
    let browser = site.browser().with("Cookie", &response.cookie());
    assert!(browser.get("/items/one?limit=5").await.body.contains("limit 5"));
    // Signing in with another token starts a new session with a different cookie.
    let again = browser.get(&format!("/items/one?token={VIEW}")).await;
    assert_ne!(again.cookie(), response.cookie());
    let wrong = site.browser().get("/items/one?token=wrong").await;
    assert_eq!((wrong.status, wrong.header("set-cookie")), (401, None));
    assert!(!wrong.body.contains("limit"), "{}", wrong.body);
}

/// After a cross-site link, browsers withhold the session cookie from the whole redirect chain.
#[tokio::test]
async fn cross_site_link_redirects_through_refresh_page() {
    let site = TestSite::new().await;
    let cross_site = site.browser().with("Sec-Fetch-Site", "cross-site").with("Sec-Fetch-Mode", "navigate");
    let sign_in = cross_site.get(&format!("/items/one?limit=5&token={MAIN}")).await;
    assert_eq!((sign_in.status, sign_in.header("refresh")), (200, Some("0; url=/items/one?limit=5")));
    let link = cross_site.get("/items/one?limit=5").await;
    let login = "/login?next=%2Fitems%2Fone%3Flimit%3D5";
    assert_eq!((link.status, link.header("refresh")), (200, Some(format!("0; url={login}").as_str())));
    let with_session =
        site.browser().with("Cookie", &sign_in.cookie()).with("Sec-Fetch-Site", "same-origin").get(login).await;
    assert_eq!((with_session.status, with_session.header("location")), (303, Some("/items/one?limit=5")));
    assert!(site.browser().get(login).await.body.contains("name=\"secret\""));
}

#[tokio::test]
async fn login_form_always_starts_new_session() {
    let site = TestSite::new().await;
    let browser = site.signed_in().await;
    let again = browser.post("/login", &[("secret", VIEW), ("next", "/items/one")]).await;
    assert_eq!((again.status, again.header("location")), (303, Some("/items/one")));
    assert!(again.header("set-cookie").is_some());
}

#[tokio::test]
async fn bearer_tokens_grant_their_permissions() {
    let site = TestSite::new().await;
    let view = site.bearer(VIEW).with("Accept", "application/json");
    let response = view.get("/items/one").await;
    assert_eq!(response.status, 200);
    let value: serde_json::Value = serde_json::from_str(&response.body).unwrap();
    assert_eq!((&value["schema_version"], &value["name"], &value["limit"]), (&1.into(), &"one".into(), &50.into()));
    let forbidden = view.post_json("/items/one/end", "{}").await;
    assert_eq!(forbidden.status, 403);
    assert!(forbidden.body.contains("permission to kill processes"), "{}", forbidden.body);
    let main = site.bearer(MAIN).with("Accept", "application/json");
    let done = main.post_json("/items/one/end", "{\"reason\":\"old\"}").await;
    assert_eq!((done.status, done.body.as_str()), (200, "{\"name\":\"one\",\"reason\":\"old\"}"));
    assert_eq!(site.bearer("wrong").get("/items/one").await.status, 401);
    assert_eq!(site.browser().with("Authorization", "Basic eDp5").get("/items/one").await.status, 401);
}

#[tokio::test]
async fn disabled_actions_have_no_route() {
    let site = TestSite::with(SiteConfig { permissions: Permissions::VIEW, ..SiteConfig::default() }).await;
    assert_eq!(site.bearer(MAIN).post_json("/items/one/end", "{}").await.status, 404);
    let site = TestSite::with(SiteConfig { permissions: Permissions::ACT, ..SiteConfig::default() }).await;
    assert_eq!(site.bearer(MAIN).post_json("/items/one/run", "{}").await.status, 404);
    let site = TestSite::with(SiteConfig { permissions: Permissions::EVAL, ..SiteConfig::default() }).await;
    assert_eq!(site.bearer(MAIN).post_json("/items/one/run", "{\"reason\":\"x\"}").await.status, 200);
}

#[tokio::test]
async fn password_signs_in_and_disables_main_token() {
    let site = TestSite::with(SiteConfig { password: true, ..SiteConfig::default() }).await;
    assert_eq!(site.bearer(MAIN).get("/items/one").await.status, 401);
    let wrong = site.browser().post("/login", &[("secret", "wrong"), ("next", "/items/one")]).await;
    assert_eq!((wrong.status, wrong.header("set-cookie")), (401, None));
    assert!(
        wrong.body.contains("invalid token or password") && wrong.body.contains("value=\"/items/one\""),
        "{}",
        wrong.body
    );
    let right = site.browser().post("/login", &[("secret", PASSWORD), ("next", "/items/one")]).await;
    assert_eq!((right.status, right.header("location")), (303, Some("/items/one")));
    let elsewhere = site.browser().post("/login", &[("secret", PASSWORD), ("next", "//evil.example")]).await;
    assert_eq!(elsewhere.header("location"), Some("/"));
    let browser = site.browser().with("Cookie", &right.cookie());
    assert_eq!(browser.get("/items/one").await.status, 200);
}

#[tokio::test]
async fn throttles_correct_password_after_five_failures() {
    let site = TestSite::with(SiteConfig { password: true, ..SiteConfig::default() }).await;
    let signed_in = site.browser().post("/login", &[("secret", PASSWORD)]).await;
    for _ in 0..5 {
        assert_eq!(site.browser().post("/login", &[("secret", "wrong")]).await.status, 401);
    }
    let throttled = site.browser().post("/login", &[("secret", PASSWORD)]).await;
    assert_eq!((throttled.status, throttled.header("set-cookie")), (429, None));
    assert!(throttled.header("retry-after").unwrap().parse::<u64>().unwrap() >= 1);
    // Valid tokens and existing sessions are not throttled.
    assert_eq!(site.bearer(VIEW).get("/items/one").await.status, 200);
    let browser = site.browser().with("Cookie", &signed_in.cookie());
    assert_eq!(browser.get("/items/one").await.status, 200);
    let deadline = tokio::time::Instant::now() + Duration::from_secs(10);
    while site.browser().post("/login", &[("secret", PASSWORD)]).await.status == 429 {
        assert!(tokio::time::Instant::now() < deadline, "the throttle should expire within seconds");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn session_ends_on_idle_timeout_and_sign_out() {
    let timeouts = SessionTimeouts { idle: Duration::from_secs(600), absolute: Duration::from_secs(3600) };
    let site = TestSite::with(SiteConfig { timeouts, ..SiteConfig::default() }).await;
    let browser = site.signed_in().await;
    assert_eq!(browser.get("/items/one").await.status, 200);
    skip_time(Duration::from_secs(601)).await;
    assert_eq!(browser.get("/items/one").await.status, 303);

    let site = TestSite::new().await;
    let browser = site.signed_in().await;
    let token = browser.get("/items/one").await.form_token();
    assert_eq!(browser.post("/logout", &[("form_token", "wrong")]).await.status, 403);
    assert_eq!(browser.get("/items/one").await.status, 200);
    let signed_out = browser.post("/logout", &[("form_token", &token)]).await;
    assert_eq!((signed_out.status, signed_out.header("location")), (303, Some("/login")));
    assert!(signed_out.header("set-cookie").unwrap().contains("Max-Age=0"));
    assert_eq!(browser.get("/items/one").await.status, 303);
}

#[tokio::test]
async fn honours_forwarded_headers_only_from_trusted_proxy() {
    let site = TestSite::with(SiteConfig { trusts_proxy: true, password: true, ..SiteConfig::default() }).await;
    let browser = site.browser().with("X-Forwarded-Proto", "https").with("X-Forwarded-For", "203.0.113.9");
    let response = browser.post("/login", &[("secret", PASSWORD)]).await;
    assert!(response.header("set-cookie").unwrap().ends_with("; Secure"));
    for _ in 0..5 {
        browser.get("/items/one?token=wrong").await;
    }
    assert_eq!(browser.post("/login", &[("secret", PASSWORD)]).await.status, 429);
    let other = site.browser().with("X-Forwarded-For", "203.0.113.10");
    assert_eq!(other.post("/login", &[("secret", PASSWORD)]).await.status, 303);
    // Without `trust_proxy`, the headers are ignored.
    let site = TestSite::new().await;
    let response = site.browser().with("X-Forwarded-Proto", "https").get(&format!("/items/one?token={MAIN}")).await;
    assert!(!response.header("set-cookie").unwrap().contains("Secure"));
}

#[tokio::test]
async fn mounted_site_keeps_urls_under_base_path() {
    let site = TestSite::with(SiteConfig { base: "/beamline", ..SiteConfig::default() }).await;
    let response = site.browser().get(&format!("/beamline/items/one?token={MAIN}")).await;
    assert_eq!(response.header("location"), Some("/beamline/items/one"));
    assert!(response.header("set-cookie").unwrap().contains("Path=/beamline;"));
    let page = site.browser().with("Cookie", &response.cookie()).get("/beamline/items/one").await;
    assert_eq!(page.status, 200);
    let links = page.body.split("href=\"").skip(1).map(|part| part.split('"').next().unwrap());
    for link in links.filter(|link| !link.starts_with('#')) {
        assert!(link.starts_with("/beamline"), "{link}");
    }
    assert_eq!(site.browser().get("/beamline").await.header("location"), Some("/beamline/login?next=%2F"));
}

#[tokio::test]
async fn already_authenticated_skips_login_but_not_other_checks() {
    let site = TestSite::with(SiteConfig { is_preauthenticated: true, ..SiteConfig::default() }).await;
    let page = site.browser().get("/items/one").await;
    assert_eq!(page.status, 200);
    assert!(!page.body.contains("/logout"), "the page should have no sign-out button");
    assert_eq!(site.browser().with("Host", "evil.example").get("/items/one").await.status, 421);
    assert_eq!(site.browser().post("/items/one/end", &[]).await.status, 403);
    let token = page.form_token();
    assert_eq!(site.browser().post("/items/one/end", &[("form_token", &token)]).await.status, 303);
}
