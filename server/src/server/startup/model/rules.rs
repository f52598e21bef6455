//! Breaks one rule of `docs/design/recovery.md` by lying to [`Startup::step`].

use mettle_core::peer::{Condition, PeerStatus, Report};

use crate::server::startup::{Event, Marker, Phase, Round, Startup};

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
}

impl Rule {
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
            (Rule::ConflictsWaitForAnOperator, Event::Listed(files)) => {
                files.markers.remove(&Marker::Superseded);
                if let Some(record) =
                    files.record.as_mut().filter(|it| matches!(it.phase, Phase::Conflict(_)))
                {
                    record.phase = Phase::Active;
                }
            }
            (Rule::NoForceBesideALeader, Event::Surveyed(round)) => {
                for reply in &mut round.replies {
                    reply.has_leader = false;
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
            _ => {}
        }
    }
}
