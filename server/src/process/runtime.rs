//! The tokio runtime that serves clients and peers.

use std::sync::mpsc;
use std::time::Duration;
use std::{io, thread};

use tokio::runtime::{Builder, Runtime};

/// Starts a runtime with one worker per core except one, unless `TOKIO_WORKER_THREADS` sets the number.
///
/// The remaining core is left for the WAL, store and reader threads.
pub fn start() -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if let Some(workers) = default_workers() {
        builder.worker_threads(workers);
    }
    builder.enable_all().build()
}

/// Runs `task` to its end, and then waits at most `closing_max` for the remaining tasks to be dropped.
///
/// Where [`start`] would choose one worker, this uses the single-threaded scheduler. It runs tasks in the order of
/// their wake-ups, so all readable connections add to a batch before the event loop takes it.
#[expect(clippy::disallowed_methods, reason = "only a real process has a runtime to shut down")]
pub fn run<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
    closing_max: Duration,
) -> io::Result<T> {
    let runtime = match default_workers() {
        Some(1) => Builder::new_current_thread().enable_all().build()?,
        _ => start()?,
    };
    // Spawned, so that other tasks can wake it without a thread switch.
    let output = runtime.block_on(runtime.spawn(task)).expect("the main task panicked");
    // The single-threaded scheduler drops its tasks on the calling thread, where a hung disk could block the exit.
    let (closing, closed) = mpsc::channel::<()>();
    let _ = thread::Builder::new().spawn(move || drop((runtime, closing)));
    let _ = closed.recv_timeout(closing_max);
    Ok(output)
}

/// Returns the number of workers, or `None` if the environment sets it.
fn default_workers() -> Option<usize> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    std::env::var_os("TOKIO_WORKER_THREADS").is_none().then_some((cores - 1).max(1))
}
