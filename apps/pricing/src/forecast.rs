//! A demand forecast by Monte Carlo simulation: the service's CPU-bound work.

use beamline::prelude::*;
use beamline::service::is_cancelled;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

const SIMULATIONS: usize = 10_000;
const MAX_DAYS: u64 = 3650;
/// The average sales of a day, towards which the demand drifts back.
const USUAL_DEMAND: f64 = 20.0;

/// Returns the stock that covers the demand of the next `days` in 95 % of the simulations.
pub(crate) fn forecast(days: u64) -> Result<u64, Raise> {
    if days > MAX_DAYS {
        return Err(Raise::runtime_error(format!("cannot forecast {days} days: the limit is {MAX_DAYS}")));
    }
    // With a fixed seed, every replica returns the same result.
    let mut random = SmallRng::seed_from_u64(days);
    let mut totals = Vec::with_capacity(SIMULATIONS);
    for _ in 0..SIMULATIONS {
        if is_cancelled() {
            return Err(Raise::exit("cancelled"));
        }
        totals.push(simulate(days, &mut random));
    }
    let (_, stock, _) = totals.select_nth_unstable(SIMULATIONS * 95 / 100);
    Ok(*stock)
}

/// Returns the sales of one possible future.
fn simulate(days: u64, random: &mut SmallRng) -> u64 {
    let mut demand = USUAL_DEMAND;
    let mut total = 0.0;
    for _ in 0..days {
        demand += 0.2 * (USUAL_DEMAND - demand) + random.random_range(-4.0..4.0);
        total += demand.max(0.0);
    }
    total.ceil() as u64
}
