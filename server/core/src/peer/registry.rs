//! Tracks each peer's incarnation, boot count, votes and acknowledgements, to detect a replaced or rolled-back disk.
//!
//! A peer that returns with a different disk, or an older copy of its disk, has forgotten votes and entries that other
//! members rely on. All messages from such a peer are rejected.
//!
//! # What is tracked
//! - In the log, permanently: each member publishes its incarnation and boot count when it starts. A member that has
//!   lost its log rejoins through a log entry. Only then does it start an incarnation that is marked as a rejoin
//!   ([`BootId::disks_lost`]), which voids the promises of the old one.
//! - On this member's disk: which peers it has ever seen ([`KnownPeers`]). This never causes a rejection, but it
//!   tells a peer with an empty disk that it is not a new member.
//! - In memory: each peer's latest incarnation, boot count and log position at boot, and the *promises* it has since
//!   made to this member: a vote in a term, or an acknowledged index in a term. A promise is sent only once it is
//!   durable, so the peer's next boot must start at or beyond it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use super::advertised::AdvertisedState;
use super::callers::Greeting;
use super::handshake::{BootState, PeerRecord, PeerState, RejectReason};
use super::known_peers::KnownPeers;
use crate::command::ProposalId;
use crate::consensus::types::{Message, MessageBody, NodeId};
use crate::identity::BootId;
use crate::probe;

/// Each peer's known incarnation, boot count, votes and acknowledgements, used to accept or reject its streams.
#[derive(Debug, Default)]
pub struct PeerRegistry {
    known: Mutex<Known>,
    acquaintances: KnownPeers,
    own: Arc<AdvertisedState>,
}

#[derive(Debug, Default)]
struct Known {
    /// Whether this member's log is empty.
    is_empty: bool,
    published: BTreeMap<NodeId, BootId>,
    /// Each member's latest applied proposal.
    proposed: BTreeMap<NodeId, ProposalId>,
    met: BTreeMap<NodeId, PeerState>,
    removed: BTreeSet<NodeId>,
}

impl Known {
    fn record(&self, member: NodeId) -> PeerRecord {
        PeerRecord {
            is_removed: self.removed.contains(&member),
            published: self.published.get(&member).copied(),
            proposed: self.proposed.get(&member).copied(),
            met: self.met.get(&member).copied(),
        }
    }
}

impl PeerRegistry {
    /// Creates a registry that knows only the peers recorded on disk by earlier boots.
    pub fn new(acquaintances: KnownPeers) -> PeerRegistry {
        PeerRegistry { acquaintances, ..PeerRegistry::default() }
    }

    /// Sets this member's advertised state, against which peers' log histories are compared.
    #[must_use]
    pub fn showing(self, own: AdvertisedState) -> PeerRegistry {
        PeerRegistry { own: Arc::new(own), ..self }
    }

    /// Returns the state that this member advertises to its peers.
    pub fn own(&self) -> &Arc<AdvertisedState> {
        &self.own
    }

    /// Records each member's latest applied proposal.
    pub fn note_proposals(&self, latest: Vec<ProposalId>) {
        self.known().proposed = latest.into_iter().map(|id| (id.member, id)).collect();
    }

    /// Returns the peers that this member has ever seen.
    pub fn acquaintances(&self) -> &KnownPeers {
        &self.acquaintances
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("lock poisoned")
    }

    /// Records the incarnations and boot counts that members have published in the log.
    pub fn publish(&self, lives: impl IntoIterator<Item = (NodeId, BootId)>) {
        let mut known = self.known();
        known.published.extend(lives);
        let Known { published, met, .. } = &mut *known;
        met.retain(|member, met| published.get(member).is_none_or(|life| met.outlasts(*life)));
    }

    /// Records the removed members. Their messages are rejected, even on streams that are already open.
    pub fn remove(&self, removed: &BTreeSet<NodeId>) {
        let mut known = self.known();
        if known.removed != *removed {
            known.removed.clone_from(removed);
            known.met.retain(|member, _| !removed.contains(member));
            self.acquaintances.forget(removed);
        }
    }

    /// Records whether this member's log is empty, in which case no vote or acknowledgement of it matters.
    pub fn set_empty(&self, is_empty: bool) {
        self.known().is_empty = is_empty;
    }

    /// Returns whether this member's log is empty.
    pub fn is_empty(&self) -> bool {
        self.known().is_empty
    }

    /// Returns the latest incarnation and boot count known for `member`; incarnation 0 if it is unknown.
    pub(crate) fn life_of(&self, member: NodeId) -> BootId {
        let latest = self.known().record(member).life();
        latest.or_else(|| self.acquaintances.life_of(member)).unwrap_or_default()
    }

    /// Rejects `member` if it was removed from the cluster.
    pub fn admits(&self, member: NodeId) -> Result<(), RejectReason> {
        if self.known().removed.contains(&member) {
            probe!("removed member refused");
            return Err(RejectReason::Removed(member));
        }
        Ok(())
    }

