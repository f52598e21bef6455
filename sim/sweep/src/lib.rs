//! Runs many simulations in child processes, and collects their results. This crate exists only for `cargo sim`, the
//! `mettle` crate and `cargo ci`.
//!
//! The [`driver`] is the `sweep` command of both harnesses, and [`nightly`] its record of earlier nights. Below them, a
//! [`Sweep`] starts runs on the [`pool`] until one of its [`Limits`] is reached. Each run is a [`child`] process.
//! [`known`] sets the listed failures aside.
#![doc(hidden)]

pub mod child;
mod circumstances;
mod date;
mod diff;
pub mod driver;
pub mod flags;
mod interrupt;
mod junit;
pub mod known;
mod limits;
pub mod nightly;
mod plan_size;
pub mod pool;
mod record;
mod requests;
mod sample_rate;
mod seeds;
mod shard;
mod sweep;
mod text;
mod watch_responses;

pub use circumstances::Circumstances;
pub use date::{Date, now_ms};
pub use diff::first_difference;
pub use interrupt::Interrupt;
pub use limits::{Limit, Limits};
pub use plan_size::PlanSize;
pub use record::{Cause, FileHashes, Outcome, RunRecord, WrittenFaults};
pub use requests::Requests;
pub use sample_rate::SampleRate;
pub use seeds::Seeds;
pub use shard::Shard;
pub use sweep::{Order, Sweep};
pub use text::{command_line, count, digest, relative_path, shell_word};
