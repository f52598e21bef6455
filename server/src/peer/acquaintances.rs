//! Whom a member has ever met, how much of that is on its disk, and whether the peers have met the member.
//!
//! The log tells of a peer only once the peer's life is published and applied. A peer may vote before that, and then lose
//! its disk. So each member keeps the first life in which it met each peer. This room has no disk: `node/met_file` writes.
//!
//! A *newcomer* is a member that too few peers have on their disks. A newcomer reads no message of consensus, and so it
//! promises nothing.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;

use crate::consensus::types::NodeId;
use crate::identity::Life;

/// The first life in which each peer was met.
pub type FirstLives = BTreeMap<NodeId, Life>;

/// See the head of the file.
#[derive(Debug, Default)]
pub struct Acquaintances {
    met: watch::Sender<FirstLives>,
    durable: watch::Sender<FirstLives>,
    is_newcomer: watch::Sender<bool>,
}

impl Acquaintances {
    /// Begins with what the disk holds.
    pub fn new(durable: FirstLives) -> Acquaintances {
        let met = watch::Sender::new(durable.clone());
        Acquaintances { met, durable: watch::Sender::new(durable), ..Acquaintances::default() }
    }

    /// Whether this member is a newcomer.
    pub fn is_newcomer(&self) -> bool {
        *self.is_newcomer.borrow()
    }

    /// Notes whether this member is a newcomer.
    pub fn set_newcomer(&self, is_newcomer: bool) {
        self.is_newcomer.send_replace(is_newcomer);
    }

    /// Waits until this member is no newcomer.
    pub(super) async fn until_introduced(&self) {
        let mut is_newcomer = self.is_newcomer.subscribe();
        is_newcomer.wait_for(|is_newcomer| !is_newcomer).await.expect("the sender is here");
    }

    pub(super) fn meet(&self, member: NodeId, life: Life) {
        self.met.send_if_modified(|met| {
            let is_new = !met.contains_key(&member);
            met.entry(member).or_insert(life);
            is_new
        });
    }

    /// Forgets removed members at the next write. The log refuses them for ever.
    pub(super) fn forget(&self, removed: &BTreeSet<NodeId>) {
        self.met.send_modify(|met| met.retain(|member, _| !removed.contains(member)));
    }

    pub(super) fn life_of(&self, member: NodeId) -> Option<Life> {
        self.met.borrow().get(&member).copied()
    }

    /// Waits until a peer is met that the disk does not have. Returns all that the disk is to hold.
    pub async fn unwritten(&self) -> FirstLives {
        let is_news =
            |met: &FirstLives| met.keys().any(|id| !self.durable.borrow().contains_key(id));
        self.met.subscribe().wait_for(is_news).await.expect("the sender is here").clone()
    }

    /// Notes what the disk holds now.
    pub fn written(&self, lives: FirstLives) {
        self.durable.send_replace(lives);
    }

    /// Waits until the disk has a peer.
    pub(super) async fn until_durable(&self, member: NodeId) {
        let mut durable = self.durable.subscribe();
        durable.wait_for(|lives| lives.contains_key(&member)).await.expect("the sender is here");
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const FIRST: Life = Life { incarnation: 7, boot: 1 };

    #[test]
    fn a_peer_is_written_once_and_is_durable_only_then() {
        let known = Acquaintances::default();
        assert_eq!(known.unwritten().now_or_never(), None);
        known.meet(2, FIRST);
        let lives = known.unwritten().now_or_never().expect("the disk lacks member 2");
        known.meet(3, FIRST);
        assert_eq!(known.until_durable(2).now_or_never(), None);
        known.written(lives);
        assert_eq!([2, 3].map(|id| known.until_durable(id).now_or_never()), [Some(()), None]);
        known.written(known.unwritten().now_or_never().expect("member 3 came during the write"));
        known.meet(2, Life { boot: 2, ..FIRST });
        assert_eq!((known.unwritten().now_or_never(), known.life_of(2)), (None, Some(FIRST)));
    }

    #[test]
    fn a_removed_member_leaves_with_the_next_write() {
        let known = Acquaintances::new(FirstLives::from([(2, FIRST)]));
        known.forget(&BTreeSet::from([2]));
        assert_eq!(known.unwritten().now_or_never(), None);
        known.meet(3, FIRST);
        assert_eq!(known.unwritten().now_or_never(), Some(FirstLives::from([(3, FIRST)])));
    }
}
