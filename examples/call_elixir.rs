//! How do I call a module that is written in Elixir?
//!
//! ```text
//! user7@example.com
//! ```

use beamline::prelude::*;

// Elixir offers it with `{Beamline.Replica, module: Shop.Users, functions: [email: 1]}`.
#[beamline::service(name = "Elixir.Shop.Users")]
trait Users {
    /// The `Result` reads `{:ok, email}` or `{:error, reason}`.
    async fn email(&self, id: u64) -> Result<String, Atom>;
}

/// This takes Elixir's place, as it could in your tests.
struct FakeUsers;

#[beamline::service(name = "Elixir.Shop.Users")]
impl FakeUsers {
    pub async fn email(&self, id: u64) -> Result<String, Atom> {
        Ok(format!("user{id}@example.com"))
    }
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let node = beamline::testing::node().await?;
    node.serve(FakeUsers.into()).await?;
    println!("{}", UsersClient::new(&node).email(7).await?);
    Ok(())
}
