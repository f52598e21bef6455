//! Limits the comparisons between members to one epoch.

use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::Rules;
use crate::wal::WalSource;

impl Rules {
    pub(crate) fn end_epoch(&mut self, now_ns: u64, media: &dyn WalSource) {
        self.check_disks(now_ns, media);
        self.is_between_epochs = true;
    }

    /// Starts to compare the members again. Those in `running` have kept their processes.
    pub(crate) fn begin_epoch(&mut self, at_ns: u64, running: &[Member], media: &dyn WalSource) {
        (self.leader_of, self.vote_of, self.committed, self.applied, self.applied_by) =
            Default::default();
        (self.hashed, self.digested, self.raft, self.campaign_term, self.is_between_epochs) =
            Default::default();
        self.checks.begin_epoch();
        self.durable.begin_epoch(&self.model.voters());
        self.in_office.retain(|member, _| running.contains(member));
        for (member, (term, _)) in self.in_office.clone() {
            self.cases.add(checks::ONE_LEADER, true);
            let broken = self.leader(at_ns, member, term);
            self.note(at_ns, broken);
        }
        for member in self.model.machines(|_| true) {
            self.promises.entry(member).or_default().release();
        }
        let ends =
            self.model.voters().into_iter().filter_map(|it| self.durable.readable(media, it));
        self.inherited_index = Some(ends.map(|it| it.log.last).max().unwrap_or(0));
    }

    /// Returns the index of the entry that created `revision`, if it is known.
    pub(crate) fn index_of(&self, revision: i64) -> Option<u64> {
        let since = self.applied.iter().rev().take_while(|(_, (at, _))| *at >= revision);
        since.last().map(|(index, _)| *index).filter(|_| !self.is_between_epochs)
    }
}
