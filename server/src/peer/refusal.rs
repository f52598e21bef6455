//! The refusal that ends a member: a peer says, under a checksum, whom it takes for a stranger.
//!
//! Anybody may answer at a peer's address: a proxy, another server, a damaged frame. The code of an
//! answer proves nothing. Only a refusal that names the peer that was asked, and the member that asked
//! with the life in which it did, ends that member.

use serde::{Deserialize, Serialize};
use tonic::{Code, Status};

use super::head::Speaker;
use super::history::History;
use super::register::Stranger;
use super::seal::{open, seal};
use crate::consensus::types::NodeId;
use crate::identity::Identity;

/// The code of such a refusal.
const CODE: Code = Code::PermissionDenied;

/// What the details of the answer hold.
#[derive(Serialize, Deserialize)]
struct Refusal {
    by: Identity,
    stranger: Speaker,
    why: String,
    known: u64,
}

/// Why a peer does not listen to this member.
#[derive(Debug, PartialEq, Eq)]
pub struct Disowned {
    /// The peer.
    pub by: NodeId,
    /// What it said.
    pub why: String,
    /// The incarnation in which it knows this member; 0 when the cluster has removed this member.
    pub known: u64,
}

/// The answer of `by` to a stranger.
pub(super) fn refuse(by: Identity, stranger: Speaker, why: &Stranger, history: &History) -> Status {
    let known = match why {
        Stranger::Incarnation { known, .. } => *known,
        Stranger::Removed(_) => 0,
        _ => stranger.beginning.life.incarnation,
    };
    let why = why.to_string();
    // Earlier releases ignore what follows the refusal.
    let details = seal(&(Refusal { by, stranger, why: why.clone(), known }, history));
    Status::with_details(CODE, why, details.into())
}

/// Why `by` takes `own` for a stranger; nothing if the answer does not say so, or is not of `by`.
pub(super) fn refused(answer: &Status, by: Identity, own: Speaker) -> Option<Disowned> {
    if answer.code() != CODE || answer.details().is_empty() {
        return None;
    }
    let refusal: Refusal = open(answer.details()).ok()?;
    let Refusal { by: said_by, stranger, why, known } = refusal;
    (said_by == by && stranger == own).then_some(Disowned { by: by.member_id, why, known })
}

/// The history of the member that refuses, unless it runs an earlier release.
pub(super) fn history_in(refusal: &Status) -> Option<History> {
    open::<(Refusal, History)>(refusal.details()).ok().map(|(_, history)| history)
}

/// Whether `by` says that the cluster has removed `own`.
pub(super) fn is_removed(answer: &Status, by: Identity, own: Speaker) -> bool {
    refused(answer, by, own).is_some_and(|disowned| disowned.known == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Life;
    use crate::peer::Beginning;

    const PEER: Identity = Identity { cluster_id: 1, member_id: 3 };
    const OWN: Speaker = Speaker {
        identity: Identity { cluster_id: 1, member_id: 2 },
        beginning: Beginning { life: Life { incarnation: 9, boot: 4 }, term: 5, last_index: 6 },
    };

    fn answer() -> Status {
        refuse(PEER, OWN, &Stranger::Boot { member: 2, known: 5, found: 4 }, &History::default())
    }

    #[test]
    fn the_peers_own_refusal_is_believed() {
        let Disowned { by, why, known } = refused(&answer(), PEER, OWN).expect("it is the peer's");
        assert_eq!((by, known), (PEER.member_id, 9));
        assert!(why.starts_with("member 2 is known in start 5"), "{why}");
    }

    #[test]
    fn nobody_elses_refusal_is() {
        let bare = Status::new(CODE, "denied by policy");
        let damaged = Status::with_details(CODE, "", vec![0; 40].into());
        let other_code =
            Status::with_details(Code::Unavailable, "", answer().details().to_vec().into());
        for answer in [bare, damaged, other_code] {
            assert_eq!(refused(&answer, PEER, OWN), None, "{answer}");
        }
        assert_eq!(refused(&answer(), Identity { member_id: 4, ..PEER }, OWN), None);
        let beginning = Beginning { last_index: 7, ..OWN.beginning };
        assert_eq!(refused(&answer(), PEER, Speaker { beginning, ..OWN }), None, "of another life");
    }
}
