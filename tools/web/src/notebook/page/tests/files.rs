//! Tests for folder access, saving and conflicts with changes on disk.

use serde_json::json;

use super::Desk;
use super::desk::FILE;
use crate::Token;

#[tokio::test]
async fn lists_and_creates_notebooks() {
    let desk = Desk::new().await;
    let list = desk.get("/notebooks").await;
    assert!(list.status == 200 && list.body.contains("href=\"/notebook/try.livemd\""), "{list:?}");
    let created = desk.form("new", &[("folder", ""), ("name", "My work")]).await;
    assert_eq!((created.status, created.location.as_str()), (303, "/notebook/My%20work.livemd"));
    let page = desk.get(&created.location).await;
    assert!(page.status == 200 && page.body.contains("<h1 id=\"name\">My work</h1>"), "{page:?}");
    assert_eq!(desk.form("new", &[("folder", ""), ("name", "../x")]).await.status, 409);
}

#[tokio::test]
async fn rejects_paths_outside_folder() {
    let desk = Desk::new().await;
    for path in
        ["..%2Fx.livemd", "%2Fetc%2Fpasswd", "..%2F..%2Fetc%2Fpasswd.livemd", ".livemd", "try.livemd%00", "none.livemd"]
    {
        assert_eq!(desk.get(&format!("/notebook/{path}")).await.status, 404, "{path}");
        assert_eq!(desk.post(&format!("save/{path}"), json!({ "do": "keep" })).await.status, 404, "{path}");
    }
    assert_eq!(desk.get("/notebooks?folder=..").await.status, 404);
}

#[tokio::test]
async fn renders_notebook_and_escapes_scripts() {
    let desk = Desk::new().await;
    desk.write(&FILE.replace("Some *text*.", "Some *text*. <script>alert(1)</script> [x](javascript:alert(1))"));
    let page = desk.get("/notebook/try.livemd").await.body;
    assert!(
        page.contains("<em>text</em>") && page.contains("&lt;script&gt;") && !page.contains("href=\"javascript:"),
        "{page}"
    );
    assert!(page.contains("<span class=\"n\">20</span>") && page.contains("↳ from One"), "{page}");
    assert!(!page.contains(" style="), "{page}");
}

#[tokio::test]
async fn readonly_site_has_no_forms_or_actions() {
    let desk = Desk::with(crate::Web::readonly).await;
    let page = desk.get("/notebook/try.livemd").await;
    assert!(page.status == 200 && !page.body.contains("/notebooks/run/"), "{page:?}");
    assert_eq!(desk.post("run/try.livemd", json!({ "do": "all" })).await.status, 404);
}

#[tokio::test]
async fn view_token_cannot_modify_notebooks() {
    let mut view = None;
    let desk = Desk::with(|web| {
        view = Some(web.view_token().clone());
        web
    });
    let desk = desk.await.with_token(view.as_ref().map(Token::reveal).expect("the view token was captured"));
    assert!(!desk.get("/notebook/try.livemd").await.body.contains("/notebooks/run/"));
    for (action, fields) in [
        ("edit/try.livemd", json!({ "do": "rename", "text": "x" })),
        ("run/try.livemd", json!({ "do": "all" })),
        ("runtime/try.livemd", json!({ "do": "attach", "node": "a@b" })),
        ("save/try.livemd", json!({ "do": "keep" })),
        ("new", json!({ "name": "x" })),
        ("complete/try.livemd", json!({ "cell": 1, "before": "" })),
    ] {
        assert_eq!(desk.post(action, fields).await.status, 403, "{action}");
    }
}

#[tokio::test]
async fn autosaves_edits() {
    let desk = Desk::new().await;
    desk.write(&format!("<!-- livebook:{{\"autosave_interval_s\":1}} -->\n\n{FILE}"));
    desk.view().await;
    desk.post("edit/try.livemd", json!({ "do": "source", "cell": 3, "source": "a = 21" })).await;
    assert_eq!(desk.view().await["unsaved"], true);
    desk.until("the save", |view| view["unsaved"] == false).await;
    assert!(desk.file().contains("```elixir\na = 21\n```"), "{}", desk.file());
}

