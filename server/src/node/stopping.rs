//! A member that is asked to stop hands leadership over first, so that nobody waits for an election.

use crate::consensus::Core;
use crate::consensus::types::Role;
use crate::probe;

/// Whether the member is stopping, and for how long it still waits for another leader.
#[derive(Debug, Default)]
pub(super) enum Stopping {
    /// Nobody asked for that.
    #[default]
    No,
    /// Waits so many ticks at most until another member leads.
    HandsOver { ticks_left: u32 },
    /// The member was removed, and answers for so many ticks whoever asked for that.
    Lingers { ticks_left: u32 },
    /// The state is being made durable, the last thing to do.
    Ends,
}

impl Stopping {
    /// The member is asked to stop. `patience_ticks` bounds the wait for another leader.
    pub(super) fn begin(&mut self, core: &mut Core, patience_ticks: u32) {
        if !matches!(self, Stopping::No) {
            return;
        }
        let hands_over = core.heir().is_some_and(|to| core.transfer(to).is_ok());
        let ticks_left = if hands_over { patience_ticks } else { 0 };
        *self = Stopping::HandsOver { ticks_left };
    }

    /// The member was removed.
    ///
    /// # Source
    /// etcd `server.go`, `stopWithDelay`: a second, which is the usual election timeout.
    pub(super) fn linger(&mut self, ticks: u32) {
        if matches!(self, Stopping::No) {
            *self = Stopping::Lingers { ticks_left: ticks };
        }
    }

    /// A tick passed.
    pub(super) fn tick(&mut self) {
        if let Stopping::HandsOver { ticks_left } | Stopping::Lingers { ticks_left } = self {
            *ticks_left = ticks_left.saturating_sub(1);
        }
    }

    /// Whether the member may end now; says so once.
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
