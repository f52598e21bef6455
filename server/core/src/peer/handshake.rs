//! Decides whether a member accepts a peer's stream. It has no state of its own: the [registry](super::registry) keeps
//! that for the server, and the model of startup for itself.

use serde::{Deserialize, Serialize};

use super::advertised::has_proposed;
use super::history::History;
use crate::command::ProposalId;
use crate::consensus::types::{Index, NodeId, Term};
use crate::identity::BootId;
use crate::{planted, probe};

/// A member's state at boot, which it sends to its peers in every header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BootState {
    /// The incarnation, which identifies the disk, and the boot count on that disk.
    pub life: BootId,
    /// The term recovered from disk.
    pub term: Term,
    /// The last log index recovered from disk.
    pub last_index: Index,
}

/// The reason for rejecting a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RejectReason {
    /// The peer was removed from the cluster.
    #[error("member {0:x} was removed from the cluster")]
    Removed(NodeId),
    /// The peer's log history has forked from this member's.
    #[error("member {0:x} belongs to another history of this cluster")]
    Forked(NodeId),
    /// The peer has a different incarnation, so its disk was wiped or replaced.
    #[error(
        "member {member:x} has incarnation {found:x}, but {known:x} is on record: its disk was \
         emptied or replaced, so its votes and acknowledged entries are lost"
    )]
    Incarnation {
        /// The rejected peer.
        member: NodeId,
        /// The previously known incarnation.
        known: u64,
        /// The incarnation that the peer presented.
        found: u64,
    },
    /// The peer's boot count went backwards, or a different process reuses the same boot count.
    #[error(
        "member {member:x} was last seen at startup {known}, but now reports startup {found}: its disk was replaced \
         by an older copy, or two processes run on copies of it"
    )]
    Boot {
        /// The rejected peer.
        member: NodeId,
        /// The previously known boot count.
        known: u64,
        /// The boot count that the peer presented.
        found: u64,
    },
    /// The peer has lost a vote or entries that it had acknowledged.
    #[error(
        "member {member:x} acknowledged term {term} and entries up to {index}, but its disk has term \
         {found_term} and entries up to {found_index}: it was replaced by an older copy"
    )]
    Promise {
        /// The rejected peer.
        member: NodeId,
        /// The term of its latest vote or acknowledgement.
        term: Term,
        /// The highest index that it acknowledged in that term.
        index: Index,
        /// The term that it recovered at boot.
        found_term: Term,
        /// The last index that it recovered at boot.
        found_index: Index,
    },
}

/// All that a member knows of one peer.
#[derive(Clone, Copy, Debug, Default)]
pub struct PeerRecord {
    pub is_removed: bool,
    /// Its incarnation and boot count in the log.
    pub published: Option<BootId>,
    /// Its latest applied proposal.
    pub proposed: Option<ProposalId>,
    pub met: Option<PeerState>,
}

/// What a peer has shown and promised to this process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct PeerState {
    beginning: BootState,
    /// The peer's process id, if it sent one.
    process: Option<u64>,
    /// The term of the peer's latest vote or acknowledgement, from this boot or an earlier one.
    term: Term,
    index: Index,
}

impl PeerRecord {
    /// Returns the peer's latest incarnation and boot count.
    pub fn life(&self) -> Option<BootId> {
        self.met
            .map(|met| met.life())
            .into_iter()
            .chain(self.published)
            .max_by_key(|life| life.boot)
    }

