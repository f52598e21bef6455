//! The wakers for the network, the disks and the clocks. Those call them under their own locks, so they only leave a note.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};

use super::descriptor::ObjectId;
use super::process::{ProcessId, ThreadId};
use super::scheduler::Wait;
use super::{Kernel, Sys, now_ns};

#[derive(Clone, Copy, Debug)]
pub(super) enum Wakeup {
    Thread(ThreadId),
    Object(ObjectId),
    ClockChanged,
}

/// Holds what arrives between two calls of [`Kernel::settle`].
pub(super) type Queue = Arc<Mutex<Vec<Wakeup>>>;

/// The waker of the task that drives an isolated process, while none of its threads can run.
pub(super) type IdleTask = Arc<Mutex<Option<Waker>>>;

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn wake(task: Option<&IdleTask>) {
    if let Some(waker) = task.and_then(|task| locked(task).take()) {
        waker.wake();
    }
}

struct Note {
    wakeup: Wakeup,
    queue: Queue,
    task: Option<IdleTask>,
}

impl Wake for Note {
    fn wake(self: Arc<Self>) {
        locked(&self.queue).push(self.wakeup);
        wake(self.task.as_ref());
    }
}

impl Sys<'_> {
    /// Returns a waker that ends the calling thread's [`Wait::Time`].
    pub fn thread_waker(&self) -> Waker {
        self.waker(self.process_id(), Wakeup::Thread(self.me))
    }
}

impl Kernel {
    fn task_of(&self, process: ProcessId) -> Option<&IdleTask> {
        Some(&self.processes.get(process)?.isolation.as_ref()?.task)
    }

    pub(super) fn waker(&self, process: ProcessId, wakeup: Wakeup) -> Waker {
        let (queue, task) = (self.wakeups.clone(), self.task_of(process).cloned());
        Waker::from(Arc::new(Note { wakeup, queue, task }))
    }

    /// Sets the waker that is woken once when an isolated process may have work, or an earlier deadline.
    pub fn set_idle_task(&self, process: ProcessId, waker: Option<Waker>) {
        if let Some(task) = self.task_of(process) {
            *locked(task) = waker;
        }
    }

    pub(super) fn wake_task(&self, process: ProcessId) {
        wake(self.task_of(process));
    }

    /// Handles the wakeups and alarms that are due.
    pub fn settle(&mut self) {
        loop {
            let wakeups = std::mem::take(&mut *locked(&self.wakeups));
            let alarm = self.alarms.first().copied().filter(|(at_ns, _)| *at_ns <= now_ns());
            if wakeups.is_empty() && alarm.is_none() {
                return;
            }
            if let Some((_, object)) = alarm {
                self.alarms.pop_first();
                self.refresh(object);
            }
            for wakeup in wakeups {
                match wakeup {
                    Wakeup::Object(object) => self.refresh(object),
                    Wakeup::ClockChanged => self.retime(),
                    Wakeup::Thread(id) => {
                        let sleeping = self.threads.get_mut(&id).filter(|it| it.wait == Wait::Time);
                        if let Some(thread) = sleeping {
                            thread.wait = Wait::Nothing;
                        }
                    }
                }
            }
        }
    }
}
