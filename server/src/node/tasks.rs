//! The member's tasks under supervision: one that ends by itself, or panics, ends the member.
//!
//! A member whose log writer is gone would go on to vote and to lead, and answer nobody.

use std::future::Future;

use tokio::sync::mpsc;

use super::Fatal;

/// Starts tasks and hears of their ends.
#[derive(Clone)]
pub(crate) struct Tasks {
    ended: mpsc::UnboundedSender<Fatal>,
}

impl Tasks {
    /// Also returns where the reason of the first end is said.
    pub(crate) fn new() -> (Tasks, mpsc::UnboundedReceiver<Fatal>) {
        let (ended, reasons) = mpsc::unbounded_channel();
        (Tasks { ended }, reasons)
    }

    /// Starts a task that returns `Ok` only when it was asked to end, or is done for good.
    pub(crate) fn spawn(
        &self,
        name: &'static str,
        work: impl Future<Output = Result<(), Fatal>> + Send + 'static,
    ) {
        let mut watch = Watch { name, ended: self.ended.clone(), is_over: false };
        tokio::spawn(async move {
            let ended = work.await;
            watch.is_over = true;
            if let Err(fatal) = ended {
                let _ = watch.ended.send(fatal);
            }
        });
    }

    /// Starts a task that works as long as the member, also while that stops. Any end of it ends the member.
    pub(crate) fn spawn_lasting(
        &self,
        name: &'static str,
        work: impl Future<Output = Result<(), Fatal>> + Send + 'static,
    ) {
        self.spawn(name, async move {
            work.await?;
            tracing::error!(task = name, "a task that must go on has returned");
            Err(Fatal::TaskLost { task: name })
        });
    }
}

/// Says so when its task is dropped before the end: a panic unwinds it.
struct Watch {
    name: &'static str,
    ended: mpsc::UnboundedSender<Fatal>,
    is_over: bool,
}

impl Drop for Watch {
    fn drop(&mut self) {
        if !self.is_over {
            // Nobody hears it when the whole process ends.
            let _ = self.ended.send(Fatal::TaskLost { task: self.name });
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::future::ready;

    use super::*;

    /// The first reason to end that the started tasks give; nothing when all are over without one.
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
