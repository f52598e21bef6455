//! Tests of the watch hub: scripted scenarios, invariant checks and property tests.

mod figures;
mod invariants;
mod previous;
mod property;
mod script;
mod shared;
