//! How do I compute for long, and stop when the caller gives up?
//!
//! ```text
//! 168 primes
//! Err(Timeout)
//! ```

use beamline::prelude::*;
use beamline::service::is_cancelled;

struct Primes;

#[beamline::service(name = "Elixir.Primes")]
impl Primes {
    #[cpu_bound] // one call per core, on other threads than Tokio's workers
    pub fn count(&self, below: u64) -> usize {
        let is_prime = |number: &u64| (2..=number.isqrt()).all(|divisor| !number.is_multiple_of(divisor));
        (2..below).take_while(|_| !is_cancelled()).filter(is_prime).count()
    }
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let node = beamline::testing::node().await?;
    node.serve(Primes.into()).await?;
    let primes = PrimesClient::new(&node);
    println!("{} primes", primes.count(1000).await?);
    let endless = primes.count(u64::MAX).timeout(Duration::from_millis(500)).await;
    println!("{:?}", endless.map_err(|error| error.failure_kind()));
    Ok(())
}
