//! Handles peers that reject this member's handshake, and the absence of a leader.
//!
//! A member stops to repair itself only if a rejection shows that its own disk is stale. Rejections from peers with a
//! diverged cluster history stop it only if the remaining voters cannot form a quorum.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::Integrity;
use crate::consensus::types::{MemberKind, Membership, Message, MessageBody, NodeId};
use crate::node::context::Context;
use crate::node::{Fatal, wait_reasons};
use crate::peer::{History, Position, Rejection};
use crate::{planted, probe};

/// Election timeouts without a leader after which the member logs a warning.
const LEADERLESS_ELECTIONS: u32 = 5;

/// What the peers have reported about their logs, and how long there has been no leader.
#[derive(Default)]
pub(crate) struct Quorum {
    /// When each peer with a diverged history last rejected this member.
    forked: BTreeMap<NodeId, Instant>,
    /// Each peer's commit position at the time it connected.
    committed: BTreeMap<NodeId, Position>,
    leaderless_since: Option<Instant>,
    reminder: wait_reasons::Reminder,
}

/// Why a peer rejected this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectionCause {
    Removed,
    Forked,
    /// The peer's information is out of date: a quorum has since accepted this member.
    Outdated,
    OldCopy,
}

/// Classifies a rejection. `known` is the incarnation that the peer has on record for this member. `theirs` is the
/// peer's history, which earlier releases do not send.
fn classify(
    own: &History,
    incarnation: u64,
    known: u64,
    theirs: Option<&History>,
) -> RejectionCause {
    let is_forked = match theirs {
        Some(theirs) => own.is_forked_from(theirs),
        // This release created the cluster, so a peer on an earlier release is left over from a previous cluster.
        None => {
            known != incarnation
                && own.lineage.origin != 0
                && own.committed_tenures().next().is_some()
        }
    };
    // `--force-new-cluster` is the operator's decision, so it overrides the members that it excluded.
    let is_forced_out = theirs.is_some_and(|theirs| theirs.lineage.was_forced_from(&own.lineage));
    if known == 0 && is_forced_out {
        RejectionCause::Removed
    } else if is_forked && (known != 0 || theirs.is_some())
        || own.is_fresh_restore() && known != incarnation
    {
        RejectionCause::Forked
    } else if known == 0 {
        RejectionCause::Removed
    } else if theirs.is_some_and(|theirs| own.is_ahead_of(theirs)) {
        RejectionCause::Outdated
    } else {
        RejectionCause::OldCopy
    }
}

impl RejectionCause {
    /// Classifies the rejection of the member `own_id`, which has this history and incarnation.
    pub fn of(
        rejection: &Rejection,
        theirs: Option<&History>,
        (own_id, own, incarnation): (NodeId, &History, u64),
        membership: &Membership,
    ) -> RejectionCause {
        match classify(own, incarnation, rejection.known, theirs) {
            // The only voter always has a quorum, but its learner may hold writes that it has lost.
            RejectionCause::Forked
                if membership.voters == [own_id] && membership.learners.contains(&rejection.by) =>
            {
                RejectionCause::OldCopy
            }
            cause => cause,
        }
    }
}

/// Returns whether a member without a leader must stop, because so many voters have another history.
pub fn is_outvoted(voters: usize, forked: usize) -> bool {
    forked > 0 && voters - forked <= voters / 2
}

impl Integrity {
    pub(crate) fn on_refused(
        &mut self,
        node: &mut Context,
        rejection: Rejection,
        theirs: Option<&History>,
    ) {
        // Already removed and shutting down: let the pending responses go out.
        if node.leaving.is_some() {
            return;
        }
        self.publish_history(node);
        let own = node.shared.register.own().report().history.clone();
        let member = (node.shared.identity.member_id, &own, node.shared.beginning.life.incarnation);
        let cause = RejectionCause::of(&rejection, theirs, member, node.core.membership());
        let Rejection { by, why, .. } = rejection;
        match cause {
            // A local client requested the removal. Respond now, since this member will not receive the entry.
            RejectionCause::Removed if node.proposals.removed(node.shared.identity.member_id) => {
                probe!("removed member answers before it ends");
                node.leave(by);
            }
            RejectionCause::Removed => node.ending = Some(Fatal::Removed { by }),
            RejectionCause::OldCopy => node.ending = Some(Fatal::Disowned { by, why }),
            RejectionCause::Outdated => {}
            RejectionCause::Forked => {
                self.quorum.committed.remove(&by);
                if self.quorum.forked.insert(by, node.shared.platform.clock.now()).is_none() {
                    tracing::error!(
                        peer = format_args!("{by:x}"),
                        "a peer's cluster history has diverged from this member's: one of them was restored from a \
                         snapshot, started with --force-new-cluster, or rolled back to an old copy. Neither will \
                         overwrite the other's data"
                    );
                }
            }
        }
    }

    pub(crate) fn on_committed(&mut self, node: &mut Context, member: NodeId, position: Position) {
        // A learner is a witness too.
        if node.core.membership().everyone().contains(&member) {
            self.quorum.committed.insert(member, position);
        }
    }

