//! What a member knows of its peers' lives: which disk each has, and what it promised.
//!
//! A peer that comes with another disk than it had, or with an older copy of it, has forgotten votes
//! and entries that others count on. Such a peer is refused, whatever it says.
//!
//! # What is remembered
//! - Through the log, for ever: each member publishes its life when it starts.
//!   A member that has lost its log is taken in anew by an entry of the log, and only then begins a life that
//!   says so itself ([`Life::disks_lost`]): what the old one promised is forgotten.
//! - On this member's disk: that a peer was ever met ([`Acquaintances`]). That refuses nobody, and tells a peer with an
//!   empty disk that it is not new.
//! - In this process: the life that a peer said last and where its log stood when that life began; and
//!   what the peer promised since, to this member: a vote in a term, or a log up to an index under a
//!   leader's term. A promise is sent only when it is durable, so a later life begins at least there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use serde::{Deserialize, Serialize};

use super::acquaintances::Acquaintances;
use super::callers::Greeting;
use super::own::{Own, has_proposed};
use crate::command::ProposalId;
use crate::consensus::types::{Index, Message, MessageBody, NodeId, Term};
use crate::identity::Life;
use crate::{planted, probe};

/// How a member begins a life, as it introduces itself to its peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beginning {
    /// Which disk, and the how manyth process on it.
    pub life: Life,
    /// The term that its disk remembered.
    pub term: Term,
    /// Where its log ended.
    pub last_index: Index,
}

/// Why a peer is not listened to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stranger {
    /// The cluster has removed it.
    #[error("member {0:x} was removed from the cluster")]
    Removed(NodeId),
    /// Its log is of another history.
    #[error("member {0:x} belongs to another history of this cluster")]
    Forked(NodeId),
    /// Another disk.
    #[error(
        "member {member:x} is known with incarnation {known:x} and comes with {found:x}: its disk was \
         emptied or replaced, and what it had promised is gone"
    )]
    Incarnation {
        /// Who comes.
        member: NodeId,
        /// The incarnation known.
        known: u64,
        /// The one it comes with.
        found: u64,
    },
    /// Fewer starts than are known, or as many in another process.
    #[error(
        "member {member:x} is known in start {known} and comes in start {found}: its disk was replaced \
         by an older copy, or two processes run on copies of it"
    )]
    Boot {
        /// Who comes.
        member: NodeId,
        /// The start known.
        known: u64,
        /// The start it comes in.
        found: u64,
    },
    /// The peer forgot what it had promised.
    #[error(
        "member {member:x} had promised term {term} and entries up to {index}, and its disk has term \
         {found_term} and entries up to {found_index}: it was replaced by an older copy"
    )]
    Promise {
        /// Who comes.
        member: NodeId,
        /// The term it promised.
        term: Term,
        /// Entries that it acknowledged in that term.
        index: Index,
        /// The term it comes with.
        found_term: Term,
        /// Where its log ended.
        found_index: Index,
    },
}

/// See the head of the file.
#[derive(Debug, Default)]
pub struct Register {
    known: Mutex<Known>,
    acquaintances: Acquaintances,
    own: Arc<Own>,
}

#[derive(Debug, Default)]
struct Known {
    /// This member's log has no entry.
    is_empty: bool,
    published: BTreeMap<NodeId, Life>,
    /// The latest proposal of each member in the state.
    proposed: BTreeMap<NodeId, ProposalId>,
    met: BTreeMap<NodeId, Met>,
    removed: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Met {
    beginning: Beginning,
    /// The name of the process, if it has said one.
    process: Option<u64>,
    /// The latest promise of that life, or of one before it.
    term: Term,
    index: Index,
}

impl Register {
    /// Knows only whom the member has met before this process.
    pub fn new(acquaintances: Acquaintances) -> Register {
        Register { known: Mutex::default(), acquaintances, own: Arc::default() }
    }

    /// Compares the histories of peers with this one from now on.
    #[must_use]
    pub fn showing(self, own: Own) -> Register {
        Register { own: Arc::new(own), ..self }
    }

    /// What this member shows its peers.
    pub fn own(&self) -> &Arc<Own> {
        &self.own
    }

