//! Keeps the model's voters and the checks' epoch current.

use mettle_server::probe::RaftState;

use super::{Observer, State};
use crate::member::Member;
use crate::model::{Impairment, Model};

impl State {
    /// Learns a member's id and, if it leads, the committed voters.
    pub(super) fn track_voters(&mut self, now_ns: u64, member: Member, own: &RaftState<'_>) {
        self.standings.name(own.id, member);
        let model = self.rules.model.clone();
        if own.leader != own.id
            || self.rules.leader_now() != Some(member)
            || model.epoch().is_none()
        {
            return;
        }
        // The operator does not know a new member's id if the response was lost.
        let added =
            || model.periods(Impairment::ChangingMembership).pop().map(|(member, _)| member);
        let machine = |id: &u64| self.standings.member(*id).or_else(added);
        let Some(mut voters) = own.voters.iter().map(machine).collect::<Option<Vec<_>>>() else {
            return;
        };
        voters.sort_unstable();
        voters.dedup();
        if voters.len() == own.voters.len() {
            model.set_voters(now_ns, voters);
        }
    }
}

impl Observer {
    pub(crate) fn model(&self) -> &Model {
        &self.0.model
    }

    pub(crate) fn end_epoch(&self) {
        self.state().rules.end_epoch(self.0.environment.now_ns(), &self.0.environment.disk);
    }

    pub(crate) fn begin_epoch(&self, running: &[Member]) {
        let environment = &self.0.environment;
        self.state().rules.begin_epoch(environment.now_ns(), running, &environment.disk);
    }

    /// Returns the index of the entry that created `revision` in this epoch.
    pub(crate) fn index_of(&self, revision: i64) -> Option<u64> {
        self.state().rules.index_of(revision)
    }

    /// Returns the last index that a member would recover from its WAL.
    pub(crate) fn log_end(&self, member: Member) -> u64 {
        let readable = self.state().rules.durable.readable(&self.0.environment.disk, member);
        readable.map_or(0, |it| it.log.last)
    }

    /// Returns the revision after the last entry that a member applied in this epoch.
    pub(crate) fn revision_of(&self, member: Member) -> Option<i64> {
        self.state().rules.applied_by(member).map(|(_, revision)| revision)
    }
}
