//! Gathers the indeterminate writes that may fill a hole, the likeliest first.
//!
//! Evidence names the candidates of a hole. Without evidence every write that was called in time is
//! a candidate, unless
//!
//! * the timelines of its keys exclude it (`fits`), or
//! * a later hole needs it (`later_needs`): answers show how often a key was put between two
//!   revisions, and which value was written at another hole.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::Replay;
use super::choice_point::ChoicePoint;
use crate::history::{EventType, PlainOp};
use crate::linearizability::key_fit::Fit;
use crate::linearizability::watch_evidence::WatchEvidence;

/// What another hole may lose if this hole uses a write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Worth {
    /// A plain put whose value no answer shows at any hole.
    Unobserved,
    Unknown,
    /// An answer shows the value of this put at a later hole.
    ShownLater,
}

/// The candidates of a hole without evidence, while they are gathered.
#[derive(Default)]
struct Gathered {
    hole: i64,
    /// How many indeterminate writes were called in time. They have the lowest numbers.
    in_time: u32,
    /// Whether unobserved puts of one key are interchangeable.
    alike: bool,
    /// Candidates by fit, then by their worth to other holes, then with the latest call first: most
    /// writes are done soon after their call, or never.
    ranked: Vec<(Fit, Worth, u32)>,
    stands_for_others: bool,
    conflicts: BTreeSet<usize>,
    unfit: Vec<(u32, bool)>,
    unfit_keys: Vec<u32>,
}

impl Replay<'_, '_> {
    /// Opens a choice point for a hole.
    pub(super) fn open_choice_point(&mut self, hole: i64) {
        let mut point = if let Some(mut pool) = self.named_candidates(hole) {
            let matched = self.survey.as_ref().and_then(|survey| survey.writers.get(&hole));
            if let Some(place) = matched.and_then(|own| pool.iter().position(|one| one == own)) {
                pool[..=place].rotate_right(1);
            }
            ChoicePoint::new(hole, pool, true)
        } else {
            let mut gathered = self.gather(hole, self.in_time(hole));
            gathered
                .ranked
                .sort_unstable_by_key(|(fit, worth, number)| (*fit, *worth, Reverse(*number)));
            let mut pool: Vec<u32> = gathered.ranked.iter().map(|(_, _, number)| *number).collect();
            self.prefer_shown_later(hole, &mut pool);
            let mut point = ChoicePoint::new(hole, pool, false);
            point.stands_for_others = gathered.stands_for_others;
            point.conflicts = gathered.conflicts;
            point.unfit = gathered.unfit;
            point.unfit_keys = gathered.unfit_keys;
            point
        };
        if let Some(hinted) = self.hinted(hole) {
            point.pool.retain(|number| *number != hinted);
            point.pool.insert(0, hinted);
        }
        self.push_point(point);
    }

    /// Moves the puts to the front whose value a later event shows as written at the hole. The search would otherwise
    /// learn of a wrong choice only at that event. No candidate is dropped: the event may be wrong.
    fn prefer_shown_later(&self, hole: i64, pool: &mut [u32]) {
        let Some(kv) = self.watch_evidence.and_then(|all| all.shown_later(hole)) else { return };
        let putters = self.indeterminate.putters(&kv.key, Some(&kv.value));
        pool.sort_by_key(|number| !putters.contains(number));
    }

    /// The unused write that a hint names for a hole at which no answer shows a value.
    fn hinted(&self, hole: i64) -> Option<u32> {
        let hints = self.hints.filter(|_| self.answer_evidence.at_hole(hole).is_empty())?;
        let in_time = self.in_time(hole);
        self.watched(hints, hole)?.into_iter().find(|number| {
            *number < in_time
                && self.could_make(*number, hole)
                && self.used[*number as usize].is_none()
        })
    }

    /// The writes that evidence names for a hole, and that can have made it. None without evidence.
    pub(super) fn named_candidates(&self, hole: i64) -> Option<Vec<u32>> {
        let in_time = self.in_time(hole);
        let mut pool = self.evidence(hole)?;
        pool.retain(|number| *number < in_time && self.could_make(*number, hole));
        Some(pool)
    }

    /// The candidates that evidence names for a hole. None without evidence.
    fn evidence(&self, hole: i64) -> Option<Vec<u32>> {
        if let Some(seen) =
            self.answer_evidence.at_hole(hole).iter().min_by_key(|seen| seen.keys_only)
        {
            let value = (!seen.keys_only).then_some(&seen.kv.value);
            return Some(self.indeterminate.putters(&seen.kv.key, value));
        }
        if let Some(key) = self.answer_evidence.born_at(hole) {
            return Some(self.indeterminate.putters(key, None));
        }
        self.watched(self.watch_evidence?, hole)
    }

    /// The writes that can have made the first event of a hole. None without an event.
    fn watched(&self, watch_evidence: &WatchEvidence<'_, '_>, hole: i64) -> Option<Vec<u32>> {
        let (_, received) = watch_evidence.at(hole).first()?;
        let kv = &received.event.kv;
        Some(match received.event.kind {
            EventType::Put => self.indeterminate.putters(&kv.key, Some(&kv.value)),
            EventType::Delete => self.indeterminate.deleters(&kv.key),
        })
    }

