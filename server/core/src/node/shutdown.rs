//! Graceful shutdown: a leader transfers leadership before it stops, so that clients do not wait for an election.

use std::time::Duration;

use crate::consensus::Core;
use crate::consensus::types::Role;
use crate::{planted, probe};

/// Longest wait before the flush. With the 2 s drain, it leaves 3 s of the shutdown timeout for the disk.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// The phase of a graceful shutdown.
#[derive(Debug, Default)]
pub(crate) enum Stopping {
    /// No shutdown was requested.
    #[default]
    No,
    /// Waiting at most `ticks_left` ticks for another member to become the leader.
    HandsOver { ticks_left: u32 },
    /// The member was removed, and keeps running for `ticks_left` ticks to respond to the client that removed it.
    Lingers { ticks_left: u32 },
    /// Flushing the store, which is the last step.
    Ends,
}

impl Stopping {
    /// Starts the shutdown. `timeout_ticks` limits the wait for a new leader.
    pub(super) fn begin(&mut self, core: &mut Core, timeout_ticks: u32) {
        if !matches!(self, Stopping::No) {
            return;
        }
        let hands_over = core.heir().is_some_and(|to| core.transfer(to).is_ok());
        let ticks_left = if hands_over { timeout_ticks } else { 0 };
        *self = Stopping::HandsOver { ticks_left };
    }

    /// Starts a shutdown that is delayed by `ticks`, because the member was removed.
    ///
    /// # Source
    /// etcd `server.go`, `stopWithDelay`: one second, which is the default election timeout.
    pub(super) fn linger(&mut self, ticks: u32) {
        if matches!(self, Stopping::No) {
            *self = Stopping::Lingers { ticks_left: ticks };
        }
    }

    /// Shortens the wait to fit the shutdown timeout, which does not grow with the election timeout.
    pub(super) fn limit_wait(&mut self, tick: Duration) {
        if planted!("handover_outlasts_shutdown") {
            return;
        }
        if let Stopping::HandsOver { ticks_left } | Stopping::Lingers { ticks_left } = self {
            let ticks_max = WAIT_MAX.as_nanos() / tick.as_nanos().max(1);
            *ticks_left = u32::try_from(ticks_max).unwrap_or(u32::MAX).min(*ticks_left);
        }
    }

    /// Counts down one tick.
    pub(super) fn tick(&mut self) {
        if let Stopping::HandsOver { ticks_left } | Stopping::Lingers { ticks_left } = self {
            *ticks_left = ticks_left.saturating_sub(1);
        }
    }

    /// Returns `true`, exactly once, when the member may flush and exit.
    pub(super) fn is_due(&mut self, core: &Core) -> bool {
        if let Stopping::Lingers { ticks_left: 0 } = self {
            *self = Stopping::Ends;
            return true;
        }
        let Stopping::HandsOver { ticks_left } = *self else { return false };
        let status = core.status();
        let is_led = status.role == Role::Follower && status.leader != 0;
        if !is_led && ticks_left > 0 {
            return false;
        }
        if is_led && ticks_left > 0 {
            probe!("leadership handed over before a stop");
        }
        *self = Stopping::Ends;
        true
    }
}
