//! Checks that each read of a counter lies between what was acknowledged before it and what was attempted.

use crate::check::Check;
use crate::operation::Span;
use crate::promises::Tolerance;
use crate::verdict::UNREAD;
use crate::{Moment, Operation, Outcome, Tolerated, Verdict, Violation};

#[derive(Debug, Default)]
pub(crate) struct Counter {
    adds: Vec<(Span, i128)>,
    reads: Vec<(Span, i128)>,
}

/// Increments in the order of a moment, each with the sum up to it.
struct Sums(Vec<(Moment, Span, i128, i128)>);

impl Sums {
    fn new(adds: &[(Span, i128)], moment: impl Fn(&Span) -> Option<Moment>) -> Sums {
        let timed = adds.iter().filter_map(|(add, amount)| Some((moment(add)?, *add, *amount, 0)));
        let mut sums: Vec<_> = timed.collect();
        sums.sort_by_key(|entry| entry.0);
        let mut total = 0;
        for (_, _, amount, sum) in &mut sums {
            total += *amount;
            *sum = total;
        }
        Sums(sums)
    }

    fn before(&self, moment: Moment) -> &[(Moment, Span, i128, i128)] {
        &self.0[..self.0.partition_point(|entry| entry.0 < moment)]
    }

    fn total_before(&self, moment: Moment) -> i128 {
        self.before(moment).last().map_or(0, |entry| entry.3)
    }
}

/// Returns what the promises must allow for a read to lack `deficit`. With `may_lose`, crashes explain what they can.
fn explain(
    acknowledged: &Sums,
    read: &Span,
    mut deficit: i128,
    tolerance: Tolerance<'_>,
    may_lose: bool,
) -> Option<Tolerated> {
    let mut tolerated = Tolerated::default();
    let latest_first = acknowledged.before(read.call).iter().rev();
    let loss = |add: &Span| tolerance.loss(add.end, add.call, read.end).filter(|_| may_lose);
    let losable =
        latest_first.clone().filter_map(|(_, add, amount, _)| Some((loss(add)?, *amount)));
    let mut losable: Vec<(u64, i128)> = losable.collect();
    losable.sort_unstable();
    for (age_ns, amount) in losable {
        if deficit > 0 {
            tolerated.lost_writes += amount.min(deficit) as u64;
            tolerated.lost_age_ns = age_ns;
            deficit -= amount;
        }
    }
    for (at, _, amount, _) in latest_first.filter(|(_, add, ..)| loss(add).is_none()) {
        if deficit <= 0 {
            break;
        }
        tolerated.stale_reads = 1;
        tolerated.lag_ns = read.call.ns.saturating_sub(at.ns);
        tolerance.allows_lag(tolerated.lag_ns).then_some(())?;
        deficit -= amount;
    }
    (deficit <= 0).then_some(tolerated)
}

impl Check for Counter {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        match operation.function.as_str() {
            "add" => {
                let amount = operation.input.as_u64().ok_or("expected an increment from 0 up")?;
                self.adds.push((span, amount.into()));
            }
            "read" if operation.is_ok() => {
                let output = &operation.output;
                let value = if output.is_null() { Some(0) } else { output.as_i64() };
                self.reads.push((span, value.ok_or("expected an integer")?.into()));
            }
            "read" => {}
            _ => return Err(operation.is_not("`add` and `read`")),
        }
        Ok(())
    }

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict {
        let acknowledged = Sums::new(&self.adds, Span::acknowledged);
        let attempted =
            Sums::new(&self.adds, |add| (add.outcome != Outcome::Aborted).then_some(add.call));
        let mut verdict = Verdict::default();
        for (read, value) in &self.reads {
            let least = acknowledged.total_before(read.call);
            let most = attempted.total_before(read.end);
            let explained =
                |may_lose| explain(&acknowledged, read, least - value, tolerance, may_lose);
            let reason = if most < *value {
                format!(
                    "a counter is too high: #{} read {value}, but only {most} had been attempted; duplicated or never \
                     written: {}",
                    read.id,
                    value - most
                )
            } else if least <= *value {
                continue;
            } else if let Some(used) = explained(false).or_else(|| explained(true)) {
                let tolerated = &mut verdict.tolerated;
                tolerated.stale_reads += used.stale_reads;
                tolerated.lag_ns = tolerated.lag_ns.max(used.lag_ns);
                tolerated.lost_writes = tolerated.lost_writes.max(used.lost_writes);
                tolerated.lost_age_ns = tolerated.lost_age_ns.max(used.lost_age_ns);
                continue;
            } else {
                format!(
                    "a counter is too low: #{} read {value}, but {least} had been acknowledged; lost or missed: {}",
                    read.id,
                    least - value
                )
            };
            let latest = acknowledged.before(read.call).last().map(|entry| entry.1.id);
            verdict.violation =
                Some(Violation::new(reason, [read.id].into_iter().chain(latest).collect()));
            break;
        }
        let last_read = self.reads.iter().map(|(read, _)| read.call).max();
        verdict.skip(
            UNREAD,
            acknowledged.0.len() - acknowledged.before(last_read.unwrap_or_default()).len(),
        );
        verdict
    }
}
