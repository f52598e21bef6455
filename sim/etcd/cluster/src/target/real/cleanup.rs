//! Cleans up after an interrupted run: kills the members and deletes their data.
//!
//! The kernel sends this process SIGTERM when its parent exits, for example after Ctrl-C.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use signal_hook::consts::SIGTERM;

use super::members::Cluster;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The shell's exit code for a process terminated by SIGTERM.
const TERMINATED: i32 = 143;

/// Installs a SIGTERM handler that kills the members and exits this process.
#[allow(clippy::disallowed_methods, reason = "cleanup must work even if the runtime is blocked")]
pub(super) fn prepare(cluster: Cluster, data: PathBuf) -> io::Result<()> {
    if cfg!(not(target_os = "linux")) {
        // Members could outlive their run, and the proxy could not identify them without `/proc`.
        return Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "runs of real processes need Linux",
        ));
    }
    let is_terminated = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(SIGTERM, is_terminated.clone())?;
    std::thread::spawn(move || {
        while !is_terminated.load(Ordering::Relaxed) {
            std::thread::sleep(POLL_INTERVAL);
        }
        cluster.end_all();
        // Keep the data and logs if a member exited unexpectedly.
        if cluster.exits().is_empty() {
            let _ = std::fs::remove_dir_all(data);
        }
        std::process::exit(TERMINATED);
    });
    Ok(())
}
