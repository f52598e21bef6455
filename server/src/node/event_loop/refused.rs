//! What a member does when peers refuse it, or when it finds no leader.
//!
//! A member stops for a repair only on evidence about its own disk. Peers of another history stop it only if they
//! leave it no quorum.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::EventLoop;
use crate::consensus::types::{Message, MessageBody, NodeId};
use crate::node::{Fatal, waiting};
use crate::peer::{Disowned, History, Position};
use crate::{planted, probe};

/// A member without a leader says so after this many election timeouts.
const LEADERLESS_ELECTIONS: u32 = 5;

/// What the peers have shown of their logs.
#[derive(Default)]
pub(super) struct Quorum {
    /// When each peer of another history last refused this member.
    forked: BTreeMap<NodeId, Instant>,
    /// What each peer knew to be committed when it connected.
    committed: BTreeMap<NodeId, Position>,
    leaderless_since: Option<Instant>,
    reminder: waiting::Reminder,
}

/// What a refusal means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Meaning {
    Removed,
    Forked,
    /// The peer lags behind a quorum that has accepted this member.
    Outdated,
    OldCopy,
}

/// `known` is the incarnation in which the peer knows this member. `theirs` is missing for an earlier release.
fn meaning(own: &History, incarnation: u64, known: u64, theirs: Option<&History>) -> Meaning {
    let is_forked = match theirs {
        Some(theirs) => own.is_forked_from(theirs),
        // This release began the cluster, so that peer is left over from an earlier cluster.
        None => {
            known != incarnation
                && own.lineage.origin != 0
                && own.committed_tenures().next().is_some()
        }
    };
    // The operator's decision to force a cluster holds against the members that were left out.
    let is_forced_out = theirs.is_some_and(|theirs| theirs.lineage.was_forced_from(&own.lineage));
    if known == 0 && is_forced_out {
        Meaning::Removed
    } else if is_forked && (known != 0 || theirs.is_some())
        || own.is_fresh_restore() && known != incarnation
    {
        Meaning::Forked
    } else if known == 0 {
        Meaning::Removed
    } else if theirs.is_some_and(|theirs| own.is_ahead_of(theirs)) {
        Meaning::Outdated
    } else {
        Meaning::OldCopy
    }
}

impl EventLoop {
    pub(super) fn on_refused(
        &mut self,
        Disowned { by, why, known }: Disowned,
        theirs: Option<&History>,
    ) {
        // A removed member ends once its responses are out.
        if self.leaving.is_some() {
            return;
        }
        self.show_history();
        let own = self.shared.register.own().report().history.clone();
        match meaning(&own, self.shared.beginning.life.incarnation, known, theirs) {
            // A client has asked this member for its own removal. The next leader no longer talks to it.
            Meaning::Removed if self.proposals.removed(self.shared.identity.member_id) => {
                probe!("removed member answers before it ends");
                self.leave(by);
            }
            Meaning::Removed => self.ending = Some(Fatal::Removed { by }),
            Meaning::OldCopy => self.ending = Some(Fatal::Disowned { by, why }),
            Meaning::Outdated => {}
            Meaning::Forked => {
                self.quorum.committed.remove(&by);
                if self.quorum.forked.insert(by, self.shared.platform.clock.now()).is_none() {
                    tracing::error!(
                        peer = format_args!("{by:x}"),
                        "a peer belongs to another history of this cluster: one of the two was restored, forced, or \
                         set back to an old copy. Neither replaces the other's data"
                    );
                }
            }
        }
    }

    pub(super) fn on_committed(&mut self, member: NodeId, position: Position) {
        if self.core.membership().voters.contains(&member) {
            self.quorum.committed.insert(member, position);
        }
    }

