//! Runs jobs, schedules, erasure, statements and the HTTP server on a store in memory.

use beamline::app::{readiness_route, serve_http};
use beamline::stored::{
    Erase, EraseError, EraseErrorKind, EraseRequest, Statement, StatementError, StatementReceiver, Store,
};
use beamline::{Outcome, prelude::*, testing};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::account::{Account, AccountClient};
use crate::plan::{HOUR, Note, Plan, YEAR};
use crate::provider::Provider;
use crate::web;

pub(crate) async fn run() -> Outcome {
    let node = testing::node().await?;
    let store = Store::memory();
    let accounts = node.host_with::<Account>(Provider::Up).store(store.clone()).whole_lease().start().await?;
    let plans = node.host_with::<Plan>(Provider::Up).store(store.clone()).start().await?;

    let plan = plans.get("ada");
    assert!(!plan.open().await?);
    assert!(plan.open().await?);
    plan.start(10).await?;
    plan.order(3).await?;
    plan.remind_later("the letter".to_owned()).await?;
    store.skip_time(2 * YEAR + HOUR).await;
    assert_eq!(accounts.get("ada").balance().await?, 30);
    let mut events = plans.events("ada", 0);
    for expected in ["bought 3 in attempt 1 while Up", "gave up the letter"] {
        let event = events.next().await.ok_or("the stream has ended")??;
        assert_eq!(event.decode_named::<Note>()?.ok_or("another event")?.text, expected);
    }

    let request: EraseRequest = Erase::erase(&accounts, "ada");
    request.force().timeout(HOUR).await?;
    assert_eq!(accounts.get("ada").balance().await?, 0);
    let error: EraseError = accounts.erase("\0").await.expect_err("an invalid id");
    assert_eq!(error.kind(), EraseErrorKind::Failed);

    let statements: <AccountClient as StatementReceiver>::Statements = Statement::to::<AccountClient>("ada");
    assert!(statements.deposit(1, None)?.sql().contains("$1"));
    let _: StatementError = Statement::to::<Account>("\0").balance().expect_err("an invalid id");

    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    serve_http(&node, listener, web::routes(accounts).merge(readiness_route(&node))).await;
    let request =
        "POST /accounts/bob/deposits HTTP/1.0\r\nIdempotency-Key: 1\r\nContent-Length: 11\r\n\r\n{\"cents\":5}";
    for _ in 0..2 {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        assert!(response.ends_with(r#"{"balance":5}"#), "{response}");
    }
    node.stop().await;
    Ok(())
}
