//! Decides whether this member may answer from its own state, or must first catch up with the cluster.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use super::Handle;
use crate::planted;

/// With authentication, the election timeouts for which a read index confirms the policy.
const POLICY_TIMEOUTS: u32 = 4;

/// When this process last knew all that the cluster had committed.
pub struct Freshness {
    started: Instant,
    /// The start of the latest successful read index, in milliseconds since `started`, plus 1; 0 if there was none.
    confirmed_ms: AtomicU64,
}

impl Freshness {
    pub fn new(started: Instant) -> Freshness {
        Freshness { started, confirmed_ms: AtomicU64::new(0) }
    }

    fn ms(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.started).as_millis() as u64 + 1
    }

    fn confirmed_ms(&self) -> u64 {
        self.confirmed_ms.load(Ordering::Acquire)
    }

    /// Records that a read index which began at `began` has succeeded.
    pub(super) fn confirm(&self, began: Instant) {
        // Every read comes here, and a store each time would make the cores contend for the cache line.
        let ms = self.ms(began);
        if ms > self.confirmed_ms() {
            self.confirmed_ms.fetch_max(ms, Ordering::Release);
        }
    }
}

impl Handle {
    /// Returns whether this process has caught up with the cluster once. Until then, its state may be older than what
    /// an earlier process has served, and may lack the policy altogether.
    pub fn has_caught_up(&self) -> bool {
        if planted!("restart_trusts_stored_policy", "restart_serves_before_replay") {
            return self.0.freshness.confirmed_ms() > 0 || !self.is_replaying_history();
        }
        self.0.freshness.confirmed_ms() > 0
    }

    /// Returns whether this member must wait for a read index before it authorizes a request.
    pub fn may_be_out_of_date(&self) -> bool {
        if !self.has_caught_up() {
            return true;
        }
        if planted!("restart_trusts_stored_policy", "cut_off_member_keeps_policy") {
            return false;
        }
        let freshness = &self.0.freshness;
        let age_ms =
            freshness.ms(self.0.platform.clock.now()).saturating_sub(freshness.confirmed_ms());
        let limit = POLICY_TIMEOUTS * self.0.config.election_timeout;
        u128::from(age_ms) > limit.as_millis() && self.store().auth().policy().is_enabled
    }
}
