//! The process that a member runs in: its log, the signals that it gets, its panics, its descriptors and its memory.

pub mod descriptors;
pub mod log;
mod log_line;
pub mod memory;
pub mod panics;
pub mod stop;
