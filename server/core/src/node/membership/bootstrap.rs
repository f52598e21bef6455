//! Decides whether a member with an empty WAL is new and may start, or has lost its disk.
//!
//! Such a member queries its peers before it votes or acknowledges entries. If a peer already knows the member, its
//! disk was lost and it must not start as new. A new cluster needs a quorum with empty logs, including this member,
//! and startup by default also waits for the other founders. An initial member that starts late waits until every quorum that
//! includes it also includes a peer that has responded.
//!
//! If the member ever voted or acknowledged an entry, one of those peers knows it: a new member first registers with
//! its peers, until those that have recorded it durably form a quorum together with it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use crate::consensus::types::NodeId;
use crate::node::handle::Shared;
use crate::peer::PeerStatus;
use crate::planted;

/// Delay between two rounds of requests.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Rounds between two log lines that report which peers the member is waiting for.
const ROUNDS_PER_LOG_LINE: u32 = 50;

/// Whether the member may start, given the peers' responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Begin,
    Wait,
    /// This peer already knows the member, so the member has lost its disk.
    Known(NodeId),
    /// This peer reports that the member was removed from the cluster.
    Removed(NodeId),
}

/// Evaluates the peers' responses for a cluster of `members` members.
pub fn judge(members: usize, answers: &BTreeMap<NodeId, PeerStatus>) -> Verdict {
    if let Some((&peer, _)) = answers.iter().find(|(_, said)| said.is_removed) {
        return Verdict::Removed(peer);
    }
    let known = answers.iter().find(|(_, said)| said.life.incarnation != 0);
    let known = if planted!("wiped_member_rejoins", "lost_wal_resumes_from_snapshot") {
        None
    } else {
        known
    };
    if let Some((&peer, _)) = known {
        return Verdict::Known(peer);
    }
    let quorum = witnesses(members) + 1;
    let empty = 1 + answers.values().filter(|said| said.is_empty).count();
    if empty >= quorum || answers.len() > members - quorum {
        return Verdict::Begin;
    }
    Verdict::Wait
}

/// Registers a new member with its peers, and lets it take part in Raft once enough have recorded it durably.
pub async fn introduce(shared: Arc<Shared>, peers: Vec<NodeId>) {
    let register_with = async |to: NodeId| {
        for round in 0u32.. {
            let Err(status) = shared.peers.introduce(to).await else { return };
            if round % ROUNDS_PER_LOG_LINE == 1 {
                let (to, why) = (format!("{to:x}"), status.message());
                tracing::info!(to, why, "this member is new: waiting for its peers to register it");
            }
            shared.platform.clock.sleep(RETRY_DELAY).await;
        }
    };
    let told: FuturesUnordered<_> = peers.iter().copied().map(register_with).collect();
    told.take(witnesses(peers.len() + 1)).count().await;
    shared.register.acquaintances().set_newcomer(false);
}

/// Returns the number of peers that form a quorum together with this member.
fn witnesses(members: usize) -> usize {
    members / 2
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::BootId;

    const EMPTY: PeerStatus = PeerStatus {
        is_removed: false,
        is_empty: true,
        takes_introductions: true,
        life: BootId { incarnation: 0, boot: 0 },
    };
    const OLD: PeerStatus = PeerStatus { is_empty: false, ..EMPTY };

    fn verdict_for(members: usize, answers: &[PeerStatus]) -> Verdict {
        judge(members, &(2..).zip(answers.iter().copied()).collect())
    }

    #[test]
    fn a_cluster_begins_with_a_quorum_of_empty_logs() {
        assert_eq!(verdict_for(1, &[]), Verdict::Begin);
        assert_eq!(verdict_for(3, &[]), Verdict::Wait);
        assert_eq!(verdict_for(3, &[EMPTY]), Verdict::Begin);
        assert_eq!(verdict_for(5, &[EMPTY]), Verdict::Wait);
        assert_eq!(verdict_for(5, &[EMPTY, OLD]), Verdict::Wait);
        assert_eq!(verdict_for(5, &[EMPTY, EMPTY]), Verdict::Begin);
    }

    #[test]
    fn a_late_member_starts_once_responses_intersect_its_quorums() {
        assert_eq!(verdict_for(2, &[OLD]), Verdict::Begin);
        assert_eq!(verdict_for(3, &[OLD]), Verdict::Wait);
        assert_eq!(verdict_for(3, &[OLD, OLD]), Verdict::Begin);
        assert_eq!(verdict_for(5, &[OLD, OLD]), Verdict::Wait);
        assert_eq!(verdict_for(5, &[OLD, OLD, OLD]), Verdict::Begin);
    }

    #[test]
    fn a_late_member_does_not_begin_while_all_its_witnesses_are_silent() {
        for members in 2..=7 {
            let others = vec![OLD; members - 1 - witnesses(members)];
            assert_eq!(verdict_for(members, &others), Verdict::Wait, "{members} members");
        }
    }

    #[test]
    fn a_member_that_was_removed_does_not_begin() {
        let removed = PeerStatus { is_removed: true, ..EMPTY };
        assert_eq!(verdict_for(3, &[EMPTY, removed]), Verdict::Removed(3));
    }

    #[test]
    fn a_member_that_is_known_has_lost_its_disk() {
        let knows = PeerStatus { life: BootId { incarnation: 7, boot: 1 }, ..OLD };
        assert_eq!(verdict_for(3, &[EMPTY, knows]), Verdict::Known(3));
    }
}
