//! When this machine stood still: other programs took its processors or its disk.
//!
//! The judge of the service takes the machine for quiet. Where it was not, the members have an excuse.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use mettle_checker::service::{Exemption, FaultSpan, Impact};

use super::queued::Queued;
use crate::clock::Now;

/// From one trial to the next.
const PAUSE: Duration = Duration::from_millis(100);

/// What a trial may take beside the pause (ns): half of etcd's heartbeat interval.
const USUAL_NS: u64 = 50_000_000;

/// Stalls that are closer together are one (ns).
const GAP_NS: u64 = 500_000_000;

/// The stalls so far; clones are handles to the same ones.
#[derive(Clone, Debug, Default)]
pub struct Stalls {
    /// The begin and the end of each (ns).
    spans: Arc<Mutex<Vec<(u64, u64)>>>,
    /// When the slowest member first answered (ns).
    started_ns: Arc<AtomicU64>,
}

impl Stalls {
    /// Wakes up and writes a little, again and again, beside the members' data. Each time it also asks how long the
    /// threads of `processes` waited for a processor: the kernel favours a thread that sleeps as much as this one.
    #[allow(clippy::disallowed_methods, reason = "it measures the machine, not the run")]
    pub fn watch(
        now: Now,
        folder: &Path,
        processes: impl Fn() -> Vec<u32> + Send + 'static,
    ) -> io::Result<Stalls> {
        let mut file = File::create(folder.join("trial"))?;
        let stalls = Stalls::default();
        let own = stalls.clone();
        std::thread::spawn(move || {
            let (mut from_ns, mut queued) = (now.ns(), Queued::default());
            // Where nothing can be written any more, the run is over, or it fails by itself.
            while file.write_all(b"x").and_then(|()| file.sync_data()).is_ok() {
                std::thread::sleep(PAUSE);
                let to_ns = now.ns();
                own.tried(from_ns, to_ns, queued.since_last_ns(&processes()));
                from_ns = to_ns;
            }
        });
        Ok(stalls)
    }

    /// A trial began and ended. The threads of one process waited so long for a processor meanwhile.
    fn tried(&self, from_ns: u64, to_ns: u64, queued_ns: u64) {
        if to_ns - from_ns <= PAUSE.as_nanos() as u64 + USUAL_NS && queued_ns <= USUAL_NS {
            return;
        }
        let mut all = self.spans.lock().unwrap_or_else(PoisonError::into_inner);
        match all.last_mut() {
            Some((_, end_ns)) if from_ns - *end_ns < GAP_NS => *end_ns = to_ns,
            _ => all.push((from_ns, to_ns)),
        }
    }

    /// A member has answered for the first time. A process takes its time to start, and more on a busy machine.
    pub fn has_started(&self, at_ns: u64) {
        self.started_ns.fetch_max(at_ns, Ordering::Relaxed);
    }

    /// How long the machine stood still altogether (ns).
    pub fn total_ns(&self) -> u64 {
        let all = self.spans.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().map(|(from_ns, to_ns)| to_ns - from_ns).sum()
    }

    /// Exempts all members while the processes start and while the machine stalls.
    pub fn exemptions(&self, members: u32) -> Vec<Exemption> {
        let all = self.spans.lock().unwrap_or_else(PoisonError::into_inner);
        let exempt = |what: &str, interval| {
            Exemption::of_members(
                (1..=members.into()).collect(),
                interval,
                what.to_owned(),
                Impact::Slowdown,
            )
        };
        let start = exempt("start of the processes", 0..self.started_ns.load(Ordering::Relaxed));
        let stalls =
            all.iter().map(|(from_ns, to_ns)| exempt("stall of this machine", *from_ns..*to_ns));
        [start].into_iter().chain(stalls).collect()
    }

    /// [`Stalls::exemptions`] in their earlier form.
    pub fn strikes(&self, members: u32) -> Vec<FaultSpan> {
        self.exemptions(members).iter().map(Into::into).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_trial_is_a_stall_and_neighbours_are_one() {
        let stalls = Stalls::default();
        let second = 1_000_000_000;
        for (from_ns, to_ns) in [
            (0, 140_000_000),
            (second, second + 180_000_000),
            (second + 200_000_000, second + 400_000_000),
            (3 * second, 4 * second),
        ] {
            stalls.tried(from_ns, to_ns, 0);
        }
        stalls.tried(4 * second, 4 * second + 100_000_000, USUAL_NS + 1);
        stalls.has_started(700);
        stalls.has_started(500);
        let spans: Vec<_> =
            stalls.strikes(3).iter().map(|span| (span.start_ns, span.end_ns)).collect();
        assert_eq!(
            spans,
            [(0, 700), (second, second + 400_000_000), (3 * second, 4 * second + 100_000_000)]
        );
        assert_eq!(stalls.total_ns(), 1_500_000_000);
    }
}
