//! Tests for CSRF protection and request validation.

use serde_json::json;

use super::TestSite;
use super::site::MAIN;

#[tokio::test]
async fn rejects_forged_form() {
    let site = TestSite::new().await;
    let signed_in = site.signed_in().await;
    let token = signed_in.get("/items/one").await.form_token();
    let other = site.signed_in().await.get("/items/one").await.form_token();
    assert_ne!(token, other);
    for forged in ["", "wrong", &other, MAIN] {
        let response = signed_in.post("/items/one/end", &[("form_token", forged)]).await;
        assert_eq!(response.status, 403, "{forged}");
        assert!(response.body.contains("form token is missing or invalid"), "{}", response.body);
    }
    assert_eq!(signed_in.post("/items/one/end", &[]).await.status, 403);
    // A cross-site form can imitate a JSON body but cannot set headers, so JSON requests must use the header.
    assert_eq!(signed_in.post_json("/items/one/end", &json!({ "form_token": token }).to_string()).await.status, 403);
    let done = signed_in.post("/items/one/end", &[("form_token", &token)]).await;
    assert_eq!((done.status, done.header("location")), (303, Some("/items/after")));
    let scripts = site.signed_in().await;
    let token = scripts.get("/items/one").await.form_token();
    let scripted = scripts.with("X-Form-Token", &token).with("Accept", "application/json");
    let done = scripted.post_json("/items/one/end", "{}").await;
    assert_eq!((done.status, done.body.as_str()), (200, "{\"see\":\"/items/after\"}"));
}

#[tokio::test]
async fn reports_invalid_requests() {
    let site = TestSite::new().await;
    let main = site.bearer(MAIN).with("Accept", "application/json");
    assert_eq!(main.post_json("/items/one/end", "{").await.status, 400);
    assert_eq!(main.get("/items/one?limit=many").await.status, 400);
    assert_eq!(main.get("/items/one?limit=1&limit=2").await.status, 400);
    let twice = main.get("/items/one?name=two").await;
    assert_eq!(twice.status, 400, "a query parameter must not override a path parameter: {twice:?}");
    let missing = main.get("/items/nothing").await;
    assert_eq!(missing.status, 404);
    assert_eq!(missing.header("content-type"), Some("application/json"));
    assert!(missing.body.contains("There is no item <nothing>."), "{}", missing.body);
}
