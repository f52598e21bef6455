//! Task supervision: the member stops when one of its tasks fails, panics or exits unexpectedly.
//!
//! Otherwise a member whose WAL writer has died would keep voting and leading without serving any request.

use std::future::Future;

use tokio::sync::mpsc;

use super::Fatal;

/// Spawns tasks and reports their failures.
#[derive(Clone)]
pub struct Tasks {
    ended: mpsc::UnboundedSender<Fatal>,
}

impl Tasks {
    /// Returns the supervisor and the channel on which it reports task failures.
    pub fn new() -> (Tasks, mpsc::UnboundedReceiver<Fatal>) {
        let (ended, reasons) = mpsc::unbounded_channel();
        (Tasks { ended }, reasons)
    }

    /// Spawns a task that may finish with `Ok`. An error or a panic stops the member.
    pub fn spawn(
        &self,
        name: &'static str,
        work: impl Future<Output = Result<(), Fatal>> + Send + 'static,
    ) {
        let mut watch = PanicGuard { name, ended: self.ended.clone(), is_over: false };
        #[cfg(madsim)]
        let work = crate::probe::stallable(name, work);
        tokio::spawn(async move {
            let ended = work.await;
            watch.is_over = true;
            if let Err(fatal) = ended {
                let _ = watch.ended.send(fatal);
            }
        });
    }

    /// Spawns a task that must run for the member's lifetime, including shutdown. Any exit stops the member.
    pub fn spawn_lasting(
        &self,
        name: &'static str,
        work: impl Future<Output = Result<(), Fatal>> + Send + 'static,
    ) {
        self.spawn(name, async move {
            work.await?;
            tracing::error!(task = name, "a long-running task exited unexpectedly");
            Err(Fatal::TaskLost { task: name })
        });
    }
}

/// A drop guard that reports a task that is dropped before it finishes, as in a panic.
struct PanicGuard {
    name: &'static str,
    ended: mpsc::UnboundedSender<Fatal>,
    is_over: bool,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if !self.is_over {
            // The receiver is already gone if the whole process is exiting.
            let _ = self.ended.send(Fatal::TaskLost { task: self.name });
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::future::ready;

    use super::*;

    /// Returns the first failure that the tasks report, or `None` if all of them succeed.
    async fn reason(start: impl FnOnce(Tasks)) -> Option<Fatal> {
        let (tasks, mut reasons) = Tasks::new();
        start(tasks);
        reasons.recv().await
    }

    #[tokio::test]
    async fn a_lasting_task_that_returns_is_lost() {
        let said = reason(|tasks| tasks.spawn_lasting("pump", ready(Ok(())))).await;
        assert!(matches!(said, Some(Fatal::TaskLost { task: "pump" })), "{said:?}");
    }

    #[tokio::test]
    async fn a_lasting_task_that_fails_gives_its_own_reason() {
        let said = reason(|tasks| tasks.spawn_lasting("pump", ready(Err(Fatal::LogLost)))).await;
        assert!(matches!(said, Some(Fatal::LogLost)), "{said:?}");
    }

    #[tokio::test]
    async fn another_task_may_be_done() {
        let said = reason(|tasks| tasks.spawn("job", ready(Ok(())))).await;
        assert!(said.is_none(), "{said:?}");
    }
}