    /// Gathers the candidates of a hole without evidence.
    fn gather(&mut self, hole: i64, in_time: u32) -> Gathered {
        let indeterminate = self.indeterminate;
        let alike = self.watch_evidence.is_none() && !self.answer_evidence.values_matter();
        let mut gathered = Gathered { hole, in_time, alike, ..Gathered::default() };
        for key in 0..indeterminate.keys() {
            let first = |list: &[u32]| list.first().is_some_and(|number| *number < in_time);
            if first(indeterminate.plain_puts(key)) {
                self.plain_puts(key, &mut gathered);
            }
            if first(indeterminate.plain_deletes(key)) {
                self.plain_deletes(key, &mut gathered);
            }
        }
        for &number in indeterminate.others().iter().take_while(|number| **number < in_time) {
            if !self.could_make(number, hole) {
                continue;
            }
            if self.is_taken(number, &mut gathered.conflicts) {
                continue;
            }
            match self.fit(number) {
                fit @ (Fit::Never | Fit::Wrong) => {
                    gathered.unfit.push((number, fit == Fit::Wrong));
                }
                fit => gathered.ranked.push((fit, self.worth(number, hole), number)),
            }
        }
        gathered
    }

    /// A put that keeps the value of its key is a candidate for every hole that shows the key. So no count
    /// proves that such a hole needs the put of that value, though the hole almost always does.
    fn worth(&self, number: u32, hole: i64) -> Worth {
        let request = &self.indeterminate.writes[number as usize].record.request;
        let is_shown_later = |op| {
            let PlainOp::Put(put) = op else { return false };
            self.answer_evidence.holes_with(&put.key, &put.value).last() > Some(&hole)
        };
        if self.is_unobserved(number) {
            Worth::Unobserved
        } else if request.ops().any(is_shown_later) {
            Worth::ShownLater
        } else {
            Worth::Unknown
        }
    }

    /// Gathers the plain puts of a key that may fill the hole.
    fn plain_puts(&mut self, key: u32, gathered: &mut Gathered) {
        let Gathered { hole, in_time, alike, .. } = *gathered;
        self.steps += 1;
        let name = self.indeterminate.key(key);
        let fit = self.fit_put(name, hole, self.store.now().get(name));
        if ruled_out(fit, key, gathered) {
            return;
        }
        // Later holes need every put of the key that is left.
        if let Fit::Free | Fit::Conditional(_) = fit {
            let known = self.answer_evidence.of(name);
            let later = known.map_or(&[][..], |known| known.put_needs(hole));
            if let Some(points) = self.too_few_left(later, self.indeterminate.suppliers(key)) {
                return gathered.conflicts.extend(points);
            }
        }
        // No write is left that could delete the key again in time.
        if let (Fit::Conditional(by), Some(known)) = (fit, self.answer_evidence.of(name))
            && let Some(points) = self.all_used(&known.deleters, by)
        {
            return gathered.conflicts.extend(points);
        }
        let called =
            self.indeterminate.plain_puts(key).iter().take_while(|number| **number < in_time);
        let mut users = BTreeSet::new();
        let mut stands = None;
        for &number in called {
            if self.is_taken(number, &mut users) {
                continue;
            }
            if let Some(points) = self.needed_later(number, hole) {
                gathered.conflicts.extend(points);
                continue;
            }
            let unobserved = alike
                && self.is_unobserved(number)
                && self.indeterminate.reservations.of(number).is_none();
            if unobserved {
                let lease = self.indeterminate.writes[number as usize].lease();
                if stands.is_some_and(|(other, _)| other == lease) {
                    gathered.stands_for_others = true;
                    continue;
                }
                stands = Some((lease, number));
            }
            gathered.ranked.push((fit, self.worth(number, hole), number));
        }
        if stands.is_none() {
            gathered.conflicts.extend(users);
        }
    }

    /// Gathers the plain deletions of a key that may fill the hole.
    fn plain_deletes(&mut self, key: u32, gathered: &mut Gathered) {
        let Gathered { hole, in_time, .. } = *gathered;
        self.steps += 1;
        let name = self.indeterminate.key(key);
        let now = self.store.now().get(name);
        let fit = now.map_or(Fit::Wrong, |now| self.fit_delete(name, hole, now));
        let unchanged = now.is_none() && self.answer_evidence.unchanged_at(name, hole);
        if ruled_out(if unchanged { Fit::Never } else { fit }, key, gathered) {
            return;
        }
        // Later holes need every deletion of the key that is left.
        if let (Fit::Free | Fit::Conditional(_), Some(known)) = (fit, self.answer_evidence.of(name))
            && let Some(points) = self.too_few_left(known.deletion_needs(hole), &known.deleters)
        {
            return gathered.conflicts.extend(points);
        }
        // No write is left that could put the key again in time.
        if let Fit::Conditional(by) = fit
            && let Some(points) = self.all_used(self.indeterminate.suppliers(key), by)
        {
            return gathered.conflicts.extend(points);
        }
        let called = self.indeterminate.plain_deletes(key).iter();
        let called = called.take_while(|number| **number < in_time).copied();
        let mut users = BTreeSet::new();
        let mut stands = false;
        for number in called {
            let reserved = self.indeterminate.reservations.of(number).is_some();
            // All deletions of one key have the same effect.
            if (reserved || !stands) && !self.is_taken(number, &mut users) {
                gathered.ranked.push((fit, Worth::Unknown, number));
                stands |= !reserved;
            }
        }
        if !stands {
            gathered.conflicts.extend(users);
        }
    }
}

/// Whether no plain put (or plain deletion) of a key fits the hole.
fn ruled_out(fit: Fit, key: u32, gathered: &mut Gathered) -> bool {
    if fit == Fit::Wrong && gathered.unfit_keys.last() != Some(&key) {
        gathered.unfit_keys.push(key);
    }
    matches!(fit, Fit::Never | Fit::Wrong)
}
