//! Decides at startup whether a member starts, joins, repairs itself, waits or fails.
//!
//! `docs/design/recovery.md` has the same rules as a table.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use mettle_core::command::MemberRecord;
use mettle_core::consensus::types::{NodeId, Term};
use mettle_core::identity::BootId;
use mettle_core::node::membership::bootstrap::{Verdict, judge};
use mettle_core::node::wait_reasons::Wait;
use mettle_core::peer::{Condition, History, PeerStatus, Position, Report};

use crate::planted;

/// The condition of the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stored {
    /// No process has used the directory.
    Empty,
    Intact,
    /// The WAL is readable, but lacks votes or entries that the member has acknowledged.
    OldCopy,
    /// The WAL is missing or corrupt.
    Lost,
    /// The WAL is intact, but the previous process found too many peers with a diverged cluster history.
    Forked,
    /// The previous process ran as a single-member cluster, and found another cluster that lists this member.
    Superseded,
    /// A peer told the previous process that this member was removed.
    Removed,
}

/// How the member relates to its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Enrollment {
    /// The flags declare a new cluster.
    Initial,
    /// The flags ask to join an existing cluster.
    Joining,
    /// The data directory contains the member's removal.
    Removed,
}

/// The member's local inputs to the startup decision.
#[derive(Clone, Debug)]
pub(super) struct Local {
    pub(super) stored: Stored,
    pub(super) id: NodeId,
    pub(super) enrollment: Enrollment,
    pub(super) incarnation: u64,
    pub(super) history: History,
    /// The cluster's members, from the data directory if it has them, or else from the flags.
    pub(super) members: Vec<MemberRecord>,
    /// The store has a key or a lease, or the log has entries that may add one.
    pub(super) has_data: bool,
    /// `--force-new-cluster` is set and has not been applied yet.
    pub(super) is_forced: bool,
}

/// A peer's response to the startup query. Peers on earlier releases send no `Report`.
pub(super) type Response = (PeerStatus, Option<Report>);

/// The peers' inputs to the startup decision.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerResponses {
    pub(super) responses: BTreeMap<NodeId, Response>,
    /// The peers that have run since this member was added, and have never seen it start.
    pub(super) awaited_by: BTreeSet<NodeId>,
    pub(super) rival: Option<RivalState>,
    /// A peer with this cluster id has a leader, whether or not it still lists this member.
    pub(super) has_leader: bool,
}

/// The state of another cluster that has connected to this member and lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RivalState {
    Leaderless,
    Serving,
    /// It serves, with peers that this member had removed. Only the operator can choose a history.
    FormerPeers,
}

impl RivalState {
    pub(super) fn has_leader(self) -> bool {
        self != RivalState::Leaderless
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// Query the peers first.
    Ask,
    /// Start with the existing WAL, which may be empty.
    Start,
    /// Remove all other members, then start.
    Force,
    /// Adopt the identity under which another cluster lists this member.
    Join,
    /// The data directory is empty, but this peer knows an earlier incarnation of the member.
    DiskLost(NodeId, BootId),
    /// Rejoin the cluster with a new incarnation, and fetch a snapshot.
    Repair(Wait),
    /// Start with the old copy, but vote only for a candidate that has the newest log among all voters.
    Resume {
        floor: Position,
        term: Term,
    },
    Wait(Wait),
    /// This peer reports that the member was removed, or no peer contradicts an earlier such report.
    Removed(NodeId),
    NotForced(&'static str),
}

impl Local {
    fn voters(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|member| !member.is_learner).map(|member| member.id)
    }

    pub(super) fn is_alone(&self) -> bool {
        self.voters().eq([self.id])
    }

    fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }
}

fn condition((_, report): &Response) -> Condition {
    report.as_ref().map_or(Condition::Serving, |report| report.condition)
}

