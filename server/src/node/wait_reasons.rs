//! Log messages that explain what a member is waiting for, and what an operator can do about it.

use std::time::{Duration, Instant};

use crate::consensus::types::NodeId;
use crate::probe::{Fact, fact};

/// Interval at which a waiting member repeats its message.
const REMIND_AFTER: Duration = Duration::from_secs(10);

const FORCE: &str = "If the quorum is permanently lost, stop all members and start the one with the newest data once \
                     with --force-new-cluster, or restore a snapshot";

/// Why a member is not serving yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Wait {
    #[error(
        "waiting for a leader; unreachable voters: {silent:x?}. Start them, or repair the network. {FORCE}"
    )]
    Leader { silent: Vec<NodeId> },
    #[error(
        "waiting to reach the cluster to join: start a member listed in --initial-cluster, or correct that flag"
    )]
    Cluster,
    #[error(
        "the WAL is empty: waiting for more members before the first start; unreachable voters: {silent:x?}. Start \
         them with the same --initial-cluster and token, or use --initial-cluster-state existing to join a running \
         cluster. {FORCE}"
    )]
    Witnesses { silent: Vec<NodeId> },
    #[error(
        "the WAL is lost: waiting for a quorum of the other members; unreachable voters: {silent:x?}. Start them, or \
         mount the WAL's disk and restart. {FORCE}; `mettled snapshot save --salvage` can read a data directory \
         without its WAL"
    )]
    Log { silent: Vec<NodeId> },
    #[error(
        "the data directory is an older copy: waiting for a quorum of the other members, or for all voters; \
         unreachable voters: {silent:x?}. Start them. {FORCE}"
    )]
    OldCopy { silent: Vec<NodeId> },
    #[error(
        "the state file is damaged: waiting for another member to send its own. Start one, or save the intact data \
         with `mettled snapshot save --salvage`"
    )]
    State,
    #[error(
        "the cluster history of members {peers:x?} has diverged from this member's, so it cannot form a quorum. Its \
         data directory may hold the only copy of some writes. To keep this history, restore or wipe the other \
         members, or stop them and use --force-new-cluster here. To join theirs, move this directory away and restart"
    )]
    Forked { peers: Vec<NodeId> },
    #[error(
        "another cluster lists this member's peer URL, so it will not run as a single-member cluster. Once that \
         cluster has a leader, this member will set its own data aside and rejoin it. To keep running alone, stop the \
         other members and start once with --force-new-cluster"
    )]
    Superseded,
    #[error(
        "this member was restored as a single-member cluster, but a cluster with the same id is still running and \
         lists it. Stop the other members, or restore with a new --initial-cluster-token"
    )]
    Rival,
}

/// Logs a [`Wait`] when its kind changes, and repeats it periodically.
#[derive(Default)]
pub(crate) struct Reminder(Option<(Instant, std::mem::Discriminant<Wait>)>);

impl Reminder {
    pub(crate) fn say(&mut self, now: Instant, wait: &Wait) {
        let kind = std::mem::discriminant(wait);
        if self.0.is_none_or(|(at, said)| said != kind || now - at >= REMIND_AFTER) {
            self.0 = Some((now, kind));
            tracing::warn!("{wait}");
            fact(Fact::Other { what: "waits", number: 0 });
        }
    }
}
