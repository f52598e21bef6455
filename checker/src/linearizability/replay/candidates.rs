//! Collects the indeterminate writes that may have produced an unclaimed revision, most likely first.
//!
//! If a response or event shows what the revision changed, that determines the candidates. Otherwise
//! every write that was called early enough is a candidate, unless
//!
//! * the timelines of its keys rule it out (`fits`), or
//! * a later revision needs it (`pruning`): responses reveal how often a key was put between two
//!   revisions, and which value was written at another unclaimed revision.

use std::collections::BTreeSet;

use super::Replay;
use super::choice_point::ChoicePoint;
use crate::history::{EventType, Outcome, PlainOp};
use crate::linearizability::key_fit::Fit;
use crate::linearizability::watch_evidence::WatchEvidence;

/// How likely it is that another revision needs a write, from least to most likely.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LaterUse {
    /// A simple put whose value no response shows at any unclaimed revision.
    Unobserved,
    Unknown,
    /// A put whose value a response shows at a later unclaimed revision.
    ShownLater,
}

/// Accumulates the candidates for a revision that no response or event describes.
#[derive(Default)]
struct Gathered {
    hole: i64,
    /// Number of indeterminate writes that were called early enough. They have the lowest indexes.
    in_time: u32,
    /// Whether puts of the same key are interchangeable if their values were never read.
    alike: bool,
    /// Candidates to be sorted by `Fit`, then `LaterUse`, then latest call first, because most writes take
    /// effect soon after their call or never.
    ranked: Vec<(Fit, LaterUse, u32)>,
    stands_for_others: bool,
    conflicts: BTreeSet<usize>,
    unfit: Vec<(u32, bool)>,
    unfit_keys: Vec<u32>,
}

