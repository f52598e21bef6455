//! Reports the faults that damage disks to the operator's [`DataTracker`], so that they can meet any maintenance.
//!
//! A running member still has its log in memory, so damage takes effect at its next start. Beside an intact quorum, the
//! member must then recover under every check. Otherwise it counts as an old copy of what is left of its directory.

use std::collections::BTreeMap;

use mettle_world::member::Member;

use super::data_loss::{DataTracker, Origin};
use super::{epochs, neighbour, outsiders};
use crate::action::operator::oracle::Directory;
use crate::context::RunContext;

/// Follows the starts of members until the operator's final checks have ended.
pub(super) fn watch(run: &RunContext) -> DataTracker {
    let data = DataTracker::of(run);
    tokio::spawn(data.clone().follow_starts());
    data
}

/// Runs `damage`, which corrupts or deletes files of `group`, and records which writes that may have destroyed.
pub(in crate::action) fn destroy(run: &RunContext, group: &[Member], damage: impl FnOnce()) {
    let data = DataTracker::of(run);
    if !data.markers.has_started() {
        return damage();
    }
    data.check_copies();
    let held: Vec<_> = group.iter().map(|it| (*it, data.search(*it, |_| true))).collect();
    damage();
    for (member, held) in held {
        data.note_damaged(member, &held);
    }
}

/// Records that a member's disk may lose what it writes from now on.
pub(in crate::action) fn distrust(run: &RunContext, member: Member) {
    destroy(run, &[member], || {
        DataTracker::of(run).state().copies.unreliable.insert(member);
    });
}

/// Returns what the operator knows of these directories now, for [`rolled_back`].
pub(in crate::action) fn origins(run: &RunContext, group: &[Member]) -> Vec<(Member, Origin)> {
    let data = DataTracker::of(run);
    group.iter().filter(|_| run.spec.has_maintenance()).map(|it| (*it, data.origin(*it))).collect()
}

/// Treats disks that fault `id` has rolled back as copies that the operator has put back, so they need no witness.
pub(in crate::action) async fn rolled_back(
    run: &RunContext,
    id: u32,
    origins: &[(Member, Origin)],
) {
    let (data, group) = (DataTracker::of(run), origins.iter().map(|it| it.0).collect::<Vec<_>>());
    if group.is_empty() {
        return;
    }
    outsiders::separate(run, &group, true);
    for &(member, origin) in origins {
        data.markers.displace(run, member);
        run.cluster.set_copied(member, true);
        data.note_old_copy(member, origin);
    }
    data.assess(&group, Some(id), 0);
    outsiders::confirm_quorum(run, 0).await;
}

impl DataTracker {
    async fn follow_starts(self) {
        let (cluster, mut boots) = (&self.run.cluster, BTreeMap::new());
        while !self.markers.state().has_concluded {
            for member in cluster.running() {
                let boot = cluster.boot_number(member);
                if boots.insert(member, boot) != Some(boot) {
                    self.starts(member);
                }
            }
            cluster.next_start().await;
        }
    }

    fn starts(&self, member: Member) {
        let run = &self.run;
        if epochs::is_contested(run) && outsiders::exist(run) && !self.model().is_outside(member) {
            // It may follow an outsider from now on.
            outsiders::separate(run, &[member], true);
        }
        if !run.budget.is_whole(member) {
            self.starts_damaged(member);
        }
        neighbour::allow_for_mistakes(self, member);
    }

    fn starts_damaged(&self, member: Member) {
        let is_covered = self.has_intact_quorum_without(member);
        // Only the WAL can lose entries unnoticed.
        if self.run.observer.has_damaged_wal(member) {
            let is_empty = self.run.environment.disk.copy(member).files().next().is_none();
            let voters = (!is_empty).then(|| self.fewest_voters(member));
            self.forget(member, Directory::WalLost, voters);
            if !is_covered || self.state().copies.unreliable.contains(&member) {
                self.assess(&[member], None, 0);
            }
        } else if outsiders::exist(&self.run) {
            // It may take an outsider's state.
            outsiders::separate(&self.run, &[member], true);
        }
        if !is_covered {
            self.markers.displace(&self.run, member);
        }
    }

    /// Returns whether the member can only follow a quorum that has every write.
    fn has_intact_quorum_without(&self, member: Member) -> bool {
        let (run, model) = (&self.run, self.model());
        let is_intact = |it: Member| run.budget.is_whole(it) && self.amnesia(it).is_none();
        model.epoch().is_some()
            && !self.markers.has_doubts()
            && !outsiders::exist(run)
            && !model.machine(member).flags.may_found_without(model.listed_voters().len())
            && outsiders::is_quorum(run, is_intact)
    }
}
