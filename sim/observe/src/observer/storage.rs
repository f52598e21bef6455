//! Passes the members' storage events to the checks, and to the power-loss copies.

use std::sync::{MutexGuard, PoisonError};

use mettle_platform::hook::StorageEvent;
use mettle_world::member::Member;
use mettle_world::sabotaged;

use super::Observer;
use crate::check::Event;
use crate::model::Impairment;
use crate::recovery::{self, Copies, Moment};
use crate::rules::Rules;

impl Observer {
    pub(super) fn copies(&self) -> MutexGuard<'_, Copies> {
        self.0.copies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn on_storage(&self, event: &StorageEvent<'_>) {
        if recovery::is_in_copy() {
            return recovery::on_copy_event(event);
        }
        let Some(member) = self.current_member() else { return };
        let world = &self.0.environment;
        if let StorageEvent::LeaseStored { .. }
        | StorageEvent::LeaseExpired { .. }
        | StorageEvent::LeaseRenewed { .. } = event
        {
            return self.state().rules.check(
                world.now_ns(),
                member,
                Event::Lease(event),
                &world.disk,
            );
        }
        self.check_copy(member, |copies| copies.follow(member, event));
    }

    pub(super) fn check_copy(
        &self,
        member: Member,
        moment: impl FnOnce(&mut Copies) -> Option<Moment>,
    ) {
        let (mut copies, world) = (self.copies(), &self.0.environment);
        if copies.violation.is_some() || sabotaged!("no copy is opened") {
            return;
        }
        if let Some(moment) = moment(&mut copies) {
            copies.open(world, member, moment, self.has_damage(member));
        }
        if let Some(violation) = copies.violation.clone() {
            self.state().rules.note(world.now_ns(), Some(violation));
        }
    }

    /// Returns whether a fault has damaged or replaced any of a member's files, and they are not yet repaired.
    fn has_damage(&self, member: Member) -> bool {
        let mut state = self.state();
        state.rules.durable.is_damaged(member)
            || self.0.model.is_impaired(
                member,
                &[Impairment::Damaged],
                state.of(member).repaired_ns,
            )
    }

    /// Records since which start a member that begins a new WAL has had none, if damage explains the loss.
    pub(super) fn note_lost_wal(&self, member: Member) {
        if self.has_damage(member) {
            let mut state = self.state();
            let of = state.of(member);
            of.lost_wal.extend(of.started.iter().find(|it| Some(*it) > of.began.last()));
        }
    }

    /// Returns the starts at which a member found its WAL lost to damage (ns). It then rejoins without exiting.
    pub fn starts_without_wal(&self, member: Member) -> Vec<u64> {
        self.state().of(member).lost_wal.clone()
    }

    /// Adds the numbers of opened and skipped copies to the verdict.
    pub(super) fn count_copies(&self, rules: &mut Rules) {
        // A copy that panicked twice never releases the lock.
        let Ok(copies) = self.0.copies.try_lock() else { return };
        for (check, cases) in copies.cases.counts() {
            rules.cases.add(check, cases);
        }
        for (&(result, moment), &count) in &copies.counts {
            self.0.model.count_seen(format!("copy {result}: {moment}"), count);
            if result == "skipped for damage" {
                self.0.model.not_checked(
                    "copies of a member's WAL while its files were damaged".to_owned(),
                );
            }
        }
    }
}
