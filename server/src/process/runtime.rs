//! The tokio runtime that serves clients and peers.

use std::io;

use tokio::runtime::{Builder, Runtime};

/// Starts a runtime with one worker per core except one, unless `TOKIO_WORKER_THREADS` sets the number.
///
/// The remaining core is left for the WAL, store and reader threads.
pub fn start() -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        builder.worker_threads((cores - 1).max(1));
    }
    builder.enable_all().build()
}
