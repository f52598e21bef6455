//! Detects stalls of the host, in which other programs occupy its CPUs or its disk.
//!
//! The availability checks assume an otherwise idle host, so all members are exempt during a stall.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use mettle_checker::service::{Exemption, Impact};
use mettle_world::clock::Now;

use super::run_queue::Queued;

/// Sleep between two samples.
const PAUSE: Duration = Duration::from_millis(100);

/// Delay of a sample above which the host counts as stalled (ns): half of etcd's default heartbeat interval.
const THRESHOLD_NS: u64 = 50_000_000;

/// Stalls that are less than this far apart are merged (ns).
const GAP_NS: u64 = 500_000_000;

/// The stalls detected so far. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Stalls {
    /// The start and end of each stall (ns).
    spans: Arc<Mutex<Vec<(u64, u64)>>>,
    /// When the slowest member first responded (ns).
    started_ns: Arc<AtomicU64>,
}

impl Stalls {
    /// Starts a thread that repeatedly times a sleep and a small fsync in `folder`. It also samples the run-queue delay
    /// of `processes`, because the scheduler favours a mostly sleeping thread like this one.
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
            // A write error means that the run is over, or that the members will fail as well.
            while file.write_all(b"x").and_then(|()| file.sync_data()).is_ok() {
                std::thread::sleep(PAUSE);
                let to_ns = now.ns();
                own.record_sample(from_ns, to_ns, queued.since_last_ns(&processes()));
                from_ns = to_ns;
            }
        });
        Ok(stalls)
    }

    /// Records one sample. `queued_ns` is the largest run-queue delay of any process during the sample.
    fn record_sample(&self, from_ns: u64, to_ns: u64, queued_ns: u64) {
        if to_ns - from_ns <= PAUSE.as_nanos() as u64 + THRESHOLD_NS && queued_ns <= THRESHOLD_NS {
            return;
        }
        let mut all = self.spans.lock().unwrap_or_else(PoisonError::into_inner);
        match all.last_mut() {
            Some((_, end_ns)) if from_ns - *end_ns < GAP_NS => *end_ns = to_ns,
            _ => all.push((from_ns, to_ns)),
        }
    }

    /// Records a member's first response. The start-up time until then is exempt, since it depends on the host's load.
    pub fn has_started(&self, at_ns: u64) {
        self.started_ns.fetch_max(at_ns, Ordering::Relaxed);
    }

    /// Returns the total duration of all stalls (ns).
    pub fn total_ns(&self) -> u64 {
        let all = self.spans.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().map(|(from_ns, to_ns)| to_ns - from_ns).sum()
    }

    /// Exempts all members while the processes start and while the machine stalls.
    pub fn exemptions(&self, members: u32) -> Vec<Exemption> {
        let all = self.spans.lock().unwrap_or_else(PoisonError::into_inner);
        let exempt = |what: &str, interval| {
            let members = (1..=members.into()).collect();
            Exemption::of_members(members, interval, what.to_owned(), Impact::Slowdown)
        };
        let start = exempt("start of the processes", 0..self.started_ns.load(Ordering::Relaxed));
        let stalls =
            all.iter().map(|(from_ns, to_ns)| exempt("stall of this machine", *from_ns..*to_ns));
        [start].into_iter().chain(stalls).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_sample_is_a_stall_and_close_stalls_merge() {
        let stalls = Stalls::default();
        let second = 1_000_000_000;
        for (from_ns, to_ns) in [
            (0, 140_000_000),
            (second, second + 180_000_000),
            (second + 200_000_000, second + 400_000_000),
            (3 * second, 4 * second),
        ] {
            stalls.record_sample(from_ns, to_ns, 0);
        }
        stalls.record_sample(4 * second, 4 * second + 100_000_000, THRESHOLD_NS + 1);
        stalls.has_started(700);
        stalls.has_started(500);
        let spans: Vec<_> =
            stalls.exemptions(3).iter().map(|it| (it.interval.start, it.interval.end)).collect();
        assert_eq!(
            spans,
            [(0, 700), (second, second + 400_000_000), (3 * second, 4 * second + 100_000_000)]
        );
        assert_eq!(stalls.total_ns(), 1_500_000_000);
    }
}
