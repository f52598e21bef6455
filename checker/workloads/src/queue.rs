//! Checks that a queue delivers each acknowledged value, and only those that were enqueued. It may use any order.

use std::collections::BTreeMap;

use crate::check::Check;
use crate::operation::{Span, elements, text};
use crate::promises::Tolerance;
use crate::verdict::{Flaw, Flaws, UNREAD};
use crate::{Moment, Operation, Outcome, Verdict};

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// The enqueues and the successful dequeues of each value.
    values: BTreeMap<String, (Vec<Span>, Vec<Span>)>,
    drains: Vec<Span>,
    /// The calls of the dequeues of unknown outcome, each of which may have taken one value.
    unknown_dequeues: Vec<Moment>,
    /// The call of the first drain of unknown outcome, which may have taken any number.
    unknown_drain: Option<Moment>,
}

/// An acknowledged value that nobody got, with the first drain that had to return it.
struct Missing<'a> {
    value: &'a str,
    enqueue: Span,
    drain: Span,
}

impl Queue {
    /// Returns the drains in the order of their calls, each with the first to end of it and the later ones.
    fn first_drains(&self) -> Vec<(Moment, Span)> {
        let mut drains: Vec<_> = self.drains.iter().map(|drain| (drain.call, *drain)).collect();
        drains.sort_by_key(|(call, _)| *call);
        for index in (1..drains.len()).rev() {
            drains[index - 1].1 =
                std::cmp::min_by_key(drains[index - 1].1, drains[index].1, |it| it.end);
        }
        drains
    }

    /// Reports the missing values, unless operations of unknown outcome that began in time can have taken them all.
    fn judge(&self, mut missing: Vec<Missing<'_>>, flaws: &mut Flaws, verdict: &mut Verdict) {
        let mut dequeues = self.unknown_dequeues.clone();
        dequeues.sort_unstable();
        let takers = |drain: &Span| dequeues.partition_point(|call| *call < drain.end);
        missing.sort_by_key(|it| (it.drain.end, it.enqueue.id));
        let unexplained =
            || missing.iter().enumerate().filter(|(index, it)| takers(&it.drain) <= *index);
        let may_be_drained =
            |it: &Missing<'_>| self.unknown_drain.is_some_and(|call| call < it.drain.end);
        let Some((last, _)) = unexplained().rfind(|(_, it)| !may_be_drained(it)) else {
            verdict.skip(
                "missing values that operations of unknown outcome may have taken",
                missing.len(),
            );
            if let Some((_, first)) = unexplained().next() {
                verdict.doubt = Some(
                    "acknowledged values are missing, and only a drain of unknown outcome can have taken them",
                );
                verdict.doubted = vec![first.drain.id, first.enqueue.id];
            }
            return;
        };
        let doubt = match takers(&missing[last].drain) {
            0 => String::new(),
            unknown => format!(
                " (dequeues of unknown outcome explain at most {unknown} of the missing values)"
            ),
        };
        for Missing { value, enqueue, drain } in &missing[..=last] {
            let (enqueue, drain) = (enqueue.id, drain.id);
            flaws.add(Flaw::Lost, value, || {
                let sentence = format!(
                    "#{enqueue} enqueued {value}, and #{drain} drained the queue without it{doubt}"
                );
                (sentence, vec![drain, enqueue])
            });
        }
    }
}

impl Check for Queue {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        let output = &operation.output;
        let mut delivered = &[][..];
        match (operation.function.as_str(), span.outcome) {
            ("enqueue", _) => self.values.entry(text(&operation.input)).or_default().0.push(span),
            ("dequeue", Outcome::Committed) if !output.is_null() => {
                delivered = std::slice::from_ref(output);
            }
            ("dequeue", Outcome::Unknown) => self.unknown_dequeues.push(span.call),
            ("drain", Outcome::Committed) => {
                delivered = elements(output)?;
                self.drains.push(span);
            }
            ("drain", Outcome::Unknown) => {
                self.unknown_drain = self.unknown_drain.into_iter().chain([span.call]).min();
            }
            ("dequeue" | "drain", _) => {}
            _ => return Err(operation.is_not("`enqueue`, `dequeue` and `drain`")),
        }
        for value in delivered {
            self.values.entry(text(value)).or_default().1.push(span);
        }
        Ok(())
    }

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict {
        let mut verdict = Verdict::default();
        let mut flaws = Flaws::default();
        let drains = self.first_drains();
        let mut missing = Vec::new();
        let mut unread = 0;
        for (value, (enqueues, dequeues)) in &self.values {
            let attempts = enqueues.iter().filter(|enqueue| enqueue.outcome != Outcome::Aborted);
            let first_call = attempts.clone().map(|enqueue| enqueue.call).min();
            let is_unexplained = |dequeue: &&Span| first_call.is_none_or(|call| dequeue.end < call);
            if let Some(Span { id, .. }) = dequeues.iter().find(is_unexplained) {
                flaws.add(Flaw::NeverWritten, value, || {
                    (
                        format!("#{id} returned {value}, which no earlier operation enqueued"),
                        vec![*id],
                    )
                });
            }
            verdict.tolerated.redeliveries +=
                dequeues.len().saturating_sub(attempts.count().max(1)) as u64;
            let mut acknowledged: Vec<Span> =
                enqueues.iter().filter(|it| it.acknowledged().is_some()).copied().collect();
            acknowledged.sort_by_key(|enqueue| enqueue.end);
            for enqueue in acknowledged.into_iter().skip(dequeues.len()) {
                let Some(&(_, drain)) = drains.get(drains.partition_point(|it| it.0 < enqueue.end))
                else {
                    unread += 1;
                    continue;
                };
                match tolerance.loss(enqueue.end, enqueue.call, drain.end) {
                    Some(age_ns) => {
                        verdict.tolerated.lost_writes += 1;
                        verdict.tolerated.lost_age_ns = verdict.tolerated.lost_age_ns.max(age_ns);
                    }
                    None => missing.push(Missing { value, enqueue, drain }),
                }
            }
        }
        self.judge(missing, &mut flaws, &mut verdict);
        verdict.violation = flaws.into_violation();
        verdict.skip(UNREAD, unread);
        if drains.is_empty() && self.values.values().all(|(_, dequeues)| dequeues.is_empty()) {
            verdict.doubt = Some("nothing was dequeued or drained, so nothing was checked");
        } else if drains.is_empty() && unread > self.unknown_dequeues.len() {
            verdict.doubt = Some(
                "acknowledged values were never delivered, and no drain shows whether they are lost",
            );
        }
        verdict
    }
}
