//! The end of a run that nobody waits for any more: the members die, and their data goes.
//!
//! The kernel tells this process when the one that asked for the run has ended, for example by Ctrl-C.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use signal_hook::consts::SIGTERM;

use super::members::Cluster;

const LOOK: Duration = Duration::from_millis(50);

/// Exit code of a process that SIGTERM ended, as shells have it.
const TERMINATED: i32 = 143;

/// From now on SIGTERM, or the end of the parent, ends the members and this process.
#[allow(clippy::disallowed_methods, reason = "it has to act whatever the run does")]
pub(super) fn prepare(cluster: Cluster, data: PathBuf) -> io::Result<()> {
    if cfg!(not(target_os = "linux")) {
        // Members could outlive their run, and the proxy could not identify them without `/proc`.
        return Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "runs of real processes need Linux",
        ));
    }
    let asked = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(SIGTERM, asked.clone())?;
    std::thread::spawn(move || {
        while !asked.load(Ordering::Relaxed) {
            std::thread::sleep(LOOK);
        }
        cluster.end_all();
        // The log of a member that died is kept.
        if cluster.exits().is_empty() {
            let _ = std::fs::remove_dir_all(data);
        }
        std::process::exit(TERMINATED);
    });
    Ok(())
}
