//! Keeps a node's suspected jobs apart, of all kinds. It holds up no other job.

use std::sync::Arc;

use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

use crate::protocol::task::Isolation;
use crate::protocol::times::HEAD_START;

/// How many staggered suspects can run at once. One that runs alone takes all of their places.
const PLACES: u32 = 1 << 20;

pub(super) struct Quarantine {
    places: Arc<Semaphore>,
    entrance: Mutex<()>,
}

/// The isolation that a job has until this is dropped.
#[derive(Default)]
pub(super) struct Grant {
    pub(super) isolation: Isolation,
    _places: Option<OwnedSemaphorePermit>,
}

impl Default for Quarantine {
    fn default() -> Quarantine {
        Quarantine { places: Arc::new(Semaphore::new(PLACES as usize)), entrance: Mutex::default() }
    }
}

impl Quarantine {
    pub(super) async fn enter(&self, isolation: Isolation) -> Grant {
        let count = match isolation {
            Isolation::Shared => return Grant::default(),
            Isolation::Staggered => 1,
            Isolation::Alone => PLACES,
        };
        let _first = self.entrance.lock().await;
        let places = Arc::clone(&self.places).acquire_many_owned(count).await.ok();
        sleep(HEAD_START).await;
        Grant { isolation, _places: places }
    }
}
