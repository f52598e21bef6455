//! When a disk that was slow is fast again: what it has begun is done sooner.
//!
//! An operation's time is drawn when it begins. A job of many syncs on a disk that is a thousand times as slow
//! would else hold its member for minutes after the disk has healed.

use std::task::Waker;

use super::fault::DiskFault;
use super::volume::Volume;

/// When an operation is done, as long as the disk stays as slow as it is.
#[derive(Debug)]
pub struct Due {
    at_ns: u64,
    /// How often the disk had become faster when that was looked at last.
    faster: Option<usize>,
}

impl From<u64> for Due {
    fn from(at_ns: u64) -> Due {
        Due { at_ns, faster: None }
    }
}

/// A moment at which the disk became faster.
#[derive(Debug)]
pub(super) struct Faster {
    now_ns: u64,
    /// What took so long,
    before: u32,
    /// takes so long now.
    after: u32,
}

impl Faster {
    /// When something is over that would have been over at `at_ns`.
    fn sooner(&self, at_ns: u64) -> u64 {
        let left_ns = u128::from(at_ns.saturating_sub(self.now_ns));
        let left_ns = left_ns * u128::from(self.after) / u128::from(self.before);
        at_ns.min(self.now_ns + left_ns as u64)
    }
}

impl Volume {
    /// How many times as long the slowest operations take.
    pub(super) fn slowness(&self) -> u32 {
        let factors = self.faults.iter().filter_map(|fault| match fault.fault {
            DiskFault::Slow { factor } | DiskFault::SlowSync { factor } => Some(factor),
            _ => None,
        });
        factors.max().unwrap_or(1).max(1)
    }

    /// The disk is not as slow any more as it was: all that is under way is done sooner.
    pub(super) fn quicken(&mut self, now_ns: u64, before: u32) {
        let faster = Faster { now_ns, before, after: self.slowness() };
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

    /// When an operation is done, as far as that is known now. Whoever waits for a slow one is woken when the
    /// disk becomes faster.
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
