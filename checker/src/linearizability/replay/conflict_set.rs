//! Computes the conflict set of a contradiction: the earlier choices that together cause it. The search
//! can backjump to the latest of them.
//!
//! A contradiction on a key depends on the choices that could have changed the key. These are the
//! choices at unclaimed revisions
//!
//! 1. for which a write that could change the key was called early enough,
//! 2. at which no response proves the key unchanged (unless the chosen write changes it), and
//! 3. after the last revision at which a response gives the key's full state and the replay agrees.
//!    A different choice before that revision either contradicts the response or leads to the same state.
//!
//! The effect of an indeterminate transaction depends on its comparisons. If one was chosen, the
//! contradiction also depends on the choices that could have changed the compared keys.

use std::collections::BTreeSet;

use super::Replay;
use super::work::KEY;
use crate::history::KeyValue;
use crate::linearizability::indeterminate::Plain;
use crate::model::Span;

impl Replay<'_, '_> {
    /// Returns which of the first `points` choice points could have affected the state of `spans` at
    /// revision `at`.
    pub(super) fn conflict_set(&self, spans: &[Span], at: i64, points: usize) -> BTreeSet<usize> {
        let (mut found, mut looks) = (BTreeSet::new(), 0);
        let mut open: Vec<(Span, i64, usize)> =
            spans.iter().map(|span| (span.clone(), at, points)).collect();
        while let Some((span, at, points)) = open.pop() {
            let from = self.last_agreement(&span, at);
            let Some(first) = self.indeterminate.first_touching(&span) else { continue };
            looks += KEY;
            for number in (0..points).rev() {
                looks += 1;
                let point = &self.choice_points[number];
                if point.hole <= from {
                    break;
                }
                let mut touches = |number: &u32| {
                    looks += self.indeterminate.writes[*number as usize].touches.len();
                    self.indeterminate.touches(*number, &span)
                };
                let could = if point.narrowed {
                    point.pool.iter().any(&mut touches)
                } else {
                    first <= self.called_by[self.place(point.hole)]
                };
                let does = point.chosen.as_ref().is_some_and(touches);
                let unchanged = span.is_one()
                    && self.use_key_timelines()
                    && self.answer_evidence.unchanged_at(&span.key, point.hole);
                if !could || unchanged && !does {
                    continue;
                }
                if found.insert(number)
                    && let Some(chosen) = point.chosen
                    && matches!(self.indeterminate.writes[chosen as usize].plain(), Plain::No)
                {
                    let depends = self.indeterminate.writes[chosen as usize].depends.iter();
                    open.extend(depends.map(|span| (span.clone(), point.hole - 1, number)));
                }
            }
        }
        self.visit(looks + KEY * spans.len() + found.len());
        found
    }

    /// Returns whether building the key timelines is worth the cost. If watch events cover every
    /// change, the search hits few contradictions and does not need them.
    pub(super) fn use_key_timelines(&self) -> bool {
        const FEW: u64 = 1_000;
        self.watch_evidence.is_none() || self.contradictions > FEW
    }

    /// Returns the last revision up to `at` at which a response gives the key's full state and the
    /// replay agrees with it.
    fn last_agreement(&self, span: &Span, at: i64) -> i64 {
        const TRIES: usize = 4;
        // If the history omits lease ids and a lease may end, no response gives a key's full state.
        let hidden = self.indeterminate.ends && !self.ops.recorded.lease;
        if !span.is_one() || hidden || !self.use_key_timelines() {
            return i64::MIN;
        }
        let agrees = |(revision, shown): &(i64, Option<&KeyValue>)| {
            self.visit(KEY);
            match (shown, self.store.at(*revision).get(&span.key)) {
                (Some(shown), Some(own)) => {
                    let mut own = own.of(&span.key);
                    self.ops.recorded.fade_kv(&mut own);
                    **shown == own
                }
                (None, None) => true,
                _ => false,
            }
        };
        let mut shown = self.answer_evidence.shown(&span.key, at).take(TRIES);
        shown.find(agrees).map_or(i64::MIN, |(revision, _)| revision)
    }
}
