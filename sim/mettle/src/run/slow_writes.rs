//! Raises the probe of a client's write that takes longer than most, while a fault waits for one.

use mettle_world::member::Member;

use super::{Run, State};
use crate::Answer;
use crate::scenario::SLOW_WRITE;

/// A write is compared with the successful ones among this many latest operations.
const RECENT: usize = 200;
/// The pending writes are looked at this often within the length of a slow one, and at most every `POLL_NS`.
const POLLS_PER_WRITE: u64 = 4;
const POLL_NS: u64 = 200_000;

impl Run {
    /// Ends when the probe has triggered fault `id`, or at `until_ns`.
    pub(super) async fn watch_slow_writes(self, id: u32, until_ns: u64) {
        let slow_ns = self.slow_ns(&self.state());
        let mut raised = Vec::new();
        let is_over =
            |state: &State| state.traps.raised_by(id).is_some() || !state.findings.is_empty();
        while self.world.now_ns() < until_ns.min(self.plan.duration_ns) && !is_over(&self.state()) {
            let now_ns = self.world.now_ns();
            let slow = self.state().pending.writes_begun_by(now_ns.saturating_sub(slow_ns));
            for record in slow.iter().filter(|record| !raised.contains(*record)) {
                let node = self.state().traffic.history[*record].node;
                self.reach(SLOW_WRITE, Some(node.unwrap_or(Member::first())));
            }
            raised = slow;
            self.until(now_ns + POLL_NS.max(slow_ns / POLLS_PER_WRITE), |_| false).await;
        }
    }

    /// Returns the age at which a write is slow: twice the median, or less if under a tenth take that long (ns).
    fn slow_ns(&self, state: &State) -> u64 {
        let recent = state.traffic.history.iter().rev().take(RECENT);
        let writes = recent.filter(|record| {
            matches!(record.answer, Answer::Ok(_)) && self.system.workload.access(&record.op).0
        });
        let mut lengths =
            writes.filter_map(|it| Some(it.returned?.at_ns - it.call.at_ns)).collect::<Vec<_>>();
        lengths.sort_unstable();
        match lengths.len() {
            0 => 0,
            count => (2 * lengths[count / 2]).min(lengths[count * 9 / 10]),
        }
    }
}
