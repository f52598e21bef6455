//! Tests of the Raft core: golden scripts, rules from the Raft paper, randomized simulation and model checking.

mod fixture;
mod invariants;
mod kinds;
#[cfg(feature = "stateright")]
mod model;
mod paper;
#[cfg(madsim)]
mod planted;
mod quorum;
mod scripts;
mod simulation;
mod slow_disks;
mod snapshots;

#[cfg(feature = "stateright")]
use super::testbed::member;
use super::testbed::{cluster, render, safety_checker};
