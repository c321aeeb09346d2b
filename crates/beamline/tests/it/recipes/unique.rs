//! A value that is unique across entities.

use beamline::{Context, prelude::*};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
struct Username {
    is_taken: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct Taken;

#[beamline::entity(kind = "username", stored)]
impl Username {
    pub async fn claim(&mut self, cx: &mut Context<Self>, user: String) -> Result<(), Taken> {
        if self.is_taken {
            return Err(Taken);
        }
        self.is_taken = true;
        let name = cx.id().clone();
        cx.send::<User>(user).grant(name);
        Ok(())
    }

    pub async fn release(&mut self) {
        self.is_taken = false;
    }
}

#[derive(Default, Serialize, Deserialize)]
struct User {
    name: Option<String>,
}

#[beamline::entity(kind = "user", stored)]
impl User {
    pub async fn name(&self) -> Option<String> {
        self.name.clone()
    }

    pub async fn grant(&mut self, cx: &mut Context<Self>, name: String) {
        if let Some(old) = self.name.replace(name) {
            cx.send::<Username>(old).release();
        }
    }
}

mod tests {
    use std::assert_matches;

    use beamline::{ClientError, Outcome, stored::Store, testing};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_claim_wins_and_reaches_its_user_after_a_crash() -> Outcome {
        let store = Store::memory();
        let node = testing::node().await?;
        // This node hosts no users, so it stops between the claim and the grant.
        let name = node.host::<Username>().store(store.clone()).start().await?.get("ada");
        let (first, second) = tokio::join!(
            name.claim("1".into()).idempotency_key("1").into_future(),
            name.claim("2".into()).idempotency_key("2").into_future(),
        );
        let (winner, loser) = match (first, second) {
            (Ok(()), Err(ClientError::Refused(Taken))) => ("1", "2"),
            (Err(ClientError::Refused(Taken)), Ok(())) => ("2", "1"),
            other => panic!("{other:?}"),
        };
        node.stop().await;

        let node = testing::node().await?;
        let names = node.host::<Username>().store(store.clone()).start().await?;
        let users = node.host::<User>().store(store.clone()).start().await?;
        assert!(names.get("ada").claim(winner.into()).idempotency_key(winner).await.is_ok());
        store.skip_time(Duration::ZERO).await;
        assert_eq!(users.get(winner).name().await?.as_deref(), Some("ada"));
        assert_eq!(users.get(loser).name().await?, None);
        assert_matches!(names.get("ada").claim(loser.into()).await, Err(ClientError::Refused(Taken)));
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn overlapping_renames_leave_only_the_users_name_taken() -> Outcome {
        let store = Store::memory();
        let node = testing::node().await?;
        let names = node.host::<Username>().store(store.clone()).start().await?;
        for name in ["ada", "bob", "eve"] {
            assert!(names.get(name).claim("1".into()).await.is_ok());
        }
        // A second grant would make the user release the name that it keeps.
        assert_matches!(names.get("ada").claim("1".into()).await, Err(ClientError::Refused(Taken)));
        let users = node.host::<User>().store(store.clone()).start().await?;
        store.skip_time(Duration::ZERO).await;

        let kept = users.get("1").name().await?.expect("a name");
        for name in ["ada", "bob", "eve"] {
            assert_eq!(names.get(name).claim("2".into()).await.is_ok(), name != kept, "{name}");
        }
        Ok(())
    }
}
