//! Tests for editing through forms and JSON requests.

use serde_json::{Value, json};

use super::Desk;

fn sources(view: &Value) -> Vec<String> {
    let sections = view["sections"].as_array().expect("sections").iter();
    let cells = sections.flat_map(|section| section["cells"].as_array().expect("cells"));
    cells.map(|cell| cell["source"].as_str().expect("the source is a string").to_owned()).collect()
}

#[tokio::test]
async fn inserts_moves_and_deletes_cells() {
    let desk = Desk::new().await;
    desk.view().await;
    let created = desk.form("edit/try.livemd", &[("do", "insert-code"), ("section", "1"), ("index", "1")]).await;
    let id = created.location.strip_prefix("/notebook/try.livemd#cell-").expect("the new cell is shown").to_owned();
    desk.form("edit/try.livemd", &[("do", "up"), ("cell", &id), ("source", "new\r\nlines")]).await;
    let view = desk.view().await;
    assert_eq!(sources(&view)[..2], ["new\nlines", "Some *text*."]);
    desk.form("edit/try.livemd", &[("do", "delete"), ("cell", &id)]).await;
    assert_eq!(sources(&desk.view().await).len(), 4);
    let again = desk.form("edit/try.livemd", &[("do", "delete"), ("cell", &id)]).await;
    assert!(again.status == 404 && again.body.contains("Someone else deleted it"), "{again:?}");
}

#[tokio::test]
async fn saves_section_and_setting_changes() {
    let desk = Desk::new().await;
    desk.view().await;
    for fields in [
        json!({ "do": "rename-section", "section": 1, "text": "First" }),
        json!({ "do": "reevaluate", "cell": 3 }),
        json!({ "do": "continue", "cell": 3 }),
        json!({ "do": "insert-section", "index": "1", "text": "Between" }),
        json!({ "do": "persist" }),
        json!({ "do": "setup" }),
    ] {
        let answer = desk.post("edit/try.livemd", fields.clone()).await;
        assert_eq!(answer.status, 200, "{fields}: {answer:?}");
    }
    desk.post("save/try.livemd", json!({ "do": "save" })).await;
    let file = desk.file();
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
    let desk = Desk::new().await;
    for text in ["Hello ", "# Hello", "```\nopen"] {
        desk.post("edit/try.livemd", json!({ "do": "source", "cell": 2, "source": text })).await;
        assert_eq!(sources(&desk.view().await)[0], text);
    }
}

/// Returns the value of the first attribute called `name` in `page`.
fn attribute(page: &str, name: &str) -> String {
    let (_, rest) = page.split_once(&format!("{name}=\"")).expect("the attribute exists");
    rest.split('"').next().expect("the attribute has a value").to_owned()
}

#[tokio::test]
async fn conflicting_edit_does_not_overwrite_newer_text() {
    let desk = Desk::new().await;
    let page = desk.get("/notebook/try.livemd").await.body;
    let (_, cell) = page.split_once("id=\"cell-3\"").expect("the cell exists");
    let base = attribute(cell, "data-base");
    let send = |source: &str, sent: Option<&str>| {
        desk.post("edit/try.livemd", json!({ "do": "source", "cell": 3, "source": source, "base": base, "sent": sent }))
    };
    assert_eq!(send("theirs = 1", None).await.status, 200);
    let late = send("mine = 1", None).await;
    assert!(late.status == 409 && late.body.contains("Someone else edited this cell"), "{late:?}");
    // Without JavaScript, every button submits the source, even if it is unchanged.
    let fields = [("do", "reevaluate"), ("cell", "3"), ("source", "a = 20"), ("base", base.as_str())];
    assert_eq!(desk.form("edit/try.livemd", &fields).await.status, 303);
    assert_eq!(sources(&desk.view().await)[1], "theirs = 1");
    assert_eq!(
        send("theirs = 12", Some("theirs = 1")).await.status,
        200,
        "a client does not conflict with its own edit"
    );
    assert_eq!(sources(&desk.view().await)[1], "theirs = 12");
}

#[tokio::test]
async fn rejects_requests_from_closed_session() {
    let desk = Desk::new().await;
    let edit = attribute(&desk.get("/notebook/try.livemd").await.body, "data-edit").replace("/notebooks/", "");
    assert_eq!(desk.post(&edit, json!({ "do": "source", "cell": 3, "source": "a = 1" })).await.status, 200);
    assert_eq!(desk.post("save/try.livemd", json!({ "do": "close" })).await.status, 200);
    for action in [edit.clone(), edit.replace("edit", "run"), edit.replace("edit", "save")] {
        let late = desk.post(&action, json!({ "do": "delete", "cell": 3 })).await;
        assert!(late.status == 409 && late.body.contains("closed after this page was loaded"), "{action}: {late:?}");
    }
    assert_eq!(sources(&desk.view().await)[1], "a = 1");
}

#[tokio::test]
async fn adding_setup_keeps_existing_setup_cell() {
    let desk = Desk::new().await;
    desk.post("edit/try.livemd", json!({ "do": "setup" })).await;
    let setup = desk.view().await["setup"][0]["id"].clone();
    desk.post("edit/try.livemd", json!({ "do": "source", "cell": setup, "source": "mine = 1" })).await;
    desk.post("edit/try.livemd", json!({ "do": "setup" })).await;
    assert_eq!(desk.view().await["setup"][0]["source"], "mine = 1");
}

#[tokio::test]
async fn rejects_invalid_edits() {
    let desk = Desk::new().await;
    desk.view().await;
    for fields in [
        json!({ "do": "source" }),
        json!({ "do": "source", "cell": 99, "source": "" }),
        json!({ "do": "unheard" }),
        json!({ "do": "insert-code", "section": 99 }),
        json!({ "do": "delete", "cell": "x" }),
        json!({}),
    ] {
        let answer = desk.post("edit/try.livemd", fields.clone()).await;
        assert!(matches!(answer.status, 400 | 404), "{fields}: {answer:?}");
    }
    assert_eq!(desk.view().await["sections"][0]["cells"][1]["source"], "a = 20");
}