    /// Checks a connecting peer, and returns the new record. `greeting` is its process id and its history, which
    /// earlier releases and snapshot streams omit.
    pub fn greet(
        mut self,
        own: &History,
        member: NodeId,
        beginning: BootState,
        greeting: Option<(u64, &History)>,
    ) -> Result<PeerRecord, RejectReason> {
        if self.is_removed {
            probe!("removed member refused");
            return Err(RejectReason::Removed(member));
        }
        let (process, history) = greeting.unzip();
        let is_forked = history.is_some_and(|history| history.is_forked_from(own));
        let is_forked = if planted!("wiped_member_rejoins", "lost_wal_resumes_from_snapshot") {
            false
        } else {
            is_forked
        };
        if is_forked {
            probe!("peer of another history refused");
            return Err(RejectReason::Forked(member));
        }
        // After a rejoin, the votes and acknowledgements from the previous disk no longer count.
        let counts = |met: &PeerState| met.life().disks_lost() >= beginning.life.disks_lost();
        let mut met = self.met.filter(counts).unwrap_or_default();
        let is_same =
            met.beginning == beginning && met.process.zip(process).is_none_or(|(a, b)| a == b);
        let checked = check(member, self.published.unwrap_or_default(), beginning.life)
            .and_then(|()| check(member, met.life(), beginning.life))
            .and_then(|()| check_process(self.proposed.as_ref(), beginning.life, process))
            .and_then(|()| if is_same { Ok(()) } else { met.check(member, beginning) });
        let checked = if planted!("wiped_member_rejoins", "lost_wal_resumes_from_snapshot") {
            Ok(())
        } else {
            checked
        };
        if let Err(reason) = checked {
            if !history.is_some_and(|history| history.is_ahead_of(own)) {
                probe!("peer with another disk refused");
                return Err(reason);
            }
            // A quorum has accepted the peer in the meantime, and a single member must not overrule it.
            self.published = None;
            met = PeerState::default();
        }
        let process = process.or(met.process.filter(|_| is_same));
        Ok(PeerRecord { met: Some(PeerState { beginning, process, ..met }), ..self })
    }
}

impl RejectReason {
    /// Returns the incarnation that a rejection names, if the peer presented `found`. It is 0 for a removed member.
    pub fn known_incarnation(&self, found: u64) -> u64 {
        match self {
            RejectReason::Incarnation { known, .. } => *known,
            RejectReason::Removed(_) => 0,
            _ => found,
        }
    }
}

fn check(member: NodeId, known: BootId, found: BootId) -> Result<(), RejectReason> {
    if found.disks_lost() > known.disks_lost() {
        return Ok(());
    }
    if known.incarnation != 0 && known.incarnation != found.incarnation {
        let (known, found) = (known.incarnation, found.incarnation);
        return Err(RejectReason::Incarnation { member, known, found });
    }
    if found.boot < known.boot {
        return Err(RejectReason::Boot { member, known: known.starts(), found: found.starts() });
    }
    Ok(())
}

/// Rejects a process if an applied proposal came from a different process with the same boot count.
fn check_process(
    latest: Option<&ProposalId>,
    life: BootId,
    process: Option<u64>,
) -> Result<(), RejectReason> {
    match latest.zip(process) {
        Some((id, process)) if id.boot == life.boot && !has_proposed(process, id.sequence) => {
            Err(RejectReason::Boot {
                member: id.member,
                known: life.starts(),
                found: life.starts(),
            })
        }
        _ => Ok(()),
    }
}

impl PeerState {
    pub(super) fn life(&self) -> BootId {
        self.beginning.life
    }

    /// Returns whether the peer's promises still count after the log has published this boot of it.
    pub fn outlasts(&self, published: BootId) -> bool {
        published.incarnation == self.life().incarnation || published.boot < self.life().boot
    }

    /// Records an acknowledgement up to `index`, or a vote if that is 0.
    pub fn promise(&mut self, term: Term, index: Index) {
        (self.term, self.index) = (self.term, self.index).max((term, index));
    }

    /// Checks that a new process of this peer has a new boot count and has lost no vote or acknowledged entry.
    fn check(&self, member: NodeId, beginning: BootState) -> Result<(), RejectReason> {
        let BootState { life, term: found_term, last_index: found_index } = beginning;
        if life == self.beginning.life {
            return Err(RejectReason::Boot { member, known: life.starts(), found: life.starts() });
        }
        let PeerState { term, index, .. } = *self;
        if found_term < term || found_term == term && found_index < index {
            return Err(RejectReason::Promise { member, term, index, found_term, found_index });
        }
        Ok(())
    }
}
