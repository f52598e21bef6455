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
        let timeout_ns = (timeout != Arg::NULL).then_some(timeout);
        let (mask, deadline) = match operation.int() & libc::FUTEX_CMD_MASK {
            _ if !address.size().is_multiple_of(4) => return errno(libc::EINVAL),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if mask.int() == 0 => {
                return errno(libc::EINVAL);
            }
            libc::FUTEX_WAKE => return Ok(self.wake_futex(address, u32::MAX, value.int())),
            libc::FUTEX_WAKE_BITSET => {
                return Ok(self.wake_futex(address, mask.int() as u32, value.int()));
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
            Wait::Futex(address.size(), mask),
            deadline.unwrap_or(Deadline::Never),
        )?;
        if is_woken { Ok(0) } else { errno(libc::ETIMEDOUT) }
    }

    /// Wakes up to `most` waiters, which the seed draws, and returns their number.
    pub fn wake_futex(&mut self, address: Arg, mask: u32, most: i32) -> usize {
        let (process, group) = (self.process_id(), self.process().group);
        let waits = |wait| matches!(wait, Wait::Futex(at, bits) if at == address.size() && bits & mask != 0);
        let waiters = self.threads.iter().filter(|(_, it)| waits(it.wait) && it.group == group);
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
