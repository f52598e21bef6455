//! The table of excuses: the failures that a check accepts because of a fault or a server's known deviation.
//!
//! A check that finds a [`Failure`] passes it to [`Uses::excuse`], with an entry of the [`table`] and the occurrences of
//! that entry's [`Cause`]. The entry's scope decides, and the verdict counts the use.
//!
//! This crate exists only for the checker and the two harnesses.
#![doc(hidden)]

mod scope;
pub mod table;
#[cfg(test)]
mod tests;
mod uses;

pub use scope::{Cause, Excuse, Failure, Interval, Members, Release};
pub use uses::{Uses, counted, listed};