    /// Whether a message asks for a vote for a log that lacks committed entries.
    ///
    /// A quorum of intact members rejects such a log anyway. A quorum of old or empty directories would elect it.
    pub(super) fn is_unelectable(&self, message: &Message) -> bool {
        let (MessageBody::PreVote { last_index, last_term }
        | MessageBody::Vote { last_index, last_term, .. }) = message.body
        else {
            return false;
        };
        let (own, now) = (self.shared.register.own(), self.shared.platform.clock.now());
        let is_connected =
            |member: NodeId| self.shared.traffic.silence(member, now) < self.peer_timeout();
        let committed = self.quorum.committed.iter().filter(|(member, _)| is_connected(**member));
        let floor = committed
            .map(|(_, position)| *position)
            .chain(*own.vote_floor())
            .max()
            .unwrap_or_default();
        let candidate = Position { term: last_term, index: last_index };
        candidate.max(own.report().history.last) < floor
    }

    /// Whether a peer has just refused this member as one of another history.
    pub(super) fn is_forked(&self, peer: NodeId) -> bool {
        let is_recent = |at: &Instant| self.shared.platform.clock.now() - *at < self.peer_timeout();
        self.quorum.forked.get(&peer).is_some_and(is_recent)
    }

    fn peer_timeout(&self) -> Duration {
        (2 * self.shared.config.election_timeout).max(Duration::from_secs(1))
    }

    /// A heartbeat interval has passed.
    pub(super) fn watch_quorum(&mut self) {
        self.check_own_proposals();
        let (now, timeout) = (self.shared.platform.clock.now(), self.peer_timeout());
        if self.core.status().leader != 0 {
            self.quorum.leaderless_since = None;
            return;
        }
        let (own, voters) = (self.shared.identity.member_id, &self.core.membership().voters);
        let forked = voters.iter().filter(|id| self.is_forked(**id)).count();
        if forked > 0 && voters.len() - forked <= voters.len() / 2 {
            self.ending = Some(Fatal::Forked);
        }
        let since = *self.quorum.leaderless_since.get_or_insert(now);
        if now - since >= LEADERLESS_ELECTIONS * self.shared.config.election_timeout {
            let is_silent =
                |id: &&NodeId| **id != own && self.shared.traffic.silence(**id, now) >= timeout;
            let silent = voters.iter().filter(is_silent).copied().collect();
            self.quorum.reminder.say(now, &waiting::Wait::Leader { silent });
        }
    }

    /// The log may bring proposals of a later process of this member, whose disk this one is an older copy of.
    fn check_own_proposals(&mut self) {
        let (next, process) = (self.proposals.next_id(), self.shared.register.own().process);
        let latest =
            self.shared.store().latest_proposals().into_iter().find(|id| id.member == next.member);
        let is_foreign = latest.is_some_and(|id| {
            id.boot > next.boot
                || id.boot == next.boot && !(process..next.sequence).contains(&id.sequence)
        });
        if is_foreign && !planted!("S2", "S12") {
            let why =
                "the log has proposals of a later process: the data directory is an older copy"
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
        assert_eq!(meaning(&own, OWN, OWN, Some(&theirs)), Meaning::OldCopy);
        assert_eq!(meaning(&own, OWN, OWN, None), Meaning::OldCopy);
        assert_eq!(meaning(&own, OWN, 0, Some(&theirs)), Meaning::Removed);
        assert_eq!(meaning(&own, OWN, 0, None), Meaning::Removed);
    }

    #[test]
    fn a_stale_peer_cannot_stop_a_member_that_a_quorum_has_accepted() {
        let own = history(&[ROOT, (2, 52, 22)], 60);
        assert_eq!(meaning(&own, OWN, OWN, Some(&history(&[ROOT], 50))), Meaning::Outdated);
        for known in [0, OWN, 8] {
            assert_eq!(meaning(&own, OWN, known, Some(&history(&[ROOT], 90))), Meaning::Forked);
        }
        assert_eq!(meaning(&own, OWN, 8, None), Meaning::Forked);
    }

    #[test]
    fn a_forced_cluster_removes_members_that_were_ahead_of_it() {
        let mut forced = history(&[ROOT, (2, 52, 22)], 60);
        forced.lineage.tenures[1].is_forced = true;
        assert_eq!(meaning(&history(&[ROOT], 90), OWN, 0, Some(&forced)), Meaning::Removed);
        assert_eq!(meaning(&history(&[(2, 3, 5)], 90), OWN, 0, Some(&forced)), Meaning::Forked);
    }
}
