//! The parts that read a traced process.
//!
//! | module | purpose |
//! |---|---|
//! | `watcher` | waits for the time of a gdb session, and for crashes |
//! | `gdb` | serves gdb's remote protocol |
//! | `stacks`, `unwind`, `object_file` | walk the stacks of threads, and name their frames |
//! | `travel` | goes back in time, by replaying the run |
//! | `libraries` | finds the real files of a program and its shared libraries |
//! | `core_file` | writes a core file |
//! | `blocks`, `reached` | divide a file into basic blocks, and collect those that a run reaches |

mod blocks;
mod core_file;
mod gdb;
mod libraries;
mod object_file;
mod reached;
mod stacks;
mod travel;
mod unwind;
mod watcher;

use std::path::Path;

use mettle_checker::display::printable;
use mettle_exec::{Process, ProcessView};

use crate::Target;
pub use blocks::code_map;
pub use reached::{begin_coverage, reached_blocks, refresh_coverage};
pub use stacks::describe_processes;
pub use watcher::{gdb_result, keep_crashes, report_crash, serve_gdb};

/// Returns the target's process. Without a name, that is the one that has used the most CPU time, which passes over the
/// shell that started a server.
fn select(host: &Process, target: &Target) -> Option<ProcessView> {
    let is_meant = |view: &ProcessView| {
        target
            .process
            .as_ref()
            .is_none_or(|name| *name == view.name || *name == view.pid.to_string())
    };
    host.views().into_iter().filter(is_meant).max_by_key(|view| view.cpu_ns)
}

/// Returns the targets that name each process of a host.
fn list_targets(host: &Process) -> String {
    let name = |view: &ProcessView| format!("{}:{} ({})", host.host(), view.pid, view.name);
    host.views().iter().map(name).collect::<Vec<_>>().join(", ")
}

/// Quotes a word for a shell, if it needs that.
fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-+:@".contains(c);
    if word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", printable(word).replace('\'', r"'\''"))
    }
}

/// Writes a core file of the target, whose node is `host`. Returns the lines that tell how to open it.
pub fn write_core(host: &Process, target: &Target, path: &Path) -> Result<Vec<String>, String> {
    let view = select(host, target).ok_or_else(|| {
        format!("there is no process {target} at that time, only {}", list_targets(host))
    })?;
    let core =
        host.snapshot(view.id).and_then(|snapshot| core_file::Core::capture(&view, &snapshot, 0));
    let lines = core.and_then(|core| core.save(path));
    lines.map_err(|error| format!("cannot write {}: {error}", path.display()))
}
