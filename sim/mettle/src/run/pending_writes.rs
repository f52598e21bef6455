//! Raises the probe of a client's write that is under way, while a fault waits for one.

use mettle_scenarios::time::MILLISECOND;
use mettle_world::member::Member;

use super::{Run, State};
use crate::scenario::WRITE_UNDER_WAY;

/// The interval at which the writes are sampled (ns). So each step of a write is hit in proportion to its length.
const POLL_NS: u64 = 10 * MILLISECOND;
/// A write that is older than its deadline divided by this probably waits for another fault to end.
const DEADLINE_SHARE: u64 = 8;

impl Run {
    /// Ends when the probe has triggered fault `id`, or at `until_ns`.
    pub(super) async fn sample_writes(self, id: u32, until_ns: u64) {
        let is_over =
            |state: &State| state.traps.raised_by(id).is_some() || !state.findings.is_empty();
        while self.world.now_ns() < until_ns.min(self.plan.duration_ns) && !is_over(&self.state()) {
            let now_ns = self.world.now_ns();
            let since_ns = now_ns.saturating_sub(self.plan.traffic.deadline_ns / DEADLINE_SHARE);
            let oldest = self.state().pending.first_write_since(since_ns);
            if let Some(record) = oldest {
                let node = self.state().traffic.history[record].node;
                self.reach(WRITE_UNDER_WAY, Some(node.unwrap_or(Member::first())));
            }
            self.until(now_ns + POLL_NS, |_| false).await;
        }
    }
}
