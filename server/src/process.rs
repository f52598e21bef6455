//! The process that a member runs in: its log, the signals that it gets, its panics, descriptors, threads and memory.

pub mod descriptors;
pub mod file_size;
pub mod log;
mod log_line;
pub mod memory;
pub mod panics;
pub mod runtime;
pub mod stop;