impl Replay<'_, '_> {
    /// Opens a choice point for the unclaimed revision `hole`.
    pub(super) fn open_choice_point(&mut self, hole: i64) {
        let mut point = if let Some(mut pool) = self.named_candidates(hole) {
            let matched = self.survey.as_ref().and_then(|survey| survey.writers.get(&hole));
            if let Some(place) = matched.and_then(|own| pool.iter().position(|one| one == own)) {
                pool[..=place].rotate_right(1);
            }
            ChoicePoint::new(hole, pool, true)
        } else {
            let mut gathered = self.gather(hole, self.in_time(hole));
            let direction = if self.reversals == 1 { 1 } else { -1 };
            gathered.ranked.sort_unstable_by_key(|(fit, worth, number)| {
                // A change that another write must revert is more likely the more revisions are left for that.
                let fit = match *fit {
                    Fit::Conditional(by) => Fit::Conditional(direction * by),
                    fit => fit,
                };
                let is_spare =
                    matches!(fit, Fit::Needed(_)) || !self.is_watched_later(*number, hole);
                (!is_spare, fit, *worth, direction * i64::from(*number))
            });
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
        self.steps += 1;
        self.visit(point.pool.len());
        if self.indeterminate.ends {
            self.drop_other_ends(&mut point.pool);
        }
        self.push_point(point);
    }

    /// Returns whether write `number` may have caused a watch event at an unclaimed revision after `hole`.
    fn is_watched_later(&self, number: u32, hole: i64) -> bool {
        let Some(watch_evidence) = self.watch_evidence else { return false };
        let last_watched = self.last_watched.get_or_init(|| {
            let mut last = vec![i64::MIN; self.indeterminate.len()];
            for hole in self.ops.holes() {
                let writers = self.watched(watch_evidence, hole).unwrap_or_default();
                self.visit(writers.len());
                for number in writers {
                    last[number as usize] = hole;
                }
            }
            last
        });
        last_watched[number as usize] > hole
    }

    /// Lets an acknowledged revocation stand for every other end of its lease, since no other revision can need it.
    fn drop_other_ends(&self, pool: &mut Vec<u32>) {
        let is_acknowledged = |number: &&u32| {
            self.indeterminate.writes[**number as usize].record.outcome == Outcome::Ok
        };
        let revoked: Vec<_> =
            pool.iter().filter(is_acknowledged).filter_map(|it| self.ends(*it)).collect();
        pool.retain(|it| {
            is_acknowledged(&it) || self.ends(*it).is_none_or(|id| !revoked.contains(&id))
        });
    }

    /// If a later event's `prev_kv` shows the value written at `hole`, moves the puts of that value to the
    /// front. Otherwise a wrong choice would surface only at that event. Drops no candidate, since the
    /// event may be wrong.
    fn prefer_shown_later(&self, hole: i64, pool: &mut [u32]) {
        let Some(kv) = self.watch_evidence.and_then(|all| all.shown_later(hole)) else { return };
        let putters = self.indeterminate.putters(&kv.key, Some(&kv.value));
        pool.sort_by_key(|number| !putters.contains(number));
    }

    /// Returns an unused write that matches the watch events in `hints` at revision `hole`, unless a response describes
    /// that revision.
    fn hinted(&mut self, hole: i64) -> Option<u32> {
        let hints = self.hints.filter(|_| self.answer_evidence.at_hole(hole).is_empty())?;
        let (in_time, mut pool) = (self.in_time(hole), self.watched(hints, hole)?);
        pool.retain(|number| {
            *number < in_time
                && self.could_make(*number, hole)
                && self.used[*number as usize].is_none()
        });
        // The events are checked against this choice, so a wrong one would blame correct events.
        let events: Vec<_> = hints.at(hole).iter().map(|(_, it)| it.event).collect();
        let fitting = pool.iter().copied().find(|number| self.causes_all(*number, &events));
        fitting.or(pool.first().copied())
    }

    /// Like `evidence`, but keeps only the writes whose call time and lease allow them to produce `hole`.
    pub(super) fn named_candidates(&self, hole: i64) -> Option<Vec<u32>> {
        let in_time = self.in_time(hole);
        let mut pool = self.evidence(hole)?;
        self.visit(pool.len());
        pool.retain(|number| *number < in_time && self.could_make(*number, hole));
        Some(pool)
    }

    /// Returns the writes that match what responses or events show of revision `hole`; `None` if they show nothing.
    fn evidence(&self, hole: i64) -> Option<Vec<u32>> {
        if let Some(seen) =
            self.answer_evidence.at_hole(hole).iter().min_by_key(|seen| seen.keys_only)
        {
            let value = (!seen.keys_only).then_some(&seen.kv.value);
            return Some(self.indeterminate.putters(&seen.kv.key, value));
        }
        if let Some(key) = self.answer_evidence.created_at(hole) {
            return Some(self.indeterminate.putters(key, None));
        }
        self.watched(self.watch_evidence?, hole)
    }

    /// Returns the writes that could have caused the first event at revision `hole`; `None` if there is no event.
    fn watched(&self, watch_evidence: &WatchEvidence<'_, '_>, hole: i64) -> Option<Vec<u32>> {
        let (_, received) = watch_evidence.at(hole).first()?;
        let kv = &received.event.kv;
        Some(match received.event.kind {
            EventType::Put => self.indeterminate.putters(&kv.key, Some(&kv.value)),
            EventType::Delete => self.indeterminate.deleters(&kv.key),
        })
    }

    /// Collects the candidates for a revision that no response or event describes.
    fn gather(&mut self, hole: i64, in_time: u32) -> Gathered {
        let indeterminate = self.indeterminate;
        let alike = self.watch_evidence.is_none() && !self.answer_evidence.values_matter();
        let mut gathered = Gathered { hole, in_time, alike, ..Gathered::default() };
        self.visit(indeterminate.keys() as usize + in_time as usize);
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

    /// Rates how likely a later revision is to need write `number`. This is only a heuristic: a put with
    /// `ignore_value` can also explain a value seen later, so counting cannot prove that the write is needed.
    fn worth(&self, number: u32, hole: i64) -> LaterUse {
        let request = &self.indeterminate.writes[number as usize].record.request;
        let is_shown_later = |op| {
            let PlainOp::Put(put) = op else { return false };
            self.answer_evidence.holes_with(&put.key, &put.value).last() > Some(&hole)
        };
        if self.is_unobserved(number) {
            LaterUse::Unobserved
        } else if request.ops().any(is_shown_later) {
            LaterUse::ShownLater
        } else {
            LaterUse::Unknown
        }
    }

    /// Adds the simple puts of `key` that may have produced the revision.
    fn plain_puts(&mut self, key: u32, gathered: &mut Gathered) {
        let Gathered { hole, in_time, alike, .. } = *gathered;
        self.steps += 1;
        let name = self.indeterminate.key(key);
        let fit = self.fit_put(name, hole, self.store.now().get(name));
        if ruled_out(fit, key, gathered) {
            return;
        }
        // Skip the key if later revisions need all its remaining puts.
        if let Fit::Free | Fit::Conditional(_) = fit {
            let known = self.answer_evidence.of(name);
            let later = known.map_or(&[][..], |known| known.put_needs(hole));
            if let Some(points) = self.too_few_left(later, self.indeterminate.suppliers(key)) {
                return gathered.conflicts.extend(points);
            }
        }
        // Skip the key if it must be deleted again but no write is left to do so.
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

    /// Adds the single-key deletes of `key` that may have produced the revision.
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
        // Skip the key if later revisions need all its remaining deletes.
        if let (Fit::Free | Fit::Conditional(_), Some(known)) = (fit, self.answer_evidence.of(name))
            && let Some(points) = self.too_few_left(known.deletion_needs(hole), &known.deleters)
        {
            return gathered.conflicts.extend(points);
        }
        // Skip the key if it must be put again but no write is left to do so.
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
            // All deletes of a key have the same effect, so one unreserved candidate is enough.
            if (reserved || !stands) && !self.is_taken(number, &mut users) {
                gathered.ranked.push((fit, LaterUse::Unknown, number));
                stands |= !reserved;
            }
        }
        if !stands {
            gathered.conflicts.extend(users);
        }
    }
}

/// Returns whether `fit` rules out the change. Records `key` if the reason is the current state.
fn ruled_out(fit: Fit, key: u32, gathered: &mut Gathered) -> bool {
    if fit == Fit::Wrong && gathered.unfit_keys.last() != Some(&key) {
        gathered.unfit_keys.push(key);
    }
    matches!(fit, Fit::Never | Fit::Wrong)
}