    /// Notes the latest proposal of each member in the state.
    pub fn note_proposals(&self, latest: Vec<ProposalId>) {
        self.known().proposed = latest.into_iter().map(|id| (id.member, id)).collect();
    }

    /// Whom the member has ever met.
    pub fn acquaintances(&self) -> &Acquaintances {
        &self.acquaintances
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("no holder panics")
    }

    /// Notes what the log says of members' lives.
    pub fn publish(&self, lives: impl IntoIterator<Item = (NodeId, Life)>) {
        let mut known = self.known();
        known.published.extend(lives);
        let Known { published, met, .. } = &mut *known;
        met.retain(|member, met| {
            let Some(life) = published.get(member) else { return true };
            life.incarnation == met.beginning.life.incarnation
                || life.boot < met.beginning.life.boot
        });
    }

    /// Notes who was removed: what such a member says counts for nothing, also on a stream that it has open.
    pub fn remove(&self, removed: &BTreeSet<NodeId>) {
        let mut known = self.known();
        if known.removed != *removed {
            known.removed.clone_from(removed);
            known.met.retain(|member, _| !removed.contains(member));
            self.acquaintances.forget(removed);
        }
    }

    /// Notes whether this member's log has an entry: one without promised nothing that counts.
    pub fn set_empty(&self, is_empty: bool) {
        self.known().is_empty = is_empty;
    }

    /// Whether this member's log has no entry.
    pub fn is_empty(&self) -> bool {
        self.known().is_empty
    }

    /// The life in which a member is known; of incarnation 0 when it is not.
    pub fn life_of(&self, member: NodeId) -> Life {
        let known = self.known();
        let met = known.met.get(&member).map(|met| met.beginning.life);
        let published = known.published.get(&member).copied();
        let latest = met.into_iter().chain(published).max_by_key(|life| life.boot);
        latest.or_else(|| self.acquaintances.life_of(member)).unwrap_or_default()
    }

    /// Refuses a member that was removed, whatever it wants.
    pub fn admits(&self, member: NodeId) -> Result<(), Stranger> {
        if self.known().removed.contains(&member) {
            probe!("removed member refused");
            return Err(Stranger::Removed(member));
        }
        Ok(())
    }

    /// A peer introduces itself.
    pub fn meet(&self, member: NodeId, beginning: Beginning) -> Result<(), Stranger> {
        self.greet(member, beginning, None)
    }

    /// The same, with what the peer says of its process and its history.
    pub(super) fn greet(
        &self,
        member: NodeId,
        beginning: Beginning,
        greeting: Option<&Greeting>,
    ) -> Result<(), Stranger> {
        self.admits(member)?;
        let (is_forked, is_ahead) =
            greeting.map_or((false, false), |Greeting { history, .. }| {
                let own = &self.own.report().history;
                (history.is_forked_from(own), history.is_ahead_of(own))
            });
        if is_forked && !planted!("S2", "S12") {
            probe!("peer of another history refused");
            return Err(Stranger::Forked(member));
        }
        let process = greeting.map(|greeting| greeting.process);
        let mut known = self.known();
        let published = known.published.get(&member).copied().unwrap_or_default();
        // What an older disk promised is forgotten.
        let disks_lost = beginning.life.disks_lost();
        let counts = |met: &&Met| met.beginning.life.disks_lost() >= disks_lost;
        let mut met = known.met.get(&member).filter(counts).copied().unwrap_or_default();
        let is_same =
            met.beginning == beginning && met.process.zip(process).is_none_or(|(a, b)| a == b);
        let checked = check(member, published, beginning.life)
            .and_then(|()| check(member, met.beginning.life, beginning.life))
            .and_then(|()| check_process(known.proposed.get(&member), beginning.life, process))
            .and_then(|()| if is_same { Ok(()) } else { met.check(member, beginning) });
        if checked.is_err() && !planted!("S2", "S12") {
            if !is_ahead {
                probe!("peer with another disk refused");
                return checked;
            }
            // A quorum has accepted the peer since, and one member cannot stop a quorum.
            known.published.remove(&member);
            met = Met::default();
        }
        let process = process.or(met.process.filter(|_| is_same));
        known.met.insert(member, Met { beginning, process, ..met });
        self.acquaintances.meet(member, beginning.life);
        Ok(())
    }

