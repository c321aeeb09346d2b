//! Generated clients for other crates. Run these tests with `BEAMLINE_BINDINGS=write` to update the files in this directory.

mod archive;
mod cart;
mod fidelity;
mod shelf;
mod stock;

use std::assert_matches;
use std::fs;

use beamline::methods::BindingsError;
use beamline::prelude::*;
use beamline::{Bindings, Outcome};

use crate::entities::{self, CartClient, ID};
use crate::services::{self, StockClient};

#[test]
fn generated_files_are_current() -> Outcome {
    Bindings::rust::<CartClient>().check("tests/it/bindings/cart.rs")?;
    Ok(Bindings::rust::<StockClient>().check("tests/it/bindings/stock.rs")?)
}

#[tokio::test(start_paused = true)]
async fn generated_clients_call_without_the_implementation() -> Outcome {
    let (node, ..) = entities::start().await?;
    let cart = node.entity_set::<cart::CartClient>()?.get(ID.to_string());
    assert_eq!(cart.add("tea".into()).await? + cart.add("jam".into()).await?, 3);
    assert_eq!(cart.add("egg".into()).await.expect_err("full").refusal(), Some(&cart::TooFull::TooFull));
    assert_eq!(cart.owner("1.5".into()).await?, 1.5);

    let (node, _) = services::start().await?;
    let stock = stock::StockClient::new(&node);
    assert_eq!(stock.take(None).await?, 2);
    assert_eq!(stock.take(Some(4)).await.expect_err("too many").refusal(), Some(&stock::Refusal::OnlyLeft(3)));
    assert_eq!(stock.serials(1).next().await.transpose()?, Some(0));
    Ok(stock.count().await?)
}

#[test]
fn check_finds_stale_files_and_write_spares_other_code() -> Outcome {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("lib/cart.ex");
    let bindings = Bindings::elixir::<CartClient>("Shop.Cart");
    assert_matches!(bindings.check(&file), Err(BindingsError::Stale(_)));
    bindings.write(&file)?;
    let source = fs::read_to_string(&file)?;
    assert!(source.contains(r"def add(id, item, opts \\ [])"), "{source}");
    fs::write(&file, format!("\u{feff}{}", source.replace('\n', "\r\n")))?;
    bindings.check(&file)?;
    fs::write(&file, source.replace("a minute", "an hour"))?;
    assert_matches!(bindings.check(&file), Err(BindingsError::Stale(_)));
    fs::write(&file, "defmodule Shop.Cart do\nend\n")?;
    assert_matches!(bindings.write(&file), Err(BindingsError::NotGenerated(_)));
    Ok(())
}
