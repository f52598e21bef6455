//! A summary of the Raft core's state, for diagnostics and the simulator's reports.

use super::core::{Core, RoleState};
use super::progress::{Progress, ProgressState};
use super::types::{NodeId, Role};
use crate::probe::{Follower, MemberStatus};

impl Core {
    /// Returns this member's Raft status: role, term, log indexes and, on a leader, each follower's progress.
    pub fn standing(&self) -> MemberStatus {
        let peers = match &self.role_state {
            RoleState::Leader(leader) => {
                leader.progress.iter().map(|(id, progress)| follower(*id, progress)).collect()
            }
            _ => Vec::new(),
        };
        MemberStatus {
            role: self.role().word(),
            term: self.term,
            vote: self.vote,
            leader: self.leader,
            first: self.log.first_index(),
            last: self.log.last_index(),
            durable: self.log.stable(),
            commit: self.log.commit(),
            peers,
            ..MemberStatus::default()
        }
    }
}

fn follower(id: NodeId, progress: &Progress) -> Follower {
    let (in_flight, sending) = match &progress.state {
        ProgressState::Probe { paused } => (usize::from(*paused), "probe"),
        ProgressState::Replicate { inflight } => (inflight.len(), "replicate"),
        ProgressState::Snapshot { .. } => (0, "snapshot"),
    };
    Follower { id, matched: progress.matched, in_flight, sending }
}

impl Role {
    /// Returns the role's name in lower case.
    pub fn word(self) -> &'static str {
        match self {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        }
    }
}
