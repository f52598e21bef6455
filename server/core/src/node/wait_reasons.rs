//! Log messages that explain what a member is waiting for, and what an operator can do about it.

use std::time::{Duration, Instant};

use crate::consensus::types::{MemberKind, NodeId};
use crate::log::log;
use crate::probe::{Fact, fact};

/// Interval at which a waiting member repeats its message.
pub const REMIND_AFTER: Duration = Duration::from_secs(10);

/// Why a member is not serving yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Wait {
    #[error(
        "waiting for a leader; unreachable voters: {silent:x?}. Start them, or repair the network"
    )]
    Leader { silent: Vec<NodeId> },
    #[error(
        "waiting to reach the cluster to join: no reachable peer lists this member. Start the members in \
         --initial-cluster, or correct that flag. If this member was never added, run `etcdctl member add` once the \
         cluster has a leader"
    )]
    Cluster,
    #[error(
        "waiting for a member list: the stored ids do not match the flags, and no reachable peer lists this member. \
         Restart with the original --initial-cluster and --initial-cluster-token, or start the other members"
    )]
    IdMismatch,
    #[error(
        "the WAL is empty: waiting for more members before the first start; unreachable voters: {silent:x?}. Start \
         them with the same --initial-cluster and token"
    )]
    Witnesses { silent: Vec<NodeId> },
    #[error(
        "the WAL is empty, and the reachable members cannot rule out that this member has run before and lost its \
         disk; unreachable voters: {silent:x?}. Start one of them"
    )]
    Joining { silent: Vec<NodeId> },
    #[error(
        "the WAL is lost: waiting for a quorum of the other members; unreachable voters: {silent:x?}. Start them, or \
         mount the WAL's disk and restart"
    )]
    Log { silent: Vec<NodeId> },
    #[error(
        "the data directory is an older copy: waiting for a quorum of the other members, or for all voters; \
         unreachable voters: {silent:x?}. Start them"
    )]
    OldCopy { silent: Vec<NodeId> },
    #[error("the state file is damaged: waiting for a data member to send its own. Start one")]
    State,
    #[error(
        "the cluster history of members {peers:x?} has diverged from this member's, so it cannot form a quorum. Its \
         data directory may hold the only copy of some writes. To join their history, move this directory away and \
         restart"
    )]
    Forked { peers: Vec<NodeId> },
    #[error(
        "waiting for an operator: this member is the only voter in its own list, but {} has another history under the \
         same cluster id. Each side may hold writes that the other lacks, so the data directory is kept as it is. To keep \
         the other members' history, move this directory away and restart; if they have no quorum without this member, \
         start one of them with --force-new-cluster instead. To keep this one, stop the other members and start this \
         member with --force-new-cluster (once without the flag first, if it is already set)",
        member(*.peer)
    )]
    Conflict { peer: NodeId },
    #[error(
        "waiting for an operator: a repair must set this member's data aside, but set-aside/ is full. Move its \
         subdirectories out of the data directory"
    )]
    SetAsideFull,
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
            Wait::Cluster | Wait::IdMismatch => "not_listed",
            Wait::Witnesses { .. } | Wait::Joining { .. } => "first_start",
            Wait::Log { .. } => "wal_lost",
            Wait::OldCopy { .. } => "old_copy",
            Wait::State => "state_lost",
            Wait::Forked { .. } => "forked",
            Wait::Conflict { .. } => "conflict",
            Wait::SetAsideFull => "set_aside_full",
        }
    }

    /// Returns the message with the remedy for a member of this kind.
    pub fn explain(&self, kind: MemberKind) -> String {
        format!("{self}{}", self.remedy(kind))
    }

    /// Returns the advice that follows the message, which depends on what a member of this kind can do.
    fn remedy(&self, kind: MemberKind) -> String {
        let rules = kind.rules();
        let force = format!(
            ". If the quorum is permanently lost, stop all members and {}, or restore a snapshot",
            rules.lost_quorum_remedy
        );
        match self {
            Wait::Log { .. } if rules.supplies_state => format!(
                "{force}; `mettled snapshot save --salvage` can read a data directory without its WAL"
            ),
            Wait::State if rules.supplies_state => {
                ", or save the intact data with `mettled snapshot save --salvage`".to_owned()
            }
            Wait::Witnesses { .. } => {
                format!(
                    ", or use --initial-cluster-state existing to join a running cluster{force}"
                )
            }
            Wait::Leader { .. }
            | Wait::Joining { .. }
            | Wait::Log { .. }
            | Wait::OldCopy { .. } => force,
            Wait::Forked { .. } => {
                format!(
                    ". To keep this one, restore or wipe the other members, or {}",
                    rules.fork_remedy
                )
            }
            Wait::Cluster
            | Wait::IdMismatch
            | Wait::State
            | Wait::Conflict { .. }
            | Wait::SetAsideFull => String::new(),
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
            log!(warn, "{}", wait.explain(member));
            fact(Fact::Other { what: "waits", number: 0 });
        }
    }
}
