//! Tests of the Raft core: golden scripts, rules from the Raft paper, randomized simulation and model checking.

mod cluster;
mod fixture;
mod invariants;
mod kinds;
mod member;
#[cfg(feature = "stateright")]
mod model;
mod paper;
#[cfg(planted)]
mod planted;
mod quorum;
mod render;
mod safety_checker;
mod scripts;
mod simulation;
mod slow_disks;
mod snapshots;