/// Returns whether the peer is taking part in Raft with an intact WAL.
pub(super) fn is_running(response: &Response) -> bool {
    matches!(condition(response), Condition::Serving | Condition::Leaderless)
}

/// Returns the next startup action. `heard` is `None` until the peers have been queried once.
pub(super) fn decide(local: &Local, heard: Option<&PeerResponses>) -> Decision {
    if local.stored == Stored::Intact && !local.is_forced && !local.is_alone() {
        return Decision::Start;
    }
    let Some(heard) = heard else { return Decision::Ask };
    let responses = &heard.responses;
    let silent =
        || local.voters().filter(|id| *id != local.id && !responses.contains_key(id)).collect();
    let removed_by =
        responses.iter().find(|(_, (standing, _))| standing.is_removed).map(|(id, _)| *id);
    match (local.stored, heard.rival.map(RivalState::has_leader)) {
        (Stored::Empty, Some(_)) => Decision::Join,
        (Stored::Empty, None) => {
            first_start(local, heard).unwrap_or_else(|| match local.enrollment {
                Enrollment::Joining => Decision::Wait(Wait::Joining { silent: silent() }),
                _ => Decision::Wait(Wait::Witnesses { silent: silent() }),
            })
        }
        _ if local.is_forced => force(local, heard),
        (Stored::Intact, Some(true))
            if heard.rival == Some(RivalState::FormerPeers)
                || local.history.lineage.is_restored() =>
        {
            Decision::Wait(Wait::Rival)
        }
        (Stored::Intact, Some(false)) if local.history.lineage.is_restored() => Decision::Start,
        (Stored::Intact | Stored::Superseded, Some(is_serving))
            if is_serving || !local.has_data =>
        {
            Decision::Join
        }
        (Stored::Intact, Some(_)) | (Stored::Superseded, _) => Decision::Wait(Wait::Superseded),
        (Stored::Intact, None) => Decision::Start,
        (Stored::Forked, _) => {
            let peers: Vec<_> = local
                .voters()
                .filter(|id| responses.get(id).is_some_and(|it| is_foreign(local, it)))
                .collect();
            let is_blocked = local.voters().count() - peers.len() < local.quorum();
            if is_blocked { Decision::Wait(Wait::Forked { peers }) } else { Decision::Start }
        }
        (Stored::Removed, _) => {
            let accepts = |it: &Response| {
                !it.0.is_removed && condition(it) == Condition::Serving && !is_foreign(local, it)
            };
            match removed_by {
                None if responses.values().any(accepts) => Decision::Start,
                _ => Decision::Removed(removed_by.unwrap_or(local.id)),
            }
        }
        (Stored::Lost | Stored::OldCopy, _) => {
            let is_lost = local.stored == Stored::Lost;
            let wait = if is_lost {
                Wait::Log { silent: silent() }
            } else {
                Wait::OldCopy { silent: silent() }
            };
            let is_served = responses
                .values()
                .any(|it| !it.0.is_removed && condition(it) == Condition::Serving);
            match removed_by {
                Some(by) => Decision::Removed(by),
                None if is_served => Decision::Repair(wait),
                None if is_lost => Decision::Wait(wait),
                None => resume(local, heard).unwrap_or(Decision::Wait(wait)),
            }
        }
    }
}

fn is_foreign(local: &Local, (standing, report): &Response) -> bool {
    let knows_another =
        standing.is_removed || ![0, local.incarnation].contains(&standing.life.incarnation);
    match report {
        Some(report) if local.history.is_forked_from(&report.history) => true,
        Some(_) => knows_another && local.history.is_fresh_restore(),
        None => knows_another,
    }
}

