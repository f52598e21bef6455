//! Keeps the model's voters and the checks' epoch current.

use std::collections::{BTreeMap, BTreeSet};

use mettle_platform::hook::RaftState;
use mettle_world::member::Member;

use super::{Observer, State};
use crate::model::{Impairment, Model, Role};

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
        let candidates = || {
            let mut changes = model.periods(Impairment::ChangingMembership);
            changes.retain(|(it, _)| model.machine(*it).role != Role::Replica);
            // Changes in progress sort last.
            changes.sort_by_key(|(_, time)| time.end);
            changes.into_iter().map(|(it, _)| it).collect()
        };
        let ids: Vec<_> = own.voters.iter().map(|id| (*id, self.standings.member(*id))).collect();
        if let Some(voters) = locate(&ids, &mut self.inferred_voters, candidates) {
            model.set_voters(now_ns, voters);
        }
    }
}

/// Returns the machines of the voters in ascending order, or `None` unless each has its own.
///
/// The operator does not know a new member's id if the response was lost. Such an id gets the last candidate without
/// a voter. `inferred` keeps that choice, since later changes concern other machines.
fn locate(
    ids: &[(u64, Option<Member>)],
    inferred: &mut BTreeMap<u64, Member>,
    candidates: impl Fn() -> Vec<Member>,
) -> Option<Vec<Member>> {
    let mut voters: BTreeSet<Member> = ids.iter().filter_map(|it| it.1).collect();
    let mut unknown: Vec<u64> = ids.iter().filter(|it| it.1.is_none()).map(|it| it.0).collect();
    unknown.sort_by_key(|id| !inferred.contains_key(id));
    for id in unknown {
        let earlier = inferred.get(&id).copied();
        let machine = candidates().into_iter().chain(earlier).rfind(|it| !voters.contains(it))?;
        inferred.insert(id, machine);
        voters.insert(machine);
    }
    (voters.len() == ids.len()).then(|| voters.into_iter().collect())
}

impl Observer {
    pub fn model(&self) -> &Model {
        &self.0.model
    }

    pub fn end_epoch(&self) {
        self.state().rules.end_epoch(self.0.environment.now_ns(), &self.0.environment.disk);
    }

    pub fn begin_epoch(&self, running: &[Member]) {
        let environment = &self.0.environment;
        self.state().rules.begin_epoch(environment.now_ns(), running, &environment.disk);
    }

    /// Stops comparing a member with the others. `may_compete` means that it may have their cluster id.
    pub fn separate(&self, member: Member, may_compete: bool) {
        self.state().rules.history.outsiders.insert(member, may_compete);
    }

    pub fn admit(&self, member: Member) {
        let environment = &self.0.environment;
        self.state().rules.admit(environment.now_ns(), member, &environment.disk);
    }

    /// Returns the index of the entry that created `revision` in this epoch.
    pub fn index_of(&self, revision: i64) -> Option<u64> {
        self.state().rules.index_of(revision)
    }

    /// Returns the last index that a member would recover from its WAL.
    pub fn log_end(&self, member: Member) -> u64 {
        let readable = self.state().rules.durable.readable(&self.0.environment.disk, member);
        readable.map_or(0, |it| it.log.last)
    }

    /// Returns the revision after the last entry that a member applied in this epoch.
    pub fn revision_of(&self, member: Member) -> Option<i64> {
        self.state().rules.applied_by(member).map(|(_, revision)| revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_with_an_unknown_id_stays_on_its_machine() {
        let [m1, m2, m3] = [1, 2, 3].map(Member::new);
        let mut inferred = BTreeMap::new();
        // The response to the addition of m3 was lost, and the removal of m2 has begun.
        let changes = || vec![m3, m2];
        let before = [(1, Some(m1)), (2, Some(m2)), (3, None)];
        assert_eq!(locate(&before, &mut inferred, changes), Some(vec![m1, m2, m3]));
        let after = [(1, Some(m1)), (3, None)];
        assert_eq!(locate(&after, &mut inferred, changes), Some(vec![m1, m3]));
        let known = [(1, Some(m1)), (3, Some(m2))];
        assert_eq!(locate(&known, &mut inferred, changes), Some(vec![m1, m2]));
    }
}
