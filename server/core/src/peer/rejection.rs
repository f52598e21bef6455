//! The checksummed rejection with which a peer tells a member that it must stop.
//!
//! A gRPC status code proves nothing: it may come from a proxy, an unrelated server or a corrupt frame. A member stops
//! only if the rejection names both the peer it dialled and the member itself, with its current incarnation and boot.

use serde::{Deserialize, Serialize};
use tonic::{Code, Status};

use super::checksum::{open, seal};
use super::handshake::RejectReason;
use super::header::PeerHello;
use super::history::History;
use crate::consensus::types::NodeId;
use crate::identity::Identity;

/// The gRPC status code of a fatal rejection.
const CODE: Code = Code::PermissionDenied;

/// The payload in the gRPC status details.
#[derive(Serialize, Deserialize)]
struct Refusal {
    by: Identity,
    stranger: PeerHello,
    why: String,
    known: u64,
}

/// A peer's permanent rejection of this member.
#[derive(Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The rejecting peer.
    pub by: NodeId,
    /// The reason that the peer gave.
    pub why: String,
    /// The incarnation that the peer knows for this member; 0 if this member was removed from the cluster.
    pub known: u64,
}

/// Builds the status with which member `by` permanently rejects `stranger`.
pub(super) fn refuse(
    by: Identity,
    stranger: PeerHello,
    why: &RejectReason,
    history: &History,
) -> Status {
    let known = why.known_incarnation(stranger.beginning.life.incarnation);
    let why = why.to_string();
    // The history comes last, so that earlier releases can ignore it.
    let details = seal(&(Refusal { by, stranger, why: why.clone(), known }, history));
    Status::with_details(CODE, why, details.into())
}

/// Decodes a permanent rejection of `own` by `by`. Returns `None` for any other status or any other sender.
pub(super) fn refused(answer: &Status, by: Identity, own: PeerHello) -> Option<Rejection> {
    if answer.code() != CODE || answer.details().is_empty() {
        return None;
    }
    let refusal: Refusal = open(answer.details()).ok()?;
    let Refusal { by: said_by, stranger, why, known } = refusal;
    (said_by == by && stranger == own).then_some(Rejection { by: by.member_id, why, known })
}

/// Returns the rejecting member's log history, which earlier releases omit.
pub(super) fn history_in(refusal: &Status) -> Option<History> {
    open::<(Refusal, History)>(refusal.details()).ok().map(|(_, history)| history)
}

/// Returns whether the status is a rejection from `by` saying that `own` was removed from the cluster.
pub(super) fn is_removed(answer: &Status, by: Identity, own: PeerHello) -> bool {
    refused(answer, by, own).is_some_and(|disowned| disowned.known == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::BootId;
    use crate::peer::BootState;

    const PEER: Identity = Identity { cluster_id: 1, member_id: 3 };
    const OWN: PeerHello = PeerHello {
        identity: Identity { cluster_id: 1, member_id: 2 },
        beginning: BootState { life: BootId { incarnation: 9, boot: 4 }, term: 5, last_index: 6 },
    };

    fn answer() -> Status {
        refuse(
            PEER,
            OWN,
            &RejectReason::Boot { member: 2, known: 5, found: 4 },
            &History::default(),
        )
    }

    #[test]
    fn a_rejection_from_the_peer_is_trusted() {
        let Rejection { by, why, known } =
            refused(&answer(), PEER, OWN).expect("the rejection comes from the dialled peer");
        assert_eq!((by, known), (PEER.member_id, 9));
        assert!(why.starts_with("member 2 was last seen at startup 5"), "{why}");
    }

    #[test]
    fn other_rejections_are_ignored() {
        let bare = Status::new(CODE, "denied by policy");
        let damaged = Status::with_details(CODE, "", vec![0; 40].into());
        let other_code =
            Status::with_details(Code::Unavailable, "", answer().details().to_vec().into());
        for answer in [bare, damaged, other_code] {
            assert_eq!(refused(&answer, PEER, OWN), None, "{answer}");
        }
        assert_eq!(refused(&answer(), Identity { member_id: 4, ..PEER }, OWN), None);
        let beginning = BootState { last_index: 7, ..OWN.beginning };
        assert_eq!(
            refused(&answer(), PEER, PeerHello { beginning, ..OWN }),
            None,
            "the rejection names a different boot state"
        );
    }
}