#[tokio::test]
async fn save_does_not_overwrite_external_changes() {
    let desk = Desk::new().await;
    desk.view().await;
    desk.post("edit/try.livemd", json!({ "do": "source", "cell": 3, "source": "mine = 1" })).await;
    let theirs = FILE.replace("Try", "Theirs");
    desk.write(&theirs);
    let saved = desk.post("save/try.livemd", json!({ "do": "save" })).await;
    assert!(saved.body.contains("\"changed_outside\":true"), "{saved:?}");
    assert_eq!(desk.file(), theirs);
    let page = desk.get("/notebook/try.livemd").await.body;
    assert!(page.contains("The file was changed on disk"), "{page}");
    let differences = desk.get("/notebooks/differences/try.livemd").await.body;
    assert!(differences.contains("- # Theirs") && differences.contains("+ mine = 1"), "{differences}");

    desk.post("save/try.livemd", json!({ "do": "keep" })).await;
    assert!(desk.file().contains("# Try") && desk.file().contains("mine = 1"));
    assert_eq!(desk.view().await["changed_outside"], false);
}

#[tokio::test]
async fn reload_keeps_ids_of_unchanged_cells() {
    let desk = Desk::new().await;
    let before = desk.view().await;
    desk.write(&FILE.replace("a = 20", "a = 1").replace("Try", "Theirs"));
    desk.until("the notice", |view| view["changed_outside"] == true).await;
    desk.post("save/try.livemd", json!({ "do": "reload" })).await;
    let after = desk.view().await;
    assert_eq!((&after["name"], &after["unsaved"]), (&json!("Theirs"), &json!(false)));
    let id = |view: &serde_json::Value, at: usize| view["sections"][0]["cells"][at]["id"].clone();
    assert_eq!(id(&before, 2), id(&after, 2));
    assert_ne!(id(&before, 1), id(&after, 1));
}

#[tokio::test]
async fn close_saves_and_ends_session() {
    let desk = Desk::new().await;
    desk.view().await;
    desk.post("edit/try.livemd", json!({ "do": "rename", "text": "Kept" })).await;
    let closed = desk.form("save/try.livemd", &[("do", "close")]).await;
    assert_eq!((closed.status, closed.location.as_str()), (303, "/notebooks"));
    assert!(desk.file().starts_with("# Kept\n"));
    assert!(!desk.get("/notebooks").await.body.contains(">open<"));
}

#[tokio::test]
async fn close_fails_after_external_change_or_deletion() {
    let desk = Desk::new().await;
    desk.view().await;
    desk.post("edit/try.livemd", json!({ "do": "rename", "text": "Mine" })).await;
    let file = desk.folder.path().join("try.livemd");
    for theirs in [Some("# Theirs\n"), None] {
        match theirs {
            Some(text) => desk.write(text),
            None => std::fs::remove_file(&file).expect("the file exists"),
        }
        let answer = desk.post("save/try.livemd", json!({ "do": "close" })).await;
        assert!(answer.status == 409 && answer.body.contains("choose which version to keep"), "{answer:?}");
        assert_eq!(desk.view().await["name"], "Mine");
    }
    desk.post("save/try.livemd", json!({ "do": "keep" })).await;
    assert_eq!(desk.post("save/try.livemd", json!({ "do": "close" })).await.status, 200);
    assert!(desk.file().starts_with("# Mine\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_saves_are_not_reported_as_external_changes() {
    let desk = std::sync::Arc::new(Desk::new().await);
    desk.view().await;
    let client = |client: usize| {
        let desk = std::sync::Arc::clone(&desk);
        tokio::spawn(async move {
            for number in 0..100 {
                let text = format!("{client}.{number}");
                desk.post("edit/try.livemd", json!({ "do": "rename", "text": text })).await;
                let saved = desk.post("save/try.livemd", json!({ "do": "save" })).await;
                assert!(saved.body.contains("\"changed_outside\":false"), "{saved:?}");
            }
        })
    };
    for client in (0..4).map(client).collect::<Vec<_>>() {
        client.await.expect("every save succeeds");
    }
}
