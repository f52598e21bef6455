//! Speeds up in-flight operations when a slow-disk fault is healed.
//!
//! An operation's latency is drawn when it is issued. Without rescaling, a job with many syncs on a disk slowed
//! 1000-fold would block its member for minutes after the fault is healed.

use std::task::Waker;

use super::fault::DiskFault;
use super::volume::Volume;

/// Completion time of an operation, assuming that the disk's speed does not change.
#[derive(Debug)]
pub struct Due {
    at_ns: u64,
    /// Number of disk speedups already applied to `at_ns`; `None` before the first poll.
    faster: Option<usize>,
}

impl From<u64> for Due {
    fn from(at_ns: u64) -> Due {
        Due { at_ns, faster: None }
    }
}

/// A reduction of the disk's slowdown factor at `now_ns`.
#[derive(Debug)]
pub(super) struct Speedup {
    now_ns: u64,
    /// Slowdown factor before the change.
    before: u32,
    /// Slowdown factor after the change.
    after: u32,
}

impl Speedup {
    /// Rescales the completion time `at_ns` to the new speed.
    fn sooner(&self, at_ns: u64) -> u64 {
        let left_ns = u128::from(at_ns.saturating_sub(self.now_ns));
        let left_ns = left_ns * u128::from(self.after) / u128::from(self.before);
        at_ns.min(self.now_ns + left_ns as u64)
    }
}

impl Volume {
    /// Returns the largest active slowdown factor, or 1 if there is none.
    pub(super) fn slowness(&self) -> u32 {
        let factors = self.faults.iter().filter_map(|fault| match fault.fault {
            DiskFault::Slow { factor } | DiskFault::SlowSync { factor } => Some(factor),
            _ => None,
        });
        factors.max().unwrap_or(1).max(1)
    }

    /// Rescales all in-flight operations if the slowdown factor has dropped below `before`.
    pub(super) fn speed_up(&mut self, now_ns: u64, before: u32) {
        let faster = Speedup { now_ns, before, after: self.slowness() };
        if faster.after >= before {
            return;
        }
        for barrier in &mut self.barriers {
            barrier.issued_ns = faster.sooner(barrier.issued_ns);
            barrier.at_ns = faster.sooner(barrier.at_ns);
        }
        for change in self.files.values_mut().flat_map(|file| &mut file.unsynced) {
            change.issued_ns = faster.sooner(change.issued_ns);
        }
        for effect in self.effects.values_mut() {
            effect.slow_until_ns = faster.sooner(effect.slow_until_ns);
        }
        self.faster.push(faster);
        self.wakes.extend(self.sleeping.drain(..).map(|(_, waker)| waker));
    }

    /// Returns the operation's current completion time. On a slow disk, registers `waker` to be woken if the disk
    /// speeds up.
    pub(super) fn due(&mut self, now_ns: u64, due: &mut Due, waker: &Waker) -> u64 {
        let known = due.faster.unwrap_or(self.faster.len());
        due.at_ns =
            self.faster[known..].iter().fold(due.at_ns, |at_ns, faster| faster.sooner(at_ns));
        due.faster = Some(self.faster.len());
        if now_ns < due.at_ns && self.slowness() > 1 {
            self.sleeping.retain(|(at_ns, _)| now_ns < *at_ns);
            self.sleeping.push((due.at_ns, waker.clone()));
        }
        due.at_ns
    }
}
