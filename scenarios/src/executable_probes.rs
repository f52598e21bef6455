//! The names of the probes that only an executable (`--server`) can reach.

/// Begins a probe that is a breakpoint at a function.
pub const FUNCTION: &str = "fn:";

/// The probes that the simulated kernel reports.
pub const KERNEL_PROBES: &[&str] = &[
    "kernel:file_written",
    "kernel:file_resized",
    "kernel:name_changed",
    "kernel:sync_started",
    "kernel:sync_finished",
    "kernel:sent_during_sync",
    "kernel:connection_accepted",
];

/// Returns whether `name` is a probe that only an executable can reach.
pub fn is_probe(name: &str) -> bool {
    name.strip_prefix(FUNCTION).is_some_and(|it| !it.is_empty()) || KERNEL_PROBES.contains(&name)
}
