//! Finds the peers from which a damaged member can fetch the state.

use std::net::SocketAddr;

use mettle_core::consensus::types::NodeId;
use mettle_core::identity::{BootId, Identity};
use mettle_core::internal::CallersInternals as _;
use mettle_core::node::membership::initial_members::others;
use mettle_core::peer::{self, Caller, History, reach};

use super::Repair;
use crate::{planted, probe};

/// For how many election timeouts a member that knows no peer waits for one. A dial that hangs is retried after two.
const CALLER_WAIT: u32 = 3;

/// Decides which peers may supply the state if some are known only because they connected.
pub(super) struct Discovery {
    /// The peers that were known beforehand.
    pub(super) named: Vec<NodeId>,
    /// This member's id, and the last boot in its WAL.
    pub(super) last_boot: (NodeId, BootId),
}

impl Discovery {
    /// Returns whether a state that records these `boots` may come from `source`.
    ///
    /// A forced or restored member's former peers connect too. If `own` has no marker to reveal that fork, only the
    /// boots do: former peers have not seen this member's last one.
    pub(super) fn trusts(
        &self,
        source: NodeId,
        own: &History,
        boots: impl IntoIterator<Item = (NodeId, BootId)>,
    ) -> bool {
        self.named.contains(&source)
            || !own.lineage.tenures.is_empty()
            || boots.into_iter().any(|it| it == self.last_boot)
    }
}

impl Repair<'_> {
    /// If no peer is known, waits until one connects or every running peer should have.
    pub(super) async fn wait_for_caller(&mut self, own: &History) {
        let (clock, timeout) = (&self.platform.clock, self.config.election_timeout);
        let deadline = clock.now() + CALLER_WAIT * timeout;
        while self.others.is_empty() && clock.now() < deadline {
            clock.sleep(peer::dial_period(timeout)).await;
            self.add_callers(own);
        }
    }

    /// Adds the members of this cluster that have connected, unless their history is forked from `own`.
    pub(super) fn add_callers(&mut self, own: &History) {
        let is_peer = |Caller { identity, history, .. }: &Caller| {
            identity.cluster_id == self.identity.cluster_id
                && identity.member_id != self.identity.member_id
                && history.as_ref().is_none_or(|it| {
                    !own.is_forked_from(it) && !own.lineage.was_forced_from(&it.lineage)
                })
        };
        for Caller { identity, url, .. } in self.port.callers().take_if(is_peer) {
            if let Some(addr) = reach(&*self.platform.net, &[url]) {
                self.others.insert(identity.member_id, addr);
            }
        }
    }

    /// Returns the peer for request number `attempt`, in round-robin order. After the first round, each round also
    /// refreshes the member list from one peer: a known member may have been replaced by one that is now the leader.
    pub(super) async fn other(&mut self, attempt: u32) -> (NodeId, SocketAddr) {
        let others = self.others.len() as u32;
        let (round, turn) = (attempt / others, attempt % others);
        let should_refresh = round > 0 && round % others == turn;
        let should_refresh =
            if planted!("wiped_member_asks_known_only") { false } else { should_refresh };
        if should_refresh {
            self.learn_from(self.at(turn).1).await;
        }
        self.at(turn % self.others.len() as u32)
    }

    fn at(&self, turn: u32) -> (NodeId, SocketAddr) {
        let other = self.others.iter().nth(turn as usize);
        other.map(|(&to, &addr)| (to, addr)).expect("the turn is less than the number of peers")
    }

    async fn learn_from(&mut self, addr: SocketAddr) {
        let Identity { cluster_id, member_id } = self.identity;
        let Ok(roster) = peer::ask_members(self.platform, addr).await else { return };
        let is_of_it = roster.members.iter().any(|member| member.id == member_id);
        let found = others(&*self.platform.net, &roster.members, member_id);
        if roster.cluster_id == cluster_id && is_of_it && !found.is_empty() && found != self.others
        {
            probe!("recovering member updates its peer list");
            self.others = found;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::history;

    #[test]
    fn without_markers_a_discovered_peer_must_have_seen_the_last_boot() {
        let boot = |incarnation, boot| (1, BootId { incarnation, boot });
        let discovery = Discovery { named: vec![2], last_boot: boot(7, 4) };
        let (unknown, known) = (History::default(), history(&[(1, 2, 11)], 40));

        assert!(discovery.trusts(3, &unknown, [boot(7, 4)]));
        assert!(!discovery.trusts(3, &unknown, [boot(7, 3)]), "a peer from before a force");
        assert!(!discovery.trusts(3, &unknown, [boot(6, 4)]), "a peer from before a restore");
        assert!(discovery.trusts(2, &unknown, [boot(7, 3)]));
        assert!(discovery.trusts(3, &known, [boot(7, 3)]));
    }
}
