//! Stands in for the traced processes on an architecture that has none.
#![allow(clippy::unnecessary_wraps, reason = "the signatures are those for x86-64")]

use std::io;

use mettle_kernel::Kernel;
use mettle_kernel::process::ProcessId;
use mettle_world::host::Host;

use crate::command::{Command, Executables, Server};
use crate::outcome::Escape;
use crate::stack::ThreadStack;

pub(crate) fn spawn_tracer() -> io::Result<()> {
    Ok(())
}

pub(crate) fn start(_: Host, _: impl FnOnce() -> Command, _: Option<Server>) {
    super::end(Err(Escape::new(
        "commands and isolated nodes need x86-64; Rust nodes can use `.single_process()`",
    )));
}

pub(crate) fn visit(_: ProcessId, _: impl FnOnce() -> Command) -> ProcessId {
    unreachable!("no process is traced")
}

pub(crate) fn contains(_: ProcessId) -> bool {
    false
}

pub(crate) fn due_ns(_: &Kernel) -> u64 {
    u64::MAX
}

pub(crate) fn run() {}

pub(crate) fn is_running() -> bool {
    false
}

pub(crate) fn requester() -> Option<Host> {
    None
}

pub(crate) fn stacks(_: ProcessId) -> Vec<ThreadStack> {
    Vec::new()
}

pub(crate) fn describe(_: ProcessId) -> Vec<String> {
    unreachable!("no process is traced")
}

pub(crate) fn write_core(
    _: ProcessId,
    _: mettle_debugger::Target,
    _: std::path::PathBuf,
) -> Result<Vec<String>, String> {
    unreachable!("no process is traced")
}

pub(crate) fn end_all() {}

pub(crate) fn executables() -> io::Result<Option<Executables>> {
    Ok(None)
}

/// Finds no function, because no thread is held in traced code.
pub fn functions_at(_: &std::path::Path, offsets: &[u64]) -> Vec<Option<String>> {
    vec![None; offsets.len()]
}
