//! What a member waits for, and what an operator can do about it.

use std::time::{Duration, Instant};

use crate::consensus::types::NodeId;
use crate::probe::{Fact, fact};

/// A waiting member repeats its message this often.
const REMIND_AFTER: Duration = Duration::from_secs(10);

const FORCE: &str = "If a quorum is lost for good, stop all members and start the one with the newest data once with \
                     --force-new-cluster, or restore a snapshot";

/// Why a member does not serve.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Wait {
    #[error(
        "waiting for a leader; silent voters: {silent:x?}. Start them, or repair the network. {FORCE}"
    )]
    Leader { silent: Vec<NodeId> },
    #[error(
        "waiting for the cluster that is joined: start a member that --initial-cluster names, or correct that flag"
    )]
    Cluster,
    #[error(
        "the log is empty: waiting for more members before the first start; silent voters: {silent:x?}. Start them \
         with the same --initial-cluster and token, or use --initial-cluster-state existing to join a running \
         cluster. {FORCE}"
    )]
    Witnesses { silent: Vec<NodeId> },
    #[error(
        "the log is lost: waiting for a quorum of the other members; silent voters: {silent:x?}. Start them, or mount \
         the disk of the log and restart. {FORCE}; `mettled snapshot save --salvage` reads a directory without its log"
    )]
    Log { silent: Vec<NodeId> },
    #[error(
        "the data directory is an older copy: waiting for a quorum of the other members, or for all voters; silent \
         voters: {silent:x?}. Start them. {FORCE}"
    )]
    OldCopy { silent: Vec<NodeId> },
    #[error(
        "the state is damaged: waiting for another member to send its own. Start one, or save what is intact with \
         `mettled snapshot save --salvage`"
    )]
    State,
    #[error(
        "members {peers:x?} belong to another history of this cluster, and leave this member no quorum. Its data \
         directory may hold the only copy of some writes. To keep this history, restore or empty the other members, \
         or stop them and use --force-new-cluster here. To join theirs, move this directory away and restart"
    )]
    Forked { peers: Vec<NodeId> },
    #[error(
        "another cluster lists this member's peer URL, so this member does not serve alone. It rejoins that cluster \
         once the cluster has a leader, and sets its own data aside. To stay alone, stop the other members and start \
         once with --force-new-cluster"
    )]
    Superseded,
    #[error(
        "this member was restored alone, and a cluster with the same id still serves and lists it. Stop the other \
         members, or restore with a new --initial-cluster-token"
    )]
    Rival,
}

/// Logs a [`Wait`] when its kind changes, and from time to time.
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
