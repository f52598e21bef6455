//! Runs one plan against a cluster, and produces its verdict. Internal to `mettle-sim`, which has the public API.
//!
//! The modules follow the course of a run. Start reading at [`run`].
//!
//! 1. A [`target`] is the server under test. [`members`] starts and supervises its processes.
//! 2. Each [`workload`] takes requests from a [`generator`], and sends them through a [`client`], which records them.
//! 3. Meanwhile, each [`action`] injects a fault or operates the cluster. All tasks share a [`context`].
//! 4. After the traffic, each [`phase`] checks that the cluster recovers, or tests it further.
//! 5. The [`outcome`] is checked, and becomes a [`verdict`].
//!
//! This crate cannot name the server, so a change to the server does not recompile it. With `cfg(madsim)` the members
//! run in [`mettle_world`]; without it they are real processes.
#![doc(hidden)]

pub mod action;
mod admin_model;
pub mod client;
pub mod context;
pub mod error;
mod excuse;
pub mod generator;
#[cfg(madsim)]
pub mod members;
pub mod outcome;
pub mod phase;
pub mod run;
pub mod sabotage;
mod show;
pub mod stored_log;
pub mod target;
mod to_wire;
mod transcript;
pub mod verdict;
mod workload;
