//! Threads that take jobs in order, and futures that complete when theirs is done.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use tokio::sync::oneshot;

use crate::BoxFuture;

type Job = Box<dyn FnOnce() + Send>;

/// How much nicer a thread is that stands behind: it gets a third of what another gets.
const BEHIND: i32 = 5;

/// Hands jobs to its threads; they end with the last clone of this.
#[derive(Clone)]
pub(super) struct Worker {
    jobs: mpsc::Sender<Job>,
}

impl Worker {
    pub(super) fn start(name: &str, threads: usize) -> io::Result<Worker> {
        Worker::start_with(name, threads, false)
    }

    /// The same with threads that let the others of the process go first where processors are short.
    pub(super) fn start_behind(name: &str, threads: usize) -> io::Result<Worker> {
        Worker::start_with(name, threads, true)
    }

    #[expect(clippy::disallowed_methods, reason = "the real world's disk has a thread")]
    fn start_with(name: &str, threads: usize, is_behind: bool) -> io::Result<Worker> {
        let (jobs, queue) = mpsc::channel::<Job>();
        let queue = Arc::new(Mutex::new(queue));
        for _ in 0..threads {
            let queue = Arc::clone(&queue);
            thread::Builder::new().name(name.to_owned()).spawn(move || {
                // On Linux a priority is that of one thread; elsewhere it would be the process's.
                if is_behind && cfg!(target_os = "linux") {
                    let _ = rustix::process::nice(BEHIND);
                }
                while let Some(job) = next(&queue) {
                    job();
                    if is_behind {
                        // A thread that was woken meanwhile would wait for the scheduler's next tick.
                        thread::yield_now();
                    }
                }
            })?;
        }
        Ok(Worker { jobs })
    }

    /// Queues `work` at once; the future completes with its value. A panic in `work` goes on in
    /// whoever awaits the future.
    pub(super) fn submit<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'static, T> {
        let (done, value) = oneshot::channel();
        let job = move || {
            // Nobody waits any more: the value is dropped, the work is done all the same.
            drop(done.send(catch_unwind(AssertUnwindSafe(work))));
        };
        self.jobs.send(Box::new(job)).expect("the threads live as long as their sender");
        Box::pin(async move {
            match value.await.expect("the threads run every job they are given") {
                Ok(value) => value,
                Err(panic) => resume_unwind(panic),
            }
        })
    }
}

/// Waits for a job; one thread at a time does. `None` when none will come any more.
fn next(queue: &Mutex<mpsc::Receiver<Job>>) -> Option<Job> {
    queue.lock().expect("nobody panics while waiting").recv().ok()
}
