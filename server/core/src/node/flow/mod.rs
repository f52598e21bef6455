//! Flow control: limits the proposals and entries in flight, and applies backpressure.

mod admission;
mod backlog;
mod deferred;
pub(crate) mod inbox_budget;
pub mod range_pacing;
mod submit;

use self::admission::Intake;
use self::backlog::Backlog;
use self::deferred::DeferredProposals;
use crate::consensus::types::Index;
use crate::peer::ByteBudget;

/// The event loop's state for flow control.
pub(crate) struct Flow {
    pub(super) admission: Intake,
    pub(super) backlog: Backlog,
    /// Forwarded proposals that wait for a leadership transfer or an earlier membership change to finish.
    pub(super) deferred: DeferredProposals,
    /// Whether the leader's log, or the connection to the leader, is too full to accept a proposal. Cleared at the next
    /// tick or when entries are applied.
    is_blocked: bool,
}

impl Flow {
    pub(super) fn new(allowance: ByteBudget, unapplied_bytes: usize) -> Flow {
        Flow {
            admission: Intake::new(allowance),
            backlog: Backlog::new(unapplied_bytes),
            deferred: DeferredProposals::default(),
            is_blocked: false,
        }
    }

    pub(super) fn tick(&mut self) {
        self.admission.tick();
        self.is_blocked = false;
    }

    pub(super) fn applied(&mut self, index: Index) {
        self.admission.applied(index);
        self.backlog.applied(index);
        self.is_blocked = false;
    }
}
