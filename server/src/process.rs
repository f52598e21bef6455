//! The process that a member runs in: its log, the signals that it gets, its panics, and its descriptors.

pub mod descriptors;
pub mod log;
mod log_line;
pub mod panics;
pub mod stop;
