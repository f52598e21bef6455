//! Breaks one rule of `docs/design/recovery.md` by lying to [`Startup::step`].

use std::time::Duration;

use mettle_core::peer::{Condition, PeerStatus, Report, Stake};

use crate::server::startup::peers::lists;
use crate::server::startup::{Event, Flags, Marker, Phase, Round, Startup};

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Rule {
    /// Broken by hiding the writes.
    WrittenDirectoriesKeepTheirIds,
    /// Broken by presenting every cluster id as the member's own.
    OtherClustersAreIgnored,
    /// Broken by dropping the recorded conflict.
    ConflictsWaitForAnOperator,
    /// Broken by hiding the peers' leader.
    NoForceBesideALeader,
    /// Broken in the driver, which deletes the files instead.
    UnreadFilesAreSetAside,
    /// Broken by answering for the peers that they know nothing.
    OnlyPeersRuleOutARepair,
    /// Broken in the driver, which passes `new` instead.
    ExistingNeverFounds,
    /// Broken by hiding the peers' writes, and like the next one.
    NoForceBesideNewerWrites,
    /// Broken by dropping the record of a refused force.
    RefusedForceIsSpent,
    /// Broken by hiding the peers' flag.
    NoForceBesideAForce,
    /// Broken by hiding the other members in the flags.
    FlagsNameTheCluster,
    /// Broken by `--found-with-quorum`.
    AllFoundersAnswer,
    /// Broken by hiding that the files were copied.
    CopiesAreOld,
    /// Broken by a wait of zero length.
    EmptyQuorumWaitsForCallers,
    /// Broken by hiding the lists that lack a wiped member's id.
    WipedMemberLooksUpItsIds,
    /// Broken like the previous one, and by skipping the leader's guard.
    OnlyMembersRejoin,
}

impl Rule {
    pub(super) fn distort_flags(self, flags: &mut Flags) {
        match self {
            Rule::FlagsNameTheCluster => flags.other_urls.clear(),
            Rule::AllFoundersAnswer => flags.founds_with_quorum = true,
            Rule::EmptyQuorumWaitsForCallers => flags.dial_period = Duration::ZERO,
            _ => {}
        }
    }

    pub(super) fn distort(self, event: &mut Event, startup: &Startup) {
        let cluster_id = startup.record.identity.cluster_id;
        match (self, event) {
            (Rule::WrittenDirectoriesKeepTheirIds, Event::Opened(contents)) => {
                contents.data.has_writes = false;
            }
            (Rule::OtherClustersAreIgnored, Event::Surveyed(Round { replies, callers, .. })) => {
                for caller in callers {
                    caller.identity.cluster_id = cluster_id;
                }
                for roster in replies.iter_mut().filter_map(|it| it.roster.as_mut()) {
                    roster.cluster_id = cluster_id;
                }
            }
            (Rule::CopiesAreOld, Event::Listed(files)) => files.is_copy = false,
            (Rule::ConflictsWaitForAnOperator, Event::Listed(files)) => {
                files.markers.remove(&Marker::Superseded);
                if let Some(record) =
                    files.record.as_mut().filter(|it| matches!(it.phase, Phase::Conflict(_)))
                {
                    record.phase = Phase::Active;
                }
            }
            (Rule::NoForceBesideALeader, Event::Surveyed(round)) => {
                for reply in round.replies.iter_mut().filter(|reply| reply.has_leader) {
                    reply.has_leader = false;
                    reply.stake = Some(Stake::default());
                    if let Some(report) =
                        reply.report.as_mut().filter(|it| it.condition == Condition::Serving)
                    {
                        report.condition = Condition::Leaderless;
                    }
                }
            }
            (Rule::OnlyPeersRuleOutARepair, Event::Surveyed(round)) if startup.needs_log() => {
                for reply in &mut round.replies {
                    (reply.status, reply.report) =
                        (Some(PeerStatus::default()), Some(Report::default()));
                    (reply.roster, reply.has_leader) = (None, false);
                }
            }
            (
                Rule::NoForceBesideNewerWrites | Rule::NoForceBesideAForce,
                Event::Surveyed(round),
            ) => {
                for stake in round.replies.iter_mut().filter_map(|reply| reply.stake.as_mut()) {
                    if self == Rule::NoForceBesideAForce {
                        stake.is_forcing = false;
                    } else {
                        stake.latest_write = 0;
                    }
                }
            }
            (Rule::NoForceBesideNewerWrites | Rule::RefusedForceIsSpent, Event::Listed(files)) => {
                files.markers.remove(&Marker::Forced);
                if let Some(record) = &mut files.record {
                    record.is_forced = false;
                }
            }
            (Rule::WipedMemberLooksUpItsIds | Rule::OnlyMembersRejoin, Event::Surveyed(round))
                if startup.record.phase == Phase::Wiped =>
            {
                for reply in &mut round.replies {
                    reply.roster.take_if(|roster| {
                        roster.cluster_id != cluster_id || !lists(roster, startup.id())
                    });
                }
            }
            _ => {}
        }
    }
}
