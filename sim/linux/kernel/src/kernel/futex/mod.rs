//! Futexes, on which the locks and condition variables of Rust, C and C++ are built.

mod owned;

use super::process::{ProcessId, ThreadId};
use super::scheduler::{Deadline, Wait};
use super::time::nanoseconds;
use super::{Kernel, Outcome, Sys, errno};
use crate::raw::Arg;

const FUTEX_LOCK_PI2: i32 = 13;

/// A futex, as a process names it.
#[derive(Clone, Copy)]
struct Word {
    process: ProcessId,
    address: Arg,
    is_private: bool,
}

impl Wait {
    /// Returns the same wait on a futex with another mask, and the one that it had.
    fn with_mask(self, mask: u32) -> Option<(Wait, u32)> {
        match self {
            Wait::Futex(address, old) => Some((Wait::Futex(address, mask), old)),
            Wait::SharedFutex(memory, offset, old) => {
                Some((Wait::SharedFutex(memory, offset, mask), old))
            }
            _ => None,
        }
    }
}

impl Kernel {
    /// Processes may map shared memory at different addresses, so a futex there is known by its offset.
    fn key(&self, Word { process, address, is_private }: Word, mask: u32) -> Wait {
        let process = &self.processes[process];
        let is_shared = !is_private && process.isolation.is_some();
        match is_shared.then(|| process.regions.locate(address.size())).flatten() {
            Some((memory, offset)) => Wait::SharedFutex(memory, offset, mask),
            None => Wait::Futex(address.size(), mask),
        }
    }

    /// Returns up to `most` threads that wait on a futex with a mask that `accepts`. The seed chooses among more.
    fn draw_waiters(
        &mut self,
        word: Word,
        most: usize,
        accepts: impl Fn(u32) -> bool,
    ) -> Vec<ThreadId> {
        let key = self.key(word, 0);
        let space = matches!(key, Wait::Futex(..)).then_some(self.processes[word.process].space);
        let waiters = self.threads.iter().filter(|(_, thread)| {
            thread.wait.with_mask(0).is_some_and(|(wait, mask)| wait == key && accepts(mask))
                && space.is_none_or(|space| self.processes[thread.process].space == space)
        });
        let mut waiters: Vec<_> = waiters.map(|(id, _)| *id).collect();
        while waiters.len() > most {
            waiters.swap_remove(self.schedule(word.process).below(waiters.len() as u64) as usize);
        }
        waiters
    }

    fn wake_threads(&mut self, ids: &[ThreadId]) -> usize {
        for id in ids {
            self.threads.entry(*id).and_modify(|waiter| waiter.wait = Wait::Nothing);
        }
        ids.len()
    }

    /// As on Linux, a count below 1 means 1.
    fn wake_waiters(&mut self, word: Word, most: i32, mask: u32) -> usize {
        let waiters = self.draw_waiters(word, most.max(1) as usize, |bits| bits & mask != 0);
        self.wake_threads(&waiters)
    }
}

