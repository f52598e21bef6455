//! Checks that a member would recover from a power loss, by opening [copies](crate::recovery) of its files.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_excuses::table;
use mettle_scenarios::checks;
use mettle_world::sabotaged;

use crate::check::{Check, Context, Event, register};
use crate::recovery::{Copies, Moment};
use crate::violation::MaybeViolation;

#[derive(Clone, Default)]
struct PowerLoss(Arc<Mutex<Copies>>);

register!(PowerLoss, Run, rank = 10);

impl Check for PowerLoss {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let member = at.member;
        match event {
            Event::Probe(name) => return self.examine(at, |_| Moment::at_probe(name)),
            Event::Storage(event) => return self.examine(at, |it| it.follow(member, event)),
            Event::Starts => self.copies().begin_process(member),
            Event::RunEnds => self.count(at),
            _ => {}
        }
        None
    }
}

impl PowerLoss {
    fn copies(&self) -> MutexGuard<'_, Copies> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn examine(
        &self,
        at: &mut Context<'_>,
        moment: impl FnOnce(&mut Copies) -> Option<Moment>,
    ) -> MaybeViolation {
        let mut copies = self.copies();
        if copies.violation.is_some() || sabotaged!("no copy is opened") {
            return None;
        }
        let Some(moment) = moment(&mut copies) else { return copies.violation.clone() };
        let (check, source, member) = (self.clone(), at.settings.copies.clone()?, at.member);
        let damaged = at.history.has_damage(member, at.durable, at.model).then_some(member);
        let is_damaged =
            at.model.excuses_now(&table::DAMAGED_FILES, damaged, member, checks::COPY_WAL);
        at.unlocked = Some(Box::new(move || {
            let mut copies = check.copies();
            copies.open(&source, member, moment, is_damaged);
            copies.violation.clone()
        }));
        None
    }

    /// Adds the numbers of opened and skipped copies to the verdict.
    fn count(&self, at: &mut Context<'_>) {
        // A copy that panicked twice never releases the lock.
        let Ok(copies) = self.0.try_lock() else { return };
        for (check, cases) in copies.cases.counts() {
            at.cases.add(check, cases);
        }
        for (&(result, moment), &count) in &copies.counts {
            at.model.count_seen(format!("copy {result}: {moment}"), count);
            if result == "skipped for damage" {
                at.model.not_checked(
                    "copies of a member's WAL while its files were damaged".to_owned(),
                );
            }
        }
    }
}

impl fmt::Debug for PowerLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PowerLoss").finish_non_exhaustive()
    }
}