/// Decides whether a member with an empty WAL may start, by the [`bootstrap`](mettle_core::node::membership::bootstrap) rule.
/// Responses from learners and from members under repair do not count.
///
/// An added member also starts if it forms a quorum with the voters that await it. An earlier incarnation would have
/// dialled them, unless a partition hid it for as long as it ran.
fn first_start(local: &Local, heard: &PeerResponses) -> Option<Decision> {
    let is_other_voter = |id: &NodeId| *id != local.id && local.voters().any(|voter| voter == *id);
    let is_witness = |(id, it): &(&NodeId, &Response)| {
        let knows = it.0.is_removed || it.0.life.incarnation != 0;
        knows || is_other_voter(id) && (is_running(it) || condition(it) == Condition::Empty)
    };
    let witnesses: BTreeMap<_, _> =
        heard.responses.iter().filter(is_witness).map(|(id, it)| (*id, it.0)).collect();
    let members = local.voters().filter(is_other_voter).count() + 1;
    let awaiting = heard.awaited_by.iter().filter(|id| witnesses.contains_key(*id)).count();
    let awaiting = if planted!("added_member_needs_all_voters") { 0 } else { awaiting };
    match judge(members, &witnesses) {
        Verdict::Begin => Some(Decision::Start),
        Verdict::Known(peer) => Some(Decision::DiskLost(peer, witnesses[&peer].life)),
        Verdict::Removed(by) => Some(Decision::Removed(by)),
        Verdict::Wait => (awaiting >= members / 2).then_some(Decision::Start),
    }
}

fn force(local: &Local, heard: &PeerResponses) -> Decision {
    let running =
        local.voters().filter(|id| heard.responses.get(id).is_some_and(is_running)).count();
    if local.stored == Stored::Lost {
        Decision::NotForced(
            "the WAL is missing or damaged. Use the flag on another member, or save this member's data with `mettled \
             snapshot save --salvage` and restore that",
        )
    } else if running >= local.quorum()
        || heard.has_leader
        || heard.rival.is_some_and(RivalState::has_leader)
    {
        Decision::NotForced(
            "the other members are running and have a quorum, so there would be two clusters. Stop them first, or \
             start without the flag",
        )
    } else if local.enrollment == Enrollment::Removed {
        Decision::NotForced(
            "this member was removed from the cluster, but still has its data. Save that with `mettled snapshot \
             save`, and restore the file if no other member has a higher revision",
        )
    } else if local.members.iter().all(|member| member.id != local.id) {
        Decision::NotForced(
            "this member has not received the cluster's data yet. Use the flag on another member",
        )
    } else {
        Decision::Force
    }
}

/// Decides whether a member with an old copy of its data may resume when too few members are intact to repair it. If
/// all voters report a readable WAL, the newest log anywhere is among them, so stale members may vote for its owner.
fn resume(local: &Local, heard: &PeerResponses) -> Option<Decision> {
    let reports = || heard.responses.values().filter_map(|(_, report)| report.as_ref());
    let newest = reports()
        .filter(|it| it.history.last > local.history.last)
        .max_by_key(|it| it.history.last);
    let members = newest.map_or(&local.members, |report| &report.members);
    let voters: Vec<_> =
        members.iter().filter(|member| !member.is_learner).map(|member| member.id).collect();
    let (mut histories, mut intact) = (vec![&local.history], 0);
    for id in voters.iter().filter(|id| **id != local.id) {
        let report = heard.responses.get(id)?.1.as_ref()?;
        match report.condition {
            Condition::Leaderless => intact += 1,
            Condition::OldCopy => {}
            Condition::Serving | Condition::Empty | Condition::Waiting => return None,
        }
        histories.push(&report.history);
    }
    let floor = histories.iter().map(|history| history.last).max()?;
    let is_one_history =
        histories.iter().all(|one| histories.iter().all(|other| !one.is_forked_from(other)));
    let is_safe = is_one_history && reports().all(|report| report.history.committed <= floor);
    let term = reports().map(|report| report.term).max().unwrap_or(0);
    (is_safe && voters.contains(&local.id) && intact <= voters.len() / 2)
        .then_some(Decision::Resume { floor, term })
}
