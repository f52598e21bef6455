//! Tracks the peers that this member has ever seen, and which of them are recorded on its disk.
//!
//! The log records a peer's incarnation only once the peer's publish entry is applied. A peer may vote before that and
//! then lose its disk, so each member also stores the first incarnation it saw of each peer. This module does no I/O;
//! `node/membership/known_peers_file` writes the file.
//!
//! A *newcomer* is a member that too few peers have recorded on disk. It processes no Raft messages, so it cannot vote
//! or acknowledge entries.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;

use crate::consensus::types::NodeId;
use crate::identity::BootId;

/// The incarnation and boot count with which each peer was first seen.
pub type FirstIncarnations = BTreeMap<NodeId, BootId>;

/// The peers that this member has ever seen, in memory and on disk.
#[derive(Debug, Default)]
pub struct KnownPeers {
    met: watch::Sender<FirstIncarnations>,
    durable: watch::Sender<FirstIncarnations>,
    is_newcomer: watch::Sender<bool>,
}

impl KnownPeers {
    /// Creates the set from the peers already recorded on disk.
    pub fn new(durable: FirstIncarnations) -> KnownPeers {
        let met = watch::Sender::new(durable.clone());
        KnownPeers { met, durable: watch::Sender::new(durable), ..KnownPeers::default() }
    }

    /// Returns whether this member is still waiting for enough peers to record it on disk.
    pub fn is_newcomer(&self) -> bool {
        *self.is_newcomer.borrow()
    }

    /// Sets whether this member is still waiting for enough peers to record it on disk.
    pub fn set_newcomer(&self, is_newcomer: bool) {
        self.is_newcomer.send_replace(is_newcomer);
    }

    /// Waits until enough peers have recorded this member on disk.
    pub(super) async fn until_introduced(&self) {
        let mut is_newcomer = self.is_newcomer.subscribe();
        is_newcomer
            .wait_for(|is_newcomer| !is_newcomer)
            .await
            .expect("`self` keeps the channel open");
    }

    pub(super) fn meet(&self, member: NodeId, life: BootId) {
        self.met.send_if_modified(|met| {
            let is_new = !met.contains_key(&member);
            met.entry(member).or_insert(life);
            is_new
        });
    }

    /// Drops removed members, on disk at the next write. The membership in the log rejects them permanently.
    pub(super) fn forget(&self, removed: &BTreeSet<NodeId>) {
        self.met.send_modify(|met| met.retain(|member, _| !removed.contains(member)));
    }

    pub(super) fn life_of(&self, member: NodeId) -> Option<BootId> {
        self.met.borrow().get(&member).copied()
    }

    /// Waits until some known peer is not yet on disk, then returns the full set to write.
    pub async fn unwritten(&self) -> FirstIncarnations {
        let is_news =
            |met: &FirstIncarnations| met.keys().any(|id| !self.durable.borrow().contains_key(id));
        self.met.subscribe().wait_for(is_news).await.expect("`self` keeps the channel open").clone()
    }

    /// Records that `lives` is now durable.
    pub fn written(&self, lives: FirstIncarnations) {
        self.durable.send_replace(lives);
    }

    /// Waits until `member` is recorded on disk.
    pub(super) async fn until_durable(&self, member: NodeId) {
        let mut durable = self.durable.subscribe();
        durable
            .wait_for(|lives| lives.contains_key(&member))
            .await
            .expect("`self` keeps the channel open");
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const FIRST: BootId = BootId { incarnation: 7, boot: 1 };

    #[test]
    fn a_peer_is_written_once_and_is_durable_only_then() {
        let known = KnownPeers::default();
        assert_eq!(known.unwritten().now_or_never(), None);
        known.meet(2, FIRST);
        let lives = known.unwritten().now_or_never().expect("member 2 is not on disk yet");
        known.meet(3, FIRST);
        assert_eq!(known.until_durable(2).now_or_never(), None);
        known.written(lives);
        assert_eq!([2, 3].map(|id| known.until_durable(id).now_or_never()), [Some(()), None]);
        known
            .written(known.unwritten().now_or_never().expect("member 3 was seen during the write"));
        known.meet(2, BootId { boot: 2, ..FIRST });
        assert_eq!((known.unwritten().now_or_never(), known.life_of(2)), (None, Some(FIRST)));
    }

    #[test]
    fn a_removed_member_leaves_with_the_next_write() {
        let known = KnownPeers::new(FirstIncarnations::from([(2, FIRST)]));
        known.forget(&BTreeSet::from([2]));
        assert_eq!(known.unwritten().now_or_never(), None);
        known.meet(3, FIRST);
        assert_eq!(known.unwritten().now_or_never(), Some(FirstIncarnations::from([(3, FIRST)])));
    }
}
