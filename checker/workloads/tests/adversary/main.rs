//! Compares the check of each model with a brute-force search over its sequential specification.
//!
//! A simulated system runs a few concurrent operations, with or without [damage](system::Damage). The check must never
//! reject a history that the search accepts, and must find 95 % of those that it rejects. `--nocapture` prints each
//! model's share.

#![cfg(test)]

mod comparison;
mod random;
mod search;
mod specification;
mod system;

mod bank;
mod counter;
mod lock;
mod long_histories;
mod queue;
mod set;
