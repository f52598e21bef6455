//! Runs many simulations in child processes, and collects their results. This crate exists only for `cargo sim`, the
//! `mettle` crate and `cargo ci`.
//!
//! A [`Sweep`] starts runs on the [`pool`] until one of its [`Limits`] is reached. Each run is a [`child`] process.
//! [`known`] sets the listed failures aside, [`Buckets`] groups the others, and [`Junit`] lists each [`RunRecord`].
#![doc(hidden)]

mod buckets;
pub mod child;
mod circumstances;
mod date;
mod diff;
mod interrupt;
mod junit;
pub mod known;
mod limits;
pub mod pool;
mod record;
mod requests;
mod shard;
mod sweep;
mod watch_responses;

pub use buckets::{Buckets, by_cause};
pub use circumstances::Circumstances;
pub use date::Date;
pub use diff::first_difference;
pub use interrupt::Interrupt;
pub use junit::Junit;
pub use limits::{Limit, Limits};
pub use record::{Outcome, RunRecord};
pub use requests::Requests;
pub use shard::Shard;
pub use sweep::{Order, Sweep};
