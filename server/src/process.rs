//! Process-level setup for `mettled`: logging, signals, panics, file descriptors, threads and memory.

pub mod descriptors;
pub mod file_size;
pub mod log;
mod log_backups;
mod log_file;
mod log_line;
pub mod memory;
pub mod panics;
pub mod runtime;
pub mod signals;
pub mod systemd;
