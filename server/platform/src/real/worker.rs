//! A thread pool that starts jobs in FIFO order and returns a future for each result.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use tokio::sync::oneshot;

use crate::BoxFuture;

type Job = Box<dyn FnOnce() + Send>;

/// The nice increment of background threads, which gives them about a third of a normal thread's CPU share.
const BACKGROUND_NICE: i32 = 5;

/// A handle to a thread pool. The threads exit when the last clone is dropped.
#[derive(Clone)]
pub(super) struct Worker {
    jobs: mpsc::Sender<Job>,
}

impl Worker {
    pub(super) fn start(name: &str, threads: usize) -> io::Result<Worker> {
        Worker::start_with(name, threads, false)
    }

    /// Like [`Worker::start`], with low-priority threads that yield to the rest of the process under CPU contention.
    pub(super) fn start_background(name: &str, threads: usize) -> io::Result<Worker> {
        Worker::start_with(name, threads, true)
    }

    #[expect(clippy::disallowed_methods, reason = "real disk I/O runs on OS threads")]
    fn start_with(name: &str, threads: usize, is_background: bool) -> io::Result<Worker> {
        let (jobs, queue) = mpsc::channel::<Job>();
        let queue = Arc::new(Mutex::new(queue));
        for _ in 0..threads {
            let queue = Arc::clone(&queue);
            thread::Builder::new().name(name.to_owned()).spawn(move || {
                // On Linux, `nice` applies to one thread; elsewhere it would affect the whole process.
                if is_background && cfg!(target_os = "linux") {
                    let _ = rustix::process::nice(BACKGROUND_NICE);
                }
                while let Some(job) = next(&queue) {
                    job();
                    if is_background {
                        // Yield, so that a thread woken by the job need not wait for the next scheduler tick.
                        thread::yield_now();
                    }
                }
            })?;
        }
        Ok(Worker { jobs })
    }

    /// Queues `work` immediately and returns a future for its result. A panic in `work` resumes in the awaiting task.
    pub(super) fn submit<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'static, T> {
        let (done, value) = oneshot::channel();
        let job = move || {
            // The job runs even if the future was dropped; only its result is discarded.
            drop(done.send(catch_unwind(AssertUnwindSafe(work))));
        };
        self.jobs.send(Box::new(job)).expect("worker threads run until the sender is dropped");
        Box::pin(async move {
            match value.await.expect("worker threads run every queued job") {
                Ok(value) => value,
                Err(panic) => resume_unwind(panic),
            }
        })
    }
}

/// Waits for the next job, holding the queue's lock. Returns `None` once all senders are dropped.
fn next(queue: &Mutex<mpsc::Receiver<Job>>) -> Option<Job> {
    queue.lock().expect("lock poisoned").recv().ok()
}
