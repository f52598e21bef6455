//! Checks that a queue delivers each acknowledged value, and only those that were enqueued. It may use any order.

use std::collections::BTreeMap;

use crate::check::Check;
use crate::operation::{Span, elements, text};
use crate::promises::Tolerance;
use crate::verdict::{Flaw, Flaws, UNREAD};
use crate::{Operation, Outcome, Verdict};

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// The enqueues and the successful dequeues of each value.
    values: BTreeMap<String, (Vec<Span>, Vec<Span>)>,
    last_drain: Option<Span>,
    /// The dequeues of unknown outcome, each of which may have taken one value.
    unknown_dequeues: usize,
    has_unknown_drain: bool,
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
            ("dequeue", outcome) => {
                self.unknown_dequeues += usize::from(outcome == Outcome::Unknown);
            }
            ("drain", Outcome::Committed) => {
                delivered = elements(output)?;
                self.last_drain =
                    self.last_drain.into_iter().chain([span]).max_by_key(|drain| drain.call);
            }
            ("drain", outcome) => self.has_unknown_drain |= outcome == Outcome::Unknown,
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
        let mut missing = Vec::new();
        let mut unread = 0;
        for (value, (enqueues, dequeues)) in &self.values {
            let is_unexplained =
                |dequeue: &&Span| !enqueues.iter().any(|enqueue| enqueue.may_precede(dequeue.end));
            if let Some(Span { id, .. }) = dequeues.iter().find(is_unexplained) {
                flaws.add(Flaw::NeverWritten, value, || {
                    (
                        format!("#{id} returned {value}, which no earlier operation enqueued"),
                        vec![*id],
                    )
                });
            }
            let attempts =
                enqueues.iter().filter(|enqueue| enqueue.outcome != Outcome::Aborted).count();
            verdict.tolerated.redeliveries += dequeues.len().saturating_sub(attempts.max(1)) as u64;
            let acknowledged =
                enqueues.iter().filter(|enqueue| enqueue.outcome == Outcome::Committed);
            for enqueue in acknowledged.skip(dequeues.len()) {
                let Some(drain) = self.last_drain.filter(|drain| enqueue.end < drain.call) else {
                    unread += 1;
                    continue;
                };
                match tolerance.loss(enqueue.end, enqueue.call, drain.end) {
                    Some(age_ns) => {
                        verdict.tolerated.lost_writes += 1;
                        verdict.tolerated.lost_age_ns = verdict.tolerated.lost_age_ns.max(age_ns);
                    }
                    None => missing.push((value, enqueue.id, drain.id)),
                }
            }
        }
        if self.has_unknown_drain || missing.len() <= self.unknown_dequeues {
            verdict.skip(
                "missing values that dequeues of unknown outcome may have taken",
                missing.len(),
            );
            missing.clear();
        }
        missing.sort_unstable_by_key(|(_, enqueue, _)| *enqueue);
        for (value, enqueue, drain) in missing {
            flaws.add(Flaw::Lost, value, || {
                let doubt = match self.unknown_dequeues {
                    0 => String::new(),
                    unknown => format!(" (dequeues of unknown outcome explain at most {unknown} of the missing values)"),
                };
                let sentence = format!("#{enqueue} enqueued {value}, and #{drain} drained the queue without it{doubt}");
                (sentence, vec![drain, enqueue])
            });
        }
        verdict.violation = flaws.into_violation();
        verdict.skip(UNREAD, unread);
        if self.last_drain.is_none()
            && self.values.values().all(|(_, dequeues)| dequeues.is_empty())
        {
            verdict.doubt = Some("nothing was dequeued or drained, so nothing was checked");
        }
        verdict
    }
}
