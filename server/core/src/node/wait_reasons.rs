//! Log messages that explain what a member is waiting for, and what an operator can do about it.

use std::time::{Duration, Instant};

use crate::consensus::types::{MemberKind, NodeId};
use crate::log::log;
use crate::probe::{Fact, fact};

/// Interval at which a waiting member repeats its message.
pub(crate) const REMIND_AFTER: Duration = Duration::from_secs(10);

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
        "another cluster lists this member's peer URL, so it will not run as a single-member cluster. Once that \
         cluster has a leader, this member will set its own data aside and rejoin it. To keep running alone, stop the \
         other members and start once with --force-new-cluster"
    )]
    Superseded,
    #[error(
        "this member's data is of a single-member cluster, but a cluster with the same id is still running and \
         lists it. Stop the other members, or restore with a new --initial-cluster-token"
    )]
    Rival,
}

impl Wait {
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
            Wait::Cluster | Wait::IdMismatch | Wait::State | Wait::Superseded | Wait::Rival => {
                String::new()
            }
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
            log!(warn, "{wait}{}", wait.remedy(member));
            fact(Fact::Other { what: "waits", number: 0 });
        }
    }
}
