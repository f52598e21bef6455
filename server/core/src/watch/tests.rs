//! Tests of the watch hub: scripted scenarios, invariant checks and property tests.

mod invariants;
mod lagging;
mod metrics;
mod prev_kv;
mod property;
mod revoke;
mod script;
mod shared;