    /// Returns whether `message` is a vote request from a candidate whose log lacks committed entries.
    ///
    /// A quorum of intact members rejects it anyway, but a quorum with stale or empty data directories would elect it.
    pub(crate) fn is_unelectable(&self, node: &Context, message: &Message) -> bool {
        let (MessageBody::PreVote { last_index, last_term }
        | MessageBody::Vote { last_index, last_term, .. }) = message.body
        else {
            return false;
        };
        let (own, now) = (node.shared.register.own(), node.shared.platform.clock.now());
        let is_connected =
            |member: NodeId| node.shared.traffic.silence(member, now) < node.peer_timeout();
        let committed = self.quorum.committed.iter().filter(|(member, _)| is_connected(**member));
        let required = committed
            .map(|(_, position)| *position)
            .chain(*own.vote_floor())
            .max()
            .unwrap_or_default();
        let candidate = Position { term: last_term, index: last_index };
        candidate.max(own.report().history.last) < required
    }

    /// Returns whether this member keeps a vote request to itself, because it must not be elected.
    ///
    /// An arbiter that has committed more still gets a pre-vote. It denies that, and stops deferring its own campaign.
    pub(crate) fn withholds(&self, node: &Context, message: &Message) -> bool {
        if let MessageBody::PreVote { last_index, last_term } = message.body
            && node.core.kind_of(message.to) == MemberKind::Arbiter
            && self.quorum.committed.get(&message.to)
                > Some(&Position { term: last_term, index: last_index })
        {
            return false;
        }
        self.is_unelectable(node, message)
    }

    /// Returns whether `peer` recently rejected this member because their cluster histories have diverged.
    pub(crate) fn is_forked(&self, node: &Context, peer: NodeId) -> bool {
        let is_recent = |at: &Instant| node.shared.platform.clock.now() - *at < node.peer_timeout();
        self.quorum.forked.get(&peer).is_some_and(is_recent)
    }

    /// Runs every tick. Without a leader, logs the unreachable voters, or stops if diverged peers prevent a quorum.
    pub(crate) fn watch_quorum(&mut self, node: &mut Context) {
        node.check_own_proposals();
        let (now, timeout) = (node.shared.platform.clock.now(), node.peer_timeout());
        if node.core.status().leader != 0 {
            self.quorum.leaderless_since = None;
            return;
        }
        let (own, voters) = (node.shared.identity.member_id, &node.core.membership().voters);
        let forked = voters.iter().filter(|id| self.is_forked(node, **id)).count();
        if is_outvoted(voters.len(), forked) {
            node.ending = Some(Fatal::Forked);
        }
        let since = *self.quorum.leaderless_since.get_or_insert(now);
        if now - since >= LEADERLESS_ELECTIONS * node.shared.config.election_timeout {
            let is_silent =
                |id: &&NodeId| **id != own && node.shared.traffic.silence(**id, now) >= timeout;
            let silent = voters.iter().filter(is_silent).copied().collect();
            self.quorum.reminder.say(
                now,
                node.shared.config.kind(),
                &wait_reasons::Wait::Leader { silent },
            );
        }
    }
}

impl Context {
    fn peer_timeout(&self) -> Duration {
        (2 * self.shared.config.election_timeout).max(Duration::from_secs(1))
    }

    /// Stops the member if it applied proposals from a later boot of itself, which proves its disk is a stale copy.
    fn check_own_proposals(&mut self) {
        let (next, process) = (self.proposals.next_id(), self.shared.register.own().process);
        let latest =
            self.shared.store().latest_proposals().into_iter().find(|id| id.member == next.member);
        let is_foreign = latest.is_some_and(|id| {
            id.boot > next.boot
                || id.boot == next.boot && !(process..next.sequence).contains(&id.sequence)
        });
        let is_foreign = if planted!("wiped_member_rejoins", "lost_wal_resumes_from_snapshot") {
            false
        } else {
            is_foreign
        };
        if is_foreign {
            let why = "the log contains proposals from a later boot of this member: \
                       the data directory is an older copy"
                .to_owned();
            self.ending = Some(Fatal::Disowned { by: self.core.status().leader, why });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::history::tests::history;

    const OWN: u64 = 7;
    const ROOT: (u64, u64, u64) = (1, 2, 11);

    #[test]
    fn a_peer_that_is_not_behind_can_prove_an_old_copy_or_a_removal() {
        let (own, theirs) = (history(&[ROOT], 40), history(&[ROOT], 90));
        assert_eq!(classify(&own, OWN, OWN, Some(&theirs)), RejectionCause::OldCopy);
        assert_eq!(classify(&own, OWN, OWN, None), RejectionCause::OldCopy);
        assert_eq!(classify(&own, OWN, 0, Some(&theirs)), RejectionCause::Removed);
        assert_eq!(classify(&own, OWN, 0, None), RejectionCause::Removed);
    }

    #[test]
    fn a_stale_peer_cannot_stop_a_member_that_a_quorum_has_accepted() {
        let own = history(&[ROOT, (2, 52, 22)], 60);
        assert_eq!(classify(&own, OWN, OWN, Some(&history(&[ROOT], 50))), RejectionCause::Outdated);
        for known in [0, OWN, 8] {
            assert_eq!(
                classify(&own, OWN, known, Some(&history(&[ROOT], 90))),
                RejectionCause::Forked
            );
        }
        assert_eq!(classify(&own, OWN, 8, None), RejectionCause::Forked);
    }

    #[test]
    fn a_forced_cluster_removes_members_that_were_ahead_of_it() {
        let mut forced = history(&[ROOT, (2, 52, 22)], 60);
        forced.lineage.tenures[1].is_forced = true;
        assert_eq!(classify(&history(&[ROOT], 90), OWN, 0, Some(&forced)), RejectionCause::Removed);
        assert_eq!(
            classify(&history(&[(2, 3, 5)], 90), OWN, 0, Some(&forced)),
            RejectionCause::Forked
        );
    }
}
