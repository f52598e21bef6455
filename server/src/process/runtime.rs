//! The threads that answer clients and peers.

use std::io;

use tokio::runtime::{Builder, Runtime};

/// Starts a thread for each core but one (docs/decisions/0034), or as many as `TOKIO_WORKER_THREADS` says.
///
/// The last core is for the threads of the log, the state and the readers.
pub fn start() -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        builder.worker_threads((cores - 1).max(1));
    }
    builder.enable_all().build()
}
