//! Futexes, on which the locks and condition variables of Rust, glibc and C++ are built.

use super::scheduler::{Deadline, Wait};
use super::time::nanoseconds;
use super::{Outcome, Sys, errno, escape};
use crate::raw::Arg;

impl Sys<'_> {
    pub(super) fn futex(
        &mut self,
        [address, operation, value, timeout, _, mask]: [Arg; 6],
    ) -> Outcome {
        let is_wall = operation.int() & libc::FUTEX_CLOCK_REALTIME != 0;
        let is_private = operation.int() & libc::FUTEX_PRIVATE_FLAG != 0;
        let timeout_ns = (timeout != Arg::NULL).then_some(timeout);
        let (mask, deadline) = match operation.int() & libc::FUTEX_CMD_MASK {
            _ if !address.size().is_multiple_of(4) => return errno(libc::EINVAL),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if mask.int() == 0 => {
                return errno(libc::EINVAL);
            }
            libc::FUTEX_WAKE => {
                return Ok(self.wake_waiters(self.key(address, is_private, u32::MAX), value.int()));
            }
            libc::FUTEX_WAKE_BITSET => {
                return Ok(self
                    .wake_waiters(self.key(address, is_private, mask.int() as u32), value.int()));
            }
            libc::FUTEX_WAIT => {
                (u32::MAX, timeout_ns.map(nanoseconds).transpose()?.map(|ns| self.after(ns)))
            }
            libc::FUTEX_WAIT_BITSET => (
                mask.int() as u32,
                timeout_ns.map(nanoseconds).transpose()?.map(|ns| self.when(ns, is_wall)),
            ),
            other => return escape(format!("futex operation {other} is not simulated")),
        };
        if address.read::<i32>()? != value.int() {
            return errno(libc::EAGAIN);
        }
        let is_woken = self.wait_or_restart(
            self.key(address, is_private, mask),
            deadline.unwrap_or(Deadline::Never),
        )?;
        if is_woken { Ok(0) } else { errno(libc::ETIMEDOUT) }
    }

    /// Processes may map shared memory at different addresses, so a futex there is known by its offset.
    fn key(&self, address: Arg, is_private: bool, mask: u32) -> Wait {
        let is_shared = !is_private && self.is_isolated();
        match is_shared.then(|| self.process().regions.locate(address.size())).flatten() {
            Some((memory, offset)) => Wait::SharedFutex(memory, offset, mask),
            None => Wait::Futex(address.size(), mask),
        }
    }

    /// Wakes a thread that waits at `address` for the caller to end.
    pub fn wake_joiner(&mut self, address: Arg) {
        self.wake_waiters(self.key(address, false, u32::MAX), 1);
    }

    /// Wakes up to `most` waiters, which the seed draws, and returns their number.
    fn wake_waiters(&mut self, key: Wait, most: i32) -> usize {
        let (process, space) = (self.process_id(), self.process().space);
        let waiters = self.threads.iter().filter(|(_, it)| match (it.wait, key) {
            (Wait::Futex(at, bits), Wait::Futex(address, mask)) => {
                at == address && bits & mask != 0 && self.processes[it.process].space == space
            }
            (Wait::SharedFutex(within, at, bits), Wait::SharedFutex(memory, offset, mask)) => {
                (within, at) == (memory, offset) && bits & mask != 0
            }
            _ => false,
        });
        let mut waiters: Vec<_> = waiters.map(|(id, _)| *id).collect();
        while waiters.len() > most.max(1) as usize {
            waiters.swap_remove(self.schedule(process).below(waiters.len() as u64) as usize);
        }
        for id in &waiters {
            self.threads.entry(*id).and_modify(|waiter| waiter.wait = Wait::Nothing);
        }
        waiters.len()
    }
}
