//! Log messages that explain what a member is waiting for, and what an operator can do about it.

use std::time::{Duration, Instant};

use crate::consensus::types::{MemberKind, NodeId};
use crate::probe::{self, Fact, fact};
use crate::remedy::{
    ADD_MEMBER, Advice, CORRECT_FLAGS, EMPTY_SET_ASIDE, FORCE_NEWEST, FORCE_OWN, FORCE_THEIRS,
    JOIN_REPLACEMENT, JOIN_THEIRS, MOUNT_WAL, RESTORE, RESTORE_OWN, Remedy, START_PEERS,
    USE_EXISTING,
};

/// Interval at which a waiting member repeats its message.
pub const REMIND_AFTER: Duration = Duration::from_secs(10);

/// Why a member is not serving yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Wait {
    #[error("waiting for a leader; unreachable voters: {silent:x?}")]
    Leader { silent: Vec<NodeId> },
    /// `listed` has the peer URLs in the lists that peers have sent.
    #[error("waiting to reach the cluster to join: {}", unlisted(listed))]
    Cluster { listed: Vec<String> },
    #[error(
        "waiting for a member list: the stored ids do not match the flags, and no reachable peer lists this member"
    )]
    IdMismatch,
    #[error(
        "the WAL is empty: waiting for more members with the same --initial-cluster and token before the first start. A \
         new cluster needs all of them, unless --found-with-quorum is set; unreachable voters: {silent:x?}"
    )]
    Witnesses { silent: Vec<NodeId> },
    #[error(
        "the WAL is empty, and the reachable members cannot rule out that this member has run before and lost its \
         disk; unreachable voters: {silent:x?}"
    )]
    Joining { silent: Vec<NodeId> },
    #[error(
        "waiting for all voters to be restored from the same snapshot before the first start, because any other may \
         hold later writes, unless --found-with-quorum is set; unreachable voters: {silent:x?}; voters with other data: \
         {others:x?}"
    )]
    Restored { silent: Vec<NodeId>, others: Vec<NodeId> },
    #[error(
        "the WAL is lost, and so is the state: waiting for a quorum of the other members; unreachable voters: {silent:x?}"
    )]
    Wiped { silent: Vec<NodeId> },
    #[error(
        "the WAL is lost: waiting for a quorum of the other members; unreachable voters: {silent:x?}"
    )]
    Log { silent: Vec<NodeId> },
    #[error(
        "the data directory is an older copy: waiting for a quorum of the other members, or for all voters; \
         unreachable voters: {silent:x?}"
    )]
    OldCopy { silent: Vec<NodeId> },
    #[error("the state file is damaged: waiting for a data member to send its own")]
    State,
    #[error(
        "the cluster history of members {peers:x?} has diverged from this member's, so it cannot form a quorum. Its \
         data directory may hold the only copy of some writes"
    )]
    Forked { peers: Vec<NodeId>, has_state: bool },
    #[error(
        "waiting for an operator: this member is the only voter in its own list, but {} has another history under the \
         same cluster id. Each side may hold writes that the other lacks, so the data directory is kept as it is",
        member(*.peer)
    )]
    Conflict { peer: NodeId, has_state: bool },
    #[error(
        "waiting for an operator: a repair must set this member's data aside, but set-aside/ is full"
    )]
    SetAsideFull,
}

fn unlisted(listed: &[String]) -> String {
    if listed.is_empty() {
        return "no member in --initial-cluster was reached, and --initial-cluster-state existing never creates a cluster".to_owned();
    }
    format!("the reachable peers list only the peer URLs {listed:?}")
}

/// Names a member. Earlier releases did not record which one, and that is 0.
fn member(id: NodeId) -> String {
    if id == 0 { "another member".to_owned() } else { format!("member {id:x}") }
}

impl Wait {
    /// Returns the label of this reason in the metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Wait::Leader { .. } => "no_leader",
            Wait::Cluster { .. } | Wait::IdMismatch => "not_listed",
            Wait::Witnesses { .. } | Wait::Joining { .. } | Wait::Restored { .. } => "first_start",
            Wait::Wiped { .. } | Wait::Log { .. } => "wal_lost",
            Wait::OldCopy { .. } => "old_copy",
            Wait::State => "state_lost",
            Wait::Forked { .. } => "forked",
            Wait::Conflict { .. } => "conflict",
            Wait::SetAsideFull => "set_aside_full",
        }
    }

    /// Returns the message with the remedies for a member of this kind.
    pub fn explain(&self, kind: MemberKind) -> String {
        format!("{self}{}", Advice(self.remedies(kind)))
    }

    pub fn remedies(&self, kind: MemberKind) -> &'static [Remedy] {
        match self {
            Wait::Leader { .. } | Wait::OldCopy { .. } | Wait::State => {
                &[START_PEERS, FORCE_NEWEST, RESTORE, JOIN_REPLACEMENT]
            }
            Wait::Log { .. } => &[START_PEERS, MOUNT_WAL, FORCE_NEWEST, RESTORE, JOIN_REPLACEMENT],
            Wait::IdMismatch => {
                &[START_PEERS, CORRECT_FLAGS, FORCE_NEWEST, RESTORE, JOIN_REPLACEMENT]
            }
            Wait::Restored { .. } => &[START_PEERS, JOIN_THEIRS, FORCE_NEWEST, RESTORE_OWN],
            Wait::Witnesses { .. } => &[START_PEERS, USE_EXISTING, FORCE_NEWEST, RESTORE],
            Wait::Cluster { .. } | Wait::Joining { .. } | Wait::Wiped { .. } => {
                &[START_PEERS, CORRECT_FLAGS, ADD_MEMBER, FORCE_NEWEST, RESTORE]
            }
            // An arbiter's history can be kept only by a data member that shares it.
            Wait::Forked { .. } | Wait::Conflict { .. } if !kind.rules().supplies_state => {
                &[JOIN_THEIRS, FORCE_NEWEST, RESTORE]
            }
            Wait::Forked { has_state, .. } | Wait::Conflict { has_state, .. } => {
                if *has_state {
                    &[JOIN_THEIRS, FORCE_THEIRS, FORCE_OWN]
                } else {
                    &[JOIN_THEIRS, FORCE_THEIRS, RESTORE_OWN]
                }
            }
            Wait::SetAsideFull => &[EMPTY_SET_ASIDE],
        }
    }
}

/// Logs a [`Wait`] when its kind changes, and repeats it periodically.
#[derive(Default)]
pub struct Reminder(Option<(Instant, std::mem::Discriminant<Wait>)>);

impl Reminder {
    pub fn say(&mut self, now: Instant, member: MemberKind, wait: &Wait) {
        let kind = std::mem::discriminant(wait);
        if self.0.is_none_or(|(at, said)| said != kind || now - at >= REMIND_AFTER) {
            self.0 = Some((now, kind));
            let message = wait.explain(member);
            tracing::warn!("{message}");
            probe::wait_reason(&message);
            fact(Fact::Other { what: "waits", number: 0 });
        }
    }
}