impl Sys<'_> {
    pub(super) fn futex(
        &mut self,
        [address, operation, value, fourth, other, last]: [Arg; 6],
    ) -> Outcome {
        let command = operation.int() & libc::FUTEX_CMD_MASK;
        let is_wall = operation.int() & libc::FUTEX_CLOCK_REALTIME != 0;
        let is_private = operation.int() & libc::FUTEX_PRIVATE_FLAG != 0;
        let word = Word { process: self.process_id(), address, is_private };
        let other = Word { address: other, ..word };
        let mask = last.int() as u32;
        match command {
            _ if !address.size().is_multiple_of(4) => errno(libc::EINVAL),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if mask == 0 => errno(libc::EINVAL),
            libc::FUTEX_WAKE => Ok(self.wake_waiters(word, value.int(), u32::MAX)),
            libc::FUTEX_WAKE_BITSET => Ok(self.wake_waiters(word, value.int(), mask)),
            libc::FUTEX_WAIT => self.wait_on(word, value, u32::MAX, self.after_timespec(fourth)?),
            libc::FUTEX_WAIT_BITSET => {
                self.wait_on(word, value, mask, self.until(fourth, is_wall)?)
            }
            libc::FUTEX_CMP_REQUEUE | libc::FUTEX_CMP_REQUEUE_PI
                if address.read::<u32>()? != mask =>
            {
                errno(libc::EAGAIN)
            }
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                self.requeue([word, other], [value, fourth])
            }
            libc::FUTEX_WAKE_OP => self.wake_after_operation([word, other], [value, fourth], mask),
            libc::FUTEX_LOCK_PI => self.lock_owned(word, Some(self.until(fourth, true)?)),
            FUTEX_LOCK_PI2 => self.lock_owned(word, Some(self.until(fourth, is_wall)?)),
            libc::FUTEX_TRYLOCK_PI => self.lock_owned(word, None),
            libc::FUTEX_UNLOCK_PI => self.unlock_owned(word),
            libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_CMP_REQUEUE_PI
                if address == other.address =>
            {
                errno(libc::EINVAL)
            }
            // Each waiter goes on to the second futex by itself, which no thread can tell from being moved there.
            libc::FUTEX_WAIT_REQUEUE_PI => {
                let deadline = self.until(fourth, is_wall)?;
                self.wait_on(word, value, u32::MAX, deadline)?;
                self.lock_owned(other, Some(deadline))
            }
            libc::FUTEX_CMP_REQUEUE_PI if value.int() != 1 || fourth.int() < 0 => {
                errno(libc::EINVAL)
            }
            libc::FUTEX_CMP_REQUEUE_PI => {
                Ok(self.wake_waiters(word, fourth.int().saturating_add(1), u32::MAX))
            }
            _ => errno(libc::ENOSYS),
        }
    }

    /// Reads an absolute timeout, which may be null.
    fn until(&self, timeout: Arg, is_wall: bool) -> Outcome<Deadline> {
        Ok(if timeout == Arg::NULL {
            Deadline::Never
        } else {
            self.when(nanoseconds(timeout)?, is_wall)
        })
    }

    fn wait_on(&mut self, word: Word, expected: Arg, mask: u32, deadline: Deadline) -> Outcome {
        if word.address.read::<i32>()? != expected.int() {
            return errno(libc::EAGAIN);
        }
        let is_woken = self.wait_or_restart(self.key(word, mask), deadline)?;
        if is_woken { Ok(0) } else { errno(libc::ETIMEDOUT) }
    }

    /// Wakes some waiters of one futex, and moves some to another.
    fn requeue(&mut self, [from, to]: [Word; 2], counts: [Arg; 2]) -> Outcome {
        let [Ok(wakes), Ok(moves)] = counts.map(|count| usize::try_from(count.int())) else {
            return errno(libc::EINVAL);
        };
        let woken = self.draw_waiters(from, wakes, |mask| mask != 0);
        self.wake_threads(&woken);
        let moved = self.draw_waiters(from, moves, |mask| mask != 0);
        for id in &moved {
            let mask = self.threads[id].wait.with_mask(0).map_or(0, |(_, mask)| mask);
            let key = self.key(to, mask);
            self.threads.entry(*id).and_modify(|waiter| waiter.wait = key);
        }
        Ok(woken.len() + moved.len())
    }

    /// Changes the second futex, wakes waiters of the first, and those of the second if its old value passes a test.
    fn wake_after_operation(
        &mut self,
        [first, second]: [Word; 2],
        counts: [Arg; 2],
        encoded: u32,
    ) -> Outcome {
        let signed = |shift: u32| (encoded << shift) as i32 >> 20;
        let operation = (encoded >> 28) as i32;
        let operand = if operation & libc::FUTEX_OP_OPARG_SHIFT == 0 {
            signed(8)
        } else {
            1 << (signed(8) & 31)
        };
        let old = second.address.read::<i32>()?;
        second.address.write(match operation & !libc::FUTEX_OP_OPARG_SHIFT {
            libc::FUTEX_OP_SET => operand,
            libc::FUTEX_OP_ADD => old.wrapping_add(operand),
            libc::FUTEX_OP_OR => old | operand,
            libc::FUTEX_OP_ANDN => old & !operand,
            libc::FUTEX_OP_XOR => old ^ operand,
            _ => return errno(libc::ENOSYS),
        })?;
        let order = old.cmp(&signed(20));
        let passes = match (encoded >> 24 & 15) as i32 {
            libc::FUTEX_OP_CMP_EQ => order.is_eq(),
            libc::FUTEX_OP_CMP_NE => order.is_ne(),
            libc::FUTEX_OP_CMP_LT => order.is_lt(),
            libc::FUTEX_OP_CMP_LE => order.is_le(),
            libc::FUTEX_OP_CMP_GT => order.is_gt(),
            libc::FUTEX_OP_CMP_GE => order.is_ge(),
            _ => return errno(libc::ENOSYS),
        };
        let woken = self.wake_waiters(first, counts[0].int(), u32::MAX);
        Ok(woken + if passes { self.wake_waiters(second, counts[1].int(), u32::MAX) } else { 0 })
    }

    /// Wakes a thread that waits at `address` for the caller to end.
    pub fn wake_joiner(&mut self, address: Arg) {
        let word = Word { process: self.process_id(), address, is_private: false };
        self.wake_waiters(word, 1, u32::MAX);
    }
}
