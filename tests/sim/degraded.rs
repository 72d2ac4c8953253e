//! Brokers that half work (`docs/internals/demotion.md`). Unlike in the other simulations, each broker has its monitor, connections
//! behave like TCP, and a fault stays in place while clients must be served.

mod clients;
mod connections;
mod deletions;
mod faults;
mod no_harm;
mod process;
mod progress;
mod requests;
mod rollouts;
mod simulation;
mod staleness;

/// With this seed the world has no peculiarity.
const SEED: u64 = 7;