    /// Checks a connecting peer's boot state against what is known about it, and records the state if it is accepted.
    pub fn meet(&self, member: NodeId, beginning: BootState) -> Result<(), RejectReason> {
        self.greet(member, beginning, None)
    }

    /// Like [`PeerRegistry::meet`], but also checks the peer's process id and log history.
    pub(super) fn greet(
        &self,
        member: NodeId,
        beginning: BootState,
        greeting: Option<&Greeting>,
    ) -> Result<(), RejectReason> {
        let (mut known, accepted) = self.check(member, beginning, greeting)?;
        if accepted.published.is_none() {
            known.published.remove(&member);
        }
        known.met.extend(accepted.met.map(|met| (member, met)));
        self.acquaintances.meet(member, beginning.life);
        Ok(())
    }

    /// Returns the reason for which [`PeerRegistry::greet`] would reject a peer, and records nothing.
    pub(super) fn objection(
        &self,
        member: NodeId,
        beginning: BootState,
        greeting: Option<&Greeting>,
    ) -> Option<RejectReason> {
        self.check(member, beginning, greeting).err()
    }

    fn check(
        &self,
        member: NodeId,
        beginning: BootState,
        greeting: Option<&Greeting>,
    ) -> Result<(MutexGuard<'_, Known>, PeerRecord), RejectReason> {
        let own = self.own.report().history.clone();
        let greeting = greeting.map(|greeting| (greeting.process, &greeting.history));
        let known = self.known();
        let accepted = known.record(member).greet(&own, member, beginning, greeting)?;
        Ok((known, accepted))
    }

