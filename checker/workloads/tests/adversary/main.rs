//! Compares the check of each model with a brute-force search over its sequential specification.
//!
//! A simulated system runs a few concurrent operations, with or without [damage](system::Damage). The check must never
//! reject a history that the search accepts, and must find 95 % of those that it rejects. `--nocapture` prints each
//! model's share.

#![cfg(test)]

mod comparison;
mod linearization;
mod random;
mod search;
mod specification;
mod system;

mod bank;
mod counter;
mod kafka;
mod lock;
mod log;
mod long_histories;
mod map;
mod queue;
mod set;
mod transactions;
mod weak_promises;
