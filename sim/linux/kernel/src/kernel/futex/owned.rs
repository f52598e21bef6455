//! The futexes that hold the id of their owner: those with priority inheritance, and robust ones.
//!
//! Priorities do not affect the schedule, so nothing is inherited.

use libc::{FUTEX_OWNER_DIED, FUTEX_TID_MASK, FUTEX_WAITERS};

use super::Word;
use crate::kernel::process::{ProcessId, Thread, ThreadId};
use crate::kernel::scheduler::Deadline;
use crate::kernel::{Kernel, Outcome, Sys, errno};
use crate::raw::Arg;

/// The mask of a thread that waits to own a futex. No ordinary wakeup matches it.
const OWNING: u32 = 0;
/// The most entries of a robust list that are visited, as on Linux. The list may be circular.
const ROBUST_MAX: usize = 2048;

/// Returns the id that a thread's C library stores in its locks.
fn owner_id(thread: &Thread) -> u32 {
    (if thread.real_id == 0 { thread.tid } else { thread.real_id }) as u32
}

impl Kernel {
    /// Marks the robust mutexes of a process that ends, or replaces its program. Its memory must be the current one.
    pub fn abandon_mutexes_of(&mut self, process: ProcessId) {
        let own = self.threads.iter().filter(|(_, thread)| thread.process == process);
        for id in own.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.abandon_mutexes(id);
        }
    }

    /// Marks the robust mutexes of a thread that ends, and wakes a waiter of each.
    pub fn abandon_mutexes(&mut self, id: ThreadId) {
        let Some(thread) = self.threads.get_mut(&id) else { return };
        let head = std::mem::replace(&mut thread.robust_list, Arg::NULL);
        let (Ok([mut entry, offset]), Ok(pending)) =
            (head.read::<[Arg; 2]>(), head.at::<Arg>(2).read::<Arg>())
        else {
            return;
        };
        // The lowest bit of a pointer marks priority inheritance.
        let untagged = |entry: Arg| entry.at::<u8>((entry.size() & 1).wrapping_neg());
        let mut held = Vec::new();
        while untagged(entry) != head && held.len() < ROBUST_MAX {
            held.extend((entry != pending).then_some(entry));
            let Ok(next) = untagged(entry).read() else { break };
            if std::mem::replace(&mut entry, next) == next {
                break;
            }
        }
        for entry in held.into_iter().chain((pending != Arg::NULL).then_some(pending)) {
            // Linux ignores an invalid address here.
            let _ = self.abandon(id, untagged(entry).at::<u8>(offset.size()));
        }
    }

    fn abandon(&mut self, id: ThreadId, address: Arg) -> Outcome<()> {
        let thread = &self.threads[&id];
        let value = address.read::<u32>()?;
        if value & FUTEX_TID_MASK == owner_id(thread) {
            address.write(value & FUTEX_WAITERS | FUTEX_OWNER_DIED)?;
        } else if value != 0 {
            return Ok(());
        }
        // With a value of 0, the thread ended between its release and its wakeup.
        let word = Word { process: thread.process, address, is_private: false };
        let waiter = self.draw_waiters(word, 1, |_| true);
        self.wake_threads(&waiter);
        Ok(())
    }
}

impl Sys<'_> {
    /// Makes the caller the owner of a futex. Without a deadline, it does not wait.
    pub(super) fn lock_owned(&mut self, word: Word, deadline: Option<Deadline>) -> Outcome {
        let own = owner_id(self.thread());
        let group = self.process().group;
        let mut has_waited = false;
        let mut is_late = false;
        loop {
            let value = word.address.read::<u32>()?;
            let owner = value & FUTEX_TID_MASK;
            if owner == 0 {
                word.address.write(own | value & (FUTEX_OWNER_DIED | FUTEX_WAITERS))?;
                return Ok(0);
            }
            if owner == own {
                return if has_waited { Ok(0) } else { errno(libc::EDEADLK) };
            }
            if is_late {
                return errno(libc::ETIMEDOUT);
            }
            word.address.write(value | FUTEX_WAITERS)?;
            if !self
                .threads
                .values()
                .any(|thread| thread.group == group && owner_id(thread) == owner)
            {
                return errno(libc::ESRCH);
            }
            let Some(deadline) = deadline else { return errno(libc::EAGAIN) };
            // C libraries take EINTR for success here, so handlers run afterwards.
            is_late = !self.wait(self.key(word, OWNING), deadline);
            has_waited = true;
        }
    }

    /// Hands a futex to one of its waiters, or frees it.
    pub(super) fn unlock_owned(&mut self, word: Word) -> Outcome {
        if word.address.read::<u32>()? & FUTEX_TID_MASK != owner_id(self.thread()) {
            return errno(libc::EPERM);
        }
        let next = self.draw_waiters(word, 1, |mask| mask == OWNING);
        word.address
            .write(next.first().map_or(0, |id| owner_id(&self.threads[id]) | FUTEX_WAITERS))?;
        self.wake_threads(&next);
        Ok(0)
    }
}
