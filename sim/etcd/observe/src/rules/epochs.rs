//! Limits the comparisons between members to one epoch.

use mettle_world::member::Member;

use super::Rules;
use crate::check::Event;
use crate::wal::WalSource;

impl Rules {
    pub(crate) fn end_epoch(&mut self, now_ns: u64, media: &dyn WalSource) {
        self.check_epoch_end(now_ns, media);
        self.is_between_epochs = true;
        self.history.outsiders.clear();
    }

    /// Starts to compare the members again. Those in `running` have kept their processes.
    pub(crate) fn begin_epoch(&mut self, at_ns: u64, running: &[Member], media: &dyn WalSource) {
        let voters = self.model.voters();
        let ends = voters.iter().filter_map(|it| self.durable.readable(media, *it));
        self.history.begin_epoch(ends.map(|it| it.log.last).max().unwrap_or(0));
        self.durable.begin_epoch(&voters);
        self.checks.begin_epoch();
        self.is_between_epochs = false;
        self.check(at_ns, Member::first(), Event::EpochBegins, media);
        self.history.in_office.retain(|member, _| running.contains(member));
        for member in running {
            self.adopt_office(at_ns, *member, media);
        }
    }

    /// Starts to compare an outsider with the other members again.
    pub(crate) fn admit(&mut self, at_ns: u64, member: Member, media: &dyn WalSource) {
        self.history.outsiders.remove(&member);
        // It may be the only member that has reported some commits, and has yet to apply them.
        let committed = self.committed_by(member);
        self.history.inherited_index = self.history.inherited_index.max(Some(committed));
        self.adopt_office(at_ns, member, media);
    }

    /// Informs the checks of a member's leadership, if they have missed its election.
    fn adopt_office(&mut self, at_ns: u64, member: Member, media: &dyn WalSource) {
        if let Some(&(term, _)) = self.history.in_office.get(&member)
            && !self.history.outsiders.contains_key(&member)
            && self.history.leader_of.get(&term) != Some(&member)
        {
            self.history.elected(at_ns, member, term);
            self.check(at_ns, member, Event::StillLeads { term }, media);
        }
    }

    /// Returns the index of the entry that created `revision`, if it is known.
    pub(crate) fn index_of(&self, revision: i64) -> Option<u64> {
        let since = self.history.applied.iter().rev().take_while(|(_, (at, _))| *at >= revision);
        since.last().map(|(index, _)| *index).filter(|_| !self.is_between_epochs)
    }
}
