//! Hands out ports that no other test gets, even if nothing listens on them yet or their server is restarting.
//!
//! Tests run in many processes. A process reserves a block of ports by listening on the block's first port until it
//! exits, and hands out each of the others once.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// All blocks are below the ephemeral range, from which the system assigns ports.
const FIRST_PORT: u16 = 20_000;
const BLOCK_SIZE: u16 = 50;
const BLOCKS: u16 = 240;

/// The ports of one process.
struct PortPool {
    reservations: Vec<TcpListener>,
    unused: Range<u16>,
}

impl PortPool {
    const fn new() -> PortPool {
        PortPool { reservations: Vec::new(), unused: 0..0 }
    }

    fn take(&mut self) -> u16 {
        loop {
            match self.unused.find(|port| listen(*port).is_some()) {
                Some(port) => return port,
                None => self.reserve_block(),
            }
        }
    }

    fn reserve_block(&mut self) {
        // Each process starts elsewhere, because the programs of a test that has just ended may still be exiting.
        let start = (std::process::id() % u32::from(BLOCKS)) as u16;
        for block in (start..BLOCKS).chain(0..start) {
            let first = FIRST_PORT + block * BLOCK_SIZE;
            if let Some(reservation) = listen(first) {
                self.reservations.push(reservation);
                self.unused = first + 1..first + BLOCK_SIZE;
                return;
            }
        }
        panic!("all {BLOCKS} blocks of ports from {FIRST_PORT} are reserved");
    }
}

fn listen(port: u16) -> Option<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

/// Returns a free port that no other test gets while this process runs.
pub fn free_port() -> u16 {
    static POOL: Mutex<PortPool> = Mutex::new(PortPool::new());
    POOL.lock().unwrap_or_else(PoisonError::into_inner).take()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn pools_that_start_at_the_same_block_share_no_port() {
        let mut pools = [PortPool::new(), PortPool::new()];
        let mut taken = BTreeSet::new();
        for _ in 0..2 * BLOCK_SIZE {
            for pool in &mut pools {
                let port = pool.take();
                assert!(taken.insert(port), "{port} was handed out twice");
            }
        }
    }
}
