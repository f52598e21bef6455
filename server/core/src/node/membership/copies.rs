//! Counts the current copies of the keys in a cluster with an arbiter, and reports when fewer than two are left.
//!
//! Without an arbiter, every member of a quorum is a copy. With one, a cluster can have a leader and one copy, or none.
//! Only the leader knows who is up to date, so it advertises its count on its peer streams.

use std::time::Instant;

use crate::consensus::types::{Index, MemberKind, NodeId};
use crate::node::Handle;
use crate::node::context::Context;
use crate::node::handle::Shared;
use crate::node::wait_reasons::REMIND_AFTER;
use crate::planted;
use crate::probe::{Fact, fact};

/// A state with too few copies of the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    #[error(
        "the keys have only one current copy: no second data voter is reachable and up to date"
    )]
    OneCopy,
    #[error(
        "the cluster is stuck behind its arbiter: no reachable data voter has every committed write"
    )]
    NoCopy,
}

impl Shortage {
    fn of(copies: u32) -> Option<Shortage> {
        match copies {
            0 => Some(Shortage::NoCopy),
            1 => Some(Shortage::OneCopy),
            _ => None,
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Shortage::OneCopy => {
                "Writes stop once the arbiter keeps --bound-arbiter-log-bytes of log for a member that lags. \
                 Start or add another data member, and let it catch up"
            }
            Shortage::NoCopy => {
                "An arbiter cannot send a snapshot, so start the data member that has those writes. Only if its disk \
                 is permanently lost, stop all members and start another data member once with --force-new-cluster, \
                 or restore a snapshot; either loses those writes"
            }
        }
    }
}

/// The event loop's state for counting copies and logging a shortage.
#[derive(Default)]
pub(crate) struct CopyMonitor {
    /// The commit index at the start of the previous round, which a current copy must have reached.
    required: Index,
    /// The commit index at the start of this round.
    next_required: Index,
    logged: Option<(Instant, Shortage)>,
}

impl CopyMonitor {
    /// Runs every tick. `leads_for` is the number of ticks since this member became the leader, or 0.
    pub(crate) fn tick(&mut self, node: &Context, leads_for: u32) {
        if planted!("copy_shortage_unreported") {
            return;
        }
        let (shared, round) = (&node.shared, node.liveness_timeout_ticks());
        if leads_for.is_multiple_of(round) {
            self.required = std::mem::replace(&mut self.next_required, node.core.status().commit);
        }
        // A new leader first gives its followers a round to respond.
        let count = (leads_for >= round && !shared.arbiters().is_empty()).then(|| {
            let current = node.core.copies_of(self.required.max(1));
            current.filter(|id| shared.is_reachable(*id)).count() as u32
        });
        shared.register.own().set_copies(count);
        if let Some(copies) = shared.copies() {
            self.log(node, copies);
        }
    }

    fn log(&mut self, node: &Context, copies: u32) {
        let Some(shortage) = Shortage::of(copies) else {
            if self.logged.take().is_some() {
                tracing::info!(copies, "the keys have several current copies again");
            }
            return;
        };
        let now = node.shared.platform.clock.now();
        if self.logged.is_none_or(|(at, logged)| logged != shortage || now - at >= REMIND_AFTER) {
            self.logged = Some((now, shortage));
            let mut silent = node.core.membership().voters.clone();
            silent.retain(|id| !node.shared.is_reachable(*id));
            tracing::warn!("{shortage}; unreachable voters: {silent:x?}. {}", shortage.remedy());
            if shortage == Shortage::NoCopy {
                fact(Fact::Other { what: "waits", number: 0 });
            }
        }
    }
}

impl Shared {
    /// Returns the kind that member `id` announced last or, if it has not connected, the kind that the log shows.
    pub fn kind_of(&self, id: NodeId) -> MemberKind {
        if id == self.identity.member_id {
            return self.config.kind();
        }
        self.traffic.kind_of(id).unwrap_or_else(|| {
            // Only an arbiter publishes a name without client URLs.
            match self.store().cluster().published.get(&id) {
                Some(it) if !it.name.is_empty() && it.client_urls.is_empty() => MemberKind::Arbiter,
                _ => MemberKind::Data,
            }
        })
    }

    /// Returns the voters that are not copies.
    fn arbiters(&self) -> Vec<NodeId> {
        let members = self.known_members().unwrap_or_default();
        let voters = members.iter().filter(|it| !it.is_learner).map(|it| it.id);
        voters.filter(|id| !self.kind_of(*id).rules().is_copy).collect()
    }

    fn is_reachable(&self, id: NodeId) -> bool {
        // A live peer sends a frame at least once per election timeout.
        id == self.identity.member_id
            || self.traffic.silence(id, self.platform.clock.now())
                < 2 * self.config.election_timeout
    }

    /// Returns the leader's count of current copies. `None` without an arbiter, or without a leader that has counted.
    pub fn copies(&self) -> Option<u32> {
        let leader = self.status.read().expect("lock poisoned").leader;
        if leader == self.identity.member_id {
            return self.register.own().copies();
        }
        self.traffic.copies_counted_by(leader)
    }

    /// Returns whether the member is unhealthy because no data member can lead. An arbiter's own reads prove nothing
    /// about the keys, so it does not wait for the count.
    pub fn lacks_data_leader(&self) -> bool {
        let leader = self.status.read().expect("lock poisoned").leader;
        self.copies() == Some(0)
            || !self.config.kind().rules().serves_keys && !self.kind_of(leader).rules().is_copy
    }
}

impl Handle {
    /// Returns the shortage of copies that the leader reports, if any.
    pub fn shortage(&self) -> Option<Shortage> {
        Shortage::of(self.shared().copies()?)
    }

    /// Returns the number of arbiters from which this member receives nothing.
    pub fn unreachable_arbiters(&self) -> usize {
        let shared = self.shared();
        shared.arbiters().into_iter().filter(|id| !shared.is_reachable(*id)).count()
    }
}
