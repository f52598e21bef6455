//! Stands in for the debugger on a platform that cannot trace programs.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use mettle_world::host::Host;

use crate::{CodeMap, CoverageRequest, FileHits, Request};

static WANTS_GDB: AtomicBool = AtomicBool::new(false);

pub fn serve_gdb(_: u64, _: Request, _: fn(&str)) {
    WANTS_GDB.store(true, Relaxed);
}

pub fn gdb_result() -> Result<(), String> {
    if WANTS_GDB.load(Relaxed) { Err("a debugger needs x86-64 Linux".to_owned()) } else { Ok(()) }
}

pub fn keep_crashes() {}

pub fn report_crash(_: Option<Host>, _: &Path) -> Vec<String> {
    Vec::new()
}

pub fn begin_coverage(_: CoverageRequest) {}

pub fn reached_blocks() -> Vec<FileHits> {
    Vec::new()
}

pub fn code_map(_: &Path, _: &str) -> Option<CodeMap> {
    None
}
