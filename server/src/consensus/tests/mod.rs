//! Tests of the Raft core: golden scripts, rules from the Raft paper, randomized simulation and model checking.

mod bench;
mod cluster;
mod draw;
mod invariants;
mod member;
#[cfg(not(madsim))]
mod model;
mod paper;
#[cfg(planted)]
mod planted;
mod quorum;
mod simulation;
mod slow_disks;
mod snapshots;
mod stories;
mod watchman;
