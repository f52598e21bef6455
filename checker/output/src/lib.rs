//! Mettle replaces and deletes only files that it has written. This crate exists only for Mettle's own programs.
//!
//! A file is recognized by its first bytes, so it may be moved or renamed, and may come from an earlier release. The
//! logs of a [`report`] have no such form, and are recognized by their neighbours.
#![doc(hidden)]

mod file;
mod kind;
pub mod report;

pub use file::{check, remove, write, write_once, write_with_parents};
pub use kind::OutputKind;
pub use report::is_output;

#[cfg(test)]
mod tests;