    /// Records any vote or acknowledgement in `message`. Returns `false` if `life` is not the sender's current
    /// incarnation and boot count, in which case the message must be discarded.
    pub fn heard(&self, message: &Message, life: BootId) -> bool {
        let mut known = self.known();
        let met = known.met.get_mut(&message.from).filter(|met| met.life() == life);
        let Some(met) = met else { return false };
        let index = match message.body {
            MessageBody::VoteResponse { granted: true } => 0,
            MessageBody::AppendAccepted { index } => index,
            _ => return true,
        };
        met.promise(message.term, index);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::types::{Index, Term};
    use crate::peer::history::tests::history;

    const PEER: NodeId = 2;

    fn life(boot: u64) -> BootId {
        BootId { incarnation: 7, boot }
    }

    fn beginning(boot: u64, term: Term, last_index: Index) -> BootState {
        BootState { life: life(boot), term, last_index }
    }

    fn says(term: Term, body: MessageBody) -> Message {
        Message { from: PEER, to: 1, term, body }
    }

    fn acknowledges(term: Term, index: Index) -> Message {
        says(term, MessageBody::AppendAccepted { index })
    }

    #[test]
    fn another_disk_is_refused() {
        let register = PeerRegistry::default();
        assert_eq!(register.life_of(PEER), BootId::default());
        register.meet(PEER, beginning(1, 0, 0)).expect("an unknown peer is accepted");
        let other = BootState { life: BootId { incarnation: 8, boot: 1 }, ..beginning(1, 0, 0) };
        let refused = register.meet(PEER, other);
        assert_eq!(refused, Err(RejectReason::Incarnation { member: PEER, known: 7, found: 8 }));
        assert_eq!(register.life_of(PEER).incarnation, 7);
        // Members that never saw the peer learn its incarnation from the log.
        let later = PeerRegistry::default();
        later.publish([(PEER, BootId { incarnation: 7, boot: 1 })]);
        assert_eq!(later.meet(PEER, other), refused);
    }

    #[test]
    fn a_peer_recorded_on_disk_causes_no_rejection() {
        let register = PeerRegistry::new(KnownPeers::new([(PEER, life(1))].into()));
        assert_eq!(register.life_of(PEER), life(1));
        let other = BootId { incarnation: 8, boot: 1 };
        let comes = BootState { life: other, ..BootState::default() };
        register.meet(PEER, comes).expect("the log may have published the new incarnation");
        assert_eq!(register.life_of(PEER), other);
    }

    #[test]
    fn a_rejoin_voids_earlier_promises() {
        let register = PeerRegistry::default();
        register.publish([(PEER, life(3))]);
        register.meet(PEER, beginning(3, 5, 50)).expect("the published incarnation is accepted");
        assert!(register.heard(&acknowledges(5, 60), life(3)));
        let new = life(3).anew(8);
        let anew = BootState { life: BootId { boot: new.boot + 1, ..new }, ..beginning(0, 5, 40) };
        register.meet(PEER, anew).expect("a rejoin is accepted before it is applied here");
        assert!(
            !register.heard(&acknowledges(5, 60), life(3)),
            "a stream of the old incarnation is rejected"
        );
        let old = register.meet(PEER, beginning(9, 5, 60));
        assert_eq!(old, Err(RejectReason::Incarnation { member: PEER, known: 8, found: 7 }));
        register.publish([(PEER, new)]);
        assert_eq!(register.life_of(PEER), anew.life);
        assert_eq!(register.meet(PEER, beginning(9, 5, 60)), old);
    }

    #[test]
    fn an_older_copy_is_rejected_by_its_boot_count() {
        let register = PeerRegistry::default();
        register.publish([(PEER, BootId { incarnation: 7, boot: 4 })]);
        let refused = register.meet(PEER, beginning(3, 9, 99));
        assert_eq!(refused, Err(RejectReason::Boot { member: PEER, known: 4, found: 3 }));
        register.meet(PEER, beginning(5, 9, 99)).expect("a higher boot count is accepted");
        register.meet(PEER, beginning(5, 9, 99)).expect("the same process may reconnect");
        let twin = register.meet(PEER, beginning(5, 9, 98));
        assert_eq!(twin, Err(RejectReason::Boot { member: PEER, known: 5, found: 5 }));
    }

    #[test]
    fn an_older_copy_is_refused_by_what_it_promised() {
        let register = PeerRegistry::default();
        register.meet(PEER, beginning(1, 0, 0)).expect("an unknown peer is accepted");
        assert!(register.heard(&acknowledges(3, 10), life(1)));
        assert!(register.heard(&acknowledges(3, 8), life(1)));
        for short in [beginning(2, 3, 9), beginning(2, 2, 50)] {
            let refused = register.meet(PEER, short);
            assert!(matches!(refused, Err(RejectReason::Promise { term: 3, index: 10, .. })));
        }
        register.meet(PEER, beginning(2, 3, 10)).expect("the peer kept all acknowledged entries");
        register.meet(PEER, beginning(3, 4, 5)).expect("a later leader may truncate the log");
        assert!(register.heard(&says(6, MessageBody::VoteResponse { granted: true }), life(3)));
        assert!(
            register.meet(PEER, beginning(4, 5, 50)).is_err(),
            "the peer lost its vote in term 6"
        );
        register.meet(PEER, beginning(4, 6, 5)).expect("the peer kept the term of its vote");
    }

    #[test]
    fn a_cold_copy_is_refused_though_it_repeats_start_term_and_index() {
        let greeting = |process| Greeting { process, history: crate::peer::History::default() };
        let (first, copy) = (greeting(1 << 50), greeting(1 << 60));
        let twin = Err(RejectReason::Boot { member: PEER, known: 2, found: 2 });
        let running = PeerRegistry::default();
        running
            .greet(PEER, beginning(2, 3, 10), Some(&first))
            .expect("an unknown peer is accepted");
        running.meet(PEER, beginning(2, 3, 10)).expect("a snapshot stream has no greeting");
        assert_eq!(running.greet(PEER, beginning(2, 3, 10), Some(&copy)), twin);
        let restarted = PeerRegistry::default();
        restarted.note_proposals(vec![ProposalId {
            member: PEER,
            boot: 2,
            sequence: first.process + 5,
        }]);
        assert_eq!(restarted.greet(PEER, beginning(2, 3, 10), Some(&copy)), twin);
        restarted
            .greet(PEER, beginning(2, 3, 10), Some(&first))
            .expect("the process that made the proposal is accepted");
    }

    #[test]
    fn a_refused_vote_promises_nothing() {
        let register = PeerRegistry::default();
        register.meet(PEER, beginning(1, 0, 0)).expect("an unknown peer is accepted");
        assert!(register.heard(&says(6, MessageBody::VoteResponse { granted: false }), life(1)));
        register.meet(PEER, beginning(2, 5, 0)).expect("a rejected vote need not be durable");
    }

    #[test]
    fn only_a_commit_in_a_later_term_of_the_same_history_overrules_a_rejection() {
        let (root, later) = ((1, 2, 11), (2, 11, 22));
        let stale = Err(RejectReason::Boot { member: PEER, known: 4, found: 3 });
        for (boot, theirs, expected) in [
            (5, history(&[root], 10), Ok(())),
            (3, history(&[root], 20), stale),
            (3, history(&[root, later], 10), stale),
            (3, history(&[root, later], 11), Ok(())),
            (3, history(&[(1, 2, 99), later], 11), Err(RejectReason::Forked(PEER))),
        ] {
            let register = PeerRegistry::default();
            register.own.report().history = history(&[root], 10);
            register.publish([(PEER, life(4))]);
            let (state, greeting) =
                (beginning(boot, 1, 10), Greeting { process: 1, history: theirs });
            assert_eq!(register.greet(PEER, state, Some(&greeting)), expected);
            let snapshot_stream = register.meet(PEER, state);
            assert_eq!(snapshot_stream.is_ok(), expected.is_ok(), "{:?}", greeting.history);
        }
    }
}
