//! Tests for editing through forms and JSON requests.

use std::assert_matches;

use serde_json::{Value, json};

use super::TestSite;

fn sources(view: &Value) -> Vec<String> {
    let sections = view["sections"].as_array().expect("sections").iter();
    let cells = sections.flat_map(|section| section["cells"].as_array().expect("cells"));
    cells.map(|cell| cell["source"].as_str().expect("the source is a string").to_owned()).collect()
}

#[tokio::test]
async fn inserts_moves_and_deletes_cells() {
    let site = TestSite::new().await;
    site.view().await;
    let created = site.form("edit/try.livemd", &[("do", "insert-code"), ("section", "1"), ("index", "1")]).await;
    let id = created.location.strip_prefix("/notebook/try.livemd#cell-").expect("the new cell is shown").to_owned();
    site.form("edit/try.livemd", &[("do", "up"), ("cell", &id), ("source", "new\r\nlines")]).await;
    let view = site.view().await;
    assert_eq!(sources(&view)[..2], ["new\nlines", "Some *text*."]);
    site.form("edit/try.livemd", &[("do", "delete"), ("cell", &id)]).await;
    assert_eq!(sources(&site.view().await).len(), 4);
    let again = site.form("edit/try.livemd", &[("do", "delete"), ("cell", &id)]).await;
    assert!(again.status == 404 && again.body.contains("Someone else deleted it"), "{again:?}");
}

#[tokio::test]
async fn saves_section_and_setting_changes() {
    let site = TestSite::new().await;
    site.view().await;
    for fields in [
        json!({ "do": "rename-section", "section": 1, "text": "First" }),
        json!({ "do": "reevaluate", "cell": 3 }),
        json!({ "do": "continue", "cell": 3 }),
        json!({ "do": "insert-section", "index": "1", "text": "Between" }),
        json!({ "do": "persist" }),
        json!({ "do": "setup" }),
    ] {
        let response = site.post("edit/try.livemd", fields.clone()).await;
        assert_eq!(response.status, 200, "{fields}: {response:?}");
    }
    site.post("save/try.livemd", json!({ "do": "save" })).await;
    let file = site.file();
    assert!(
        file.starts_with("<!-- livebook:{\"persist_outputs\":true} -->\n\n# Try\n\n```elixir\n# Runs before"),
        "{file}"
    );
    assert!(
        file.contains("## First") && file.contains("## Between\n\n<!-- livebook:{\"branch_parent_index\":0} -->"),
        "{file}"
    );
    assert!(
        file.contains("{\"continue_on_error\":true,\"reevaluate_automatically\":true} -->\n\n```elixir\na = 20"),
        "{file}"
    );
}

#[tokio::test]
async fn preserves_text_as_typed() {
    let site = TestSite::new().await;
    for text in ["Hello ", "# Hello", "```\nopen"] {
        site.post("edit/try.livemd", json!({ "do": "source", "cell": 2, "source": text })).await;
        assert_eq!(sources(&site.view().await)[0], text);
    }
}

/// Returns the value of the first attribute called `name` in `page`.
fn attribute(page: &str, name: &str) -> String {
    let (_, rest) = page.split_once(&format!("{name}=\"")).expect("the attribute exists");
    rest.split('"').next().expect("the attribute has a value").to_owned()
}

#[tokio::test]
async fn conflicting_edit_does_not_overwrite_newer_text() {
    let site = TestSite::new().await;
    let page = site.get("/notebook/try.livemd").await.body;
    let (_, cell) = page.split_once("id=\"cell-3\"").expect("the cell exists");
    let base = attribute(cell, "data-base");
    let send = |source: &str, sent: Option<&str>| {
        site.post("edit/try.livemd", json!({ "do": "source", "cell": 3, "source": source, "base": base, "sent": sent }))
    };
    assert_eq!(send("theirs = 1", None).await.status, 200);
    let rejected = send("mine = 1", None).await;
    assert!(rejected.status == 409 && rejected.body.contains("Someone else edited this cell"), "{rejected:?}");
    // Without JavaScript, every button submits the source, even if it is unchanged.
    let fields = [("do", "reevaluate"), ("cell", "3"), ("source", "a = 20"), ("base", base.as_str())];
    assert_eq!(site.form("edit/try.livemd", &fields).await.status, 303);
    assert_eq!(sources(&site.view().await)[1], "theirs = 1");
    assert_eq!(
        send("theirs = 12", Some("theirs = 1")).await.status,
        200,
        "a client does not conflict with its own edit"
    );
    assert_eq!(sources(&site.view().await)[1], "theirs = 12");
}

#[tokio::test]
async fn rejects_requests_from_closed_session() {
    let site = TestSite::new().await;
    let edit = attribute(&site.get("/notebook/try.livemd").await.body, "data-edit").replace("/notebooks/", "");
    assert_eq!(site.post(&edit, json!({ "do": "source", "cell": 3, "source": "a = 1" })).await.status, 200);
    assert_eq!(site.post("save/try.livemd", json!({ "do": "close" })).await.status, 200);
    for action in [edit.clone(), edit.replace("edit", "run"), edit.replace("edit", "save")] {
        let rejected = site.post(&action, json!({ "do": "delete", "cell": 3 })).await;
        assert!(
            rejected.status == 409 && rejected.body.contains("closed after this page was loaded"),
            "{action}: {rejected:?}"
        );
    }
    assert_eq!(sources(&site.view().await)[1], "a = 1");
}

#[tokio::test]
async fn adding_setup_keeps_existing_setup_cell() {
    let site = TestSite::new().await;
    site.post("edit/try.livemd", json!({ "do": "setup" })).await;
    let setup = site.view().await["setup"][0]["id"].clone();
    site.post("edit/try.livemd", json!({ "do": "source", "cell": setup, "source": "mine = 1" })).await;
    site.post("edit/try.livemd", json!({ "do": "setup" })).await;
    assert_eq!(site.view().await["setup"][0]["source"], "mine = 1");
}

#[tokio::test]
async fn rejects_invalid_edits() {
    let site = TestSite::new().await;
    site.view().await;
    for fields in [
        json!({ "do": "source" }),
        json!({ "do": "source", "cell": 99, "source": "" }),
        json!({ "do": "unheard" }),
        json!({ "do": "insert-code", "section": 99 }),
        json!({ "do": "delete", "cell": "x" }),
        json!({}),
    ] {
        let response = site.post("edit/try.livemd", fields.clone()).await;
        assert_matches!(response.status, 400 | 404, "{fields}: {response:?}");
    }
    assert_eq!(site.view().await["sections"][0]["cells"][1]["source"], "a = 20");
}