    /// A peer said something in a life; what it promises by that is remembered. False when the peer has
    /// begun another life since: then it counts for nothing.
    pub fn heard(&self, message: &Message, life: Life) -> bool {
        let mut known = self.known();
        let met = known.met.get_mut(&message.from).filter(|met| met.beginning.life == life);
        let Some(met) = met else { return false };
        let index = match message.body {
            MessageBody::VoteResponse { granted: true } => 0,
            MessageBody::AppendAccepted { index } => index,
            _ => return true,
        };
        if (message.term, index) > (met.term, met.index) {
            (met.term, met.index) = (message.term, index);
        }
        true
    }
}

fn check(member: NodeId, known: Life, found: Life) -> Result<(), Stranger> {
    if found.disks_lost() > known.disks_lost() {
        return Ok(());
    }
    if known.incarnation != 0 && known.incarnation != found.incarnation {
        let (known, found) = (known.incarnation, found.incarnation);
        return Err(Stranger::Incarnation { member, known, found });
    }
    if found.boot < known.boot {
        return Err(Stranger::Boot { member, known: known.starts(), found: found.starts() });
    }
    Ok(())
}

/// Refuses a process if the state has a proposal of another process with the same start number.
fn check_process(
    latest: Option<&ProposalId>,
    life: Life,
    process: Option<u64>,
) -> Result<(), Stranger> {
    match latest.zip(process) {
        Some((id, process)) if id.boot == life.boot && !has_proposed(process, id.sequence) => {
            Err(Stranger::Boot { member: id.member, known: life.starts(), found: life.starts() })
        }
        _ => Ok(()),
    }
}

impl Met {
    /// Checks another process than the one that was met.
    fn check(&self, member: NodeId, beginning: Beginning) -> Result<(), Stranger> {
        let Beginning { life, term: found_term, last_index: found_index } = beginning;
        if life == self.beginning.life {
            return Err(Stranger::Boot { member, known: life.starts(), found: life.starts() });
        }
        let Met { term, index, .. } = *self;
        if found_term < term || found_term == term && found_index < index {
            return Err(Stranger::Promise { member, term, index, found_term, found_index });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = 2;

    fn life(boot: u64) -> Life {
        Life { incarnation: 7, boot }
    }

    fn beginning(boot: u64, term: Term, last_index: Index) -> Beginning {
        Beginning { life: life(boot), term, last_index }
    }

    fn says(term: Term, body: MessageBody) -> Message {
        Message { from: PEER, to: 1, term, body }
    }

    fn acknowledges(term: Term, index: Index) -> Message {
        says(term, MessageBody::AppendAccepted { index })
    }

    #[test]
    fn another_disk_is_refused() {
        let register = Register::default();
        assert_eq!(register.life_of(PEER), Life::default());
        register.meet(PEER, beginning(1, 0, 0)).expect("nobody knew it");
        let other = Beginning { life: Life { incarnation: 8, boot: 1 }, ..beginning(1, 0, 0) };
        let refused = register.meet(PEER, other);
        assert_eq!(refused, Err(Stranger::Incarnation { member: PEER, known: 7, found: 8 }));
        assert_eq!(register.life_of(PEER).incarnation, 7);
        // The log says it to those that never met the peer.
        let later = Register::default();
        later.publish([(PEER, Life { incarnation: 7, boot: 1 })]);
        assert_eq!(later.meet(PEER, other), refused);
    }

    #[test]
    fn a_peer_of_an_earlier_process_is_known_and_refuses_nobody() {
        let register = Register::new(Acquaintances::new([(PEER, life(1))].into()));
        assert_eq!(register.life_of(PEER), life(1));
        let other = Life { incarnation: 8, boot: 1 };
        let comes = Beginning { life: other, ..Beginning::default() };
        register.meet(PEER, comes).expect("the log may have published that life meanwhile");
        assert_eq!(register.life_of(PEER), other);
    }

    #[test]
    fn a_member_that_was_taken_in_anew_owes_nothing_of_its_old_life() {
        let register = Register::default();
        register.publish([(PEER, life(3))]);
        register.meet(PEER, beginning(3, 5, 50)).expect("it is who it was");
        assert!(register.heard(&acknowledges(5, 60), life(3)));
        let new = life(3).anew(8);
        let anew = Beginning { life: Life { boot: new.boot + 1, ..new }, ..beginning(0, 5, 40) };
        register.meet(PEER, anew).expect("the log has said it, if not yet to this member");
        assert!(!register.heard(&acknowledges(5, 60), life(3)), "an old stream");
        let old = register.meet(PEER, beginning(9, 5, 60));
        assert_eq!(old, Err(Stranger::Incarnation { member: PEER, known: 8, found: 7 }));
        register.publish([(PEER, new)]);
        assert_eq!(register.life_of(PEER), anew.life);
        assert_eq!(register.meet(PEER, beginning(9, 5, 60)), old);
    }

    #[test]
    fn an_older_copy_is_refused_by_its_starts() {
        let register = Register::default();
        register.publish([(PEER, Life { incarnation: 7, boot: 4 })]);
        let refused = register.meet(PEER, beginning(3, 9, 99));
        assert_eq!(refused, Err(Stranger::Boot { member: PEER, known: 4, found: 3 }));
        register.meet(PEER, beginning(5, 9, 99)).expect("a later start");
        register.meet(PEER, beginning(5, 9, 99)).expect("the same process again");
        let twin = register.meet(PEER, beginning(5, 9, 98));
        assert_eq!(twin, Err(Stranger::Boot { member: PEER, known: 5, found: 5 }));
    }

    #[test]
    fn an_older_copy_is_refused_by_what_it_promised() {
        let register = Register::default();
        register.meet(PEER, beginning(1, 0, 0)).expect("nobody knew it");
        assert!(register.heard(&acknowledges(3, 10), life(1)));
        assert!(register.heard(&acknowledges(3, 8), life(1)));
        for short in [beginning(2, 3, 9), beginning(2, 2, 50)] {
            let refused = register.meet(PEER, short);
            assert!(matches!(refused, Err(Stranger::Promise { term: 3, index: 10, .. })));
        }
        register.meet(PEER, beginning(2, 3, 10)).expect("all of it is there");
        register.meet(PEER, beginning(3, 4, 5)).expect("a later leader cut its log");
        assert!(register.heard(&says(6, MessageBody::VoteResponse { granted: true }), life(3)));
        assert!(register.meet(PEER, beginning(4, 5, 50)).is_err(), "it forgot its vote");
        register.meet(PEER, beginning(4, 6, 5)).expect("it has the term it voted in");
    }

    #[test]
    fn a_cold_copy_is_refused_though_it_repeats_start_term_and_index() {
        let greeting = |process| Greeting { process, history: crate::peer::History::default() };
        let (first, copy) = (greeting(1 << 50), greeting(1 << 60));
        let twin = Err(Stranger::Boot { member: PEER, known: 2, found: 2 });
        let running = Register::default();
        running.greet(PEER, beginning(2, 3, 10), Some(&first)).expect("nobody knew it");
        running.meet(PEER, beginning(2, 3, 10)).expect("a snapshot stream has no greeting");
        assert_eq!(running.greet(PEER, beginning(2, 3, 10), Some(&copy)), twin);
        let restarted = Register::default();
        restarted.note_proposals(vec![ProposalId {
            member: PEER,
            boot: 2,
            sequence: first.process + 5,
        }]);
        assert_eq!(restarted.greet(PEER, beginning(2, 3, 10), Some(&copy)), twin);
        restarted.greet(PEER, beginning(2, 3, 10), Some(&first)).expect("it made the proposal");
    }

    #[test]
    fn a_refused_vote_promises_nothing() {
        let register = Register::default();
        register.meet(PEER, beginning(1, 0, 0)).expect("nobody knew it");
        assert!(register.heard(&says(6, MessageBody::VoteResponse { granted: false }), life(1)));
        register.meet(PEER, beginning(2, 5, 0)).expect("a refusal is not durable");
    }
}
