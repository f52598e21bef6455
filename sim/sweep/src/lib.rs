//! The parts of the command line that both harnesses share. This crate exists only for `mettle-sim`, the `mettle` crate
//! and `cargo ci`.
//!
//! [`flags`] has each option once, [`console`] prints, and [`command`] has the commands that need no harness of their own.
//!
//! The [`driver`] is the `sweep` command of both harnesses, and [`nightly`] its record of earlier nights. Below them, a
//! [`Sweep`] starts runs on the [`pool`] until one of its [`Limits`] is reached. Each run is a [`child`] process,
//! or a copy of a [`snapshot`].
//! [`known`] sets the listed failures aside, and [`reach`] tells which of the system's code the runs have reached.
#![doc(hidden)]

pub mod child;
mod circumstances;
pub mod command;
pub mod console;
mod crash_points;
mod date;
mod diff;
pub mod driver;
pub mod flags;
pub mod interrupt;
mod junit;
pub mod known;
mod limits;
pub mod nightly;
mod plan_size;
pub mod pool;
pub mod reach;
mod record;
mod requests;
mod sample_rate;
mod seeds;
mod shard;
#[cfg(target_os = "linux")]
pub mod snapshot;
mod sweep;
mod text;
mod watch_responses;

pub use circumstances::Circumstances;
pub use crash_points::CrashPoints;
pub use date::{Date, now_ms};
pub use diff::first_difference;

pub use limits::{Limit, Limits};
pub use plan_size::PlanSize;
pub use record::{Cause, Continuation, FileHashes, Outcome, RunReach, RunRecord, WrittenFaults};
pub use requests::Requests;
pub use sample_rate::SampleRate;
pub use seeds::Seeds;
pub use shard::Shard;
pub use sweep::{Order, Sweep};
pub use text::{command_line, count, digest, relative_path};
