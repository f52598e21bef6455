//! Checks that each read of a counter is the sum of the increments before it.
//!
//! A read must lie between two bounds: what was acknowledged or read before it, and what was attempted. Without a weaker
//! promise, it must also follow from the other reads by whole increments, as the reads of a bank do.

use crate::check::Check;
use crate::ledger::{self, Balances, Book, Transfer};
use crate::operation::Span;
use crate::promises::Tolerance;
use crate::verdict::UNREAD;
use crate::{Moment, Operation, Outcome, Promises, Tolerated, Verdict, Violation};

/// The work that each read may cost, on average. It is less than for a bank, as the bounds catch nearly everything.
const STEPS_PER_READ: usize = 400;
/// The most reads that a [`Floor`] remembers. It needs only those that an add in progress overlaps.
const BASES_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Counter {
    adds: Vec<(Span, i128)>,
    reads: Vec<(Span, i128)>,
}

/// Moments in their order, each with the sum of the increments up to it, and the id of its add.
struct Sums(Vec<(Moment, i128, u64)>);

impl Sums {
    fn new(adds: &[(Span, i128)], moment: impl Fn(&Span) -> Option<Moment>) -> Sums {
        let timed = adds.iter().filter_map(|(add, amount)| Some((moment(add)?, *amount, add.id)));
        let mut sums: Vec<_> = timed.collect();
        sums.sort_unstable();
        let mut total = 0;
        for (_, amount, _) in &mut sums {
            total += *amount;
            *amount = total;
        }
        Sums(sums)
    }

    fn before(&self, moment: Moment) -> &[(Moment, i128, u64)] {
        &self.0[..self.0.partition_point(|entry| entry.0 < moment)]
    }

    fn total_before(&self, moment: Moment) -> i128 {
        self.before(moment).last().map_or(0, |entry| entry.1)
    }
}

/// A lower bound: a read, or else the initial 0, with the adds that began after it and were acknowledged.
#[derive(Clone, Copy, Default)]
struct Bound {
    read: Option<(Span, i128)>,
    least: i128,
}

/// The bounds that may yet become the highest, in the order of their reads. They rise.
#[derive(Clone)]
struct Floor(Vec<Bound>);

impl Floor {
    fn highest(&self) -> Bound {
        self.0[self.0.len() - 1]
    }

    fn learn(&mut self, span: Span, number: i128, is_read: bool) {
        if is_read {
            self.0.push(Bound { read: Some((span, number)), least: number });
        } else {
            let precedes = |it: &&mut Bound| it.read.is_none_or(|(read, _)| read.end < span.call);
            self.0.iter_mut().take_while(precedes).for_each(|bound| bound.least += number);
        }
        self.0.dedup_by(|later, earlier| later.least <= earlier.least);
        if self.0.len() > BASES_MAX {
            self.0.remove(1);
        }
    }
}

impl Counter {
    /// Returns the lower bound of each read.
    fn bounds(&self, tolerance: Tolerance<'_>) -> Vec<Bound> {
        // A stale read is like one that began earlier.
        let earliest = |read: &Span| match tolerance.promises.stale_reads_ns {
            Some(lag_ns) => Moment { order: 0, ns: read.call.ns.saturating_sub(lag_ns) },
            None => read.call,
        };
        let time = |moment: Moment| (moment.ns, moment.order);
        let crashes =
            if tolerance.promises.lost_writes_ns.is_some() { tolerance.crashes } else { &[] };
        let crashes_before = |moment| crashes.partition_point(|crash| time(*crash) < time(moment));
        let adds = self.adds.iter().filter(|(add, _)| add.acknowledged().is_some());
        let mut facts: Vec<_> = adds.map(|(add, amount)| (*add, *amount, false)).collect();
        facts.extend(self.reads.iter().map(|(read, value)| (*read, *value, true)));
        facts.sort_by_key(|(span, ..)| time(span.end));
        let mut facts = facts.into_iter().peekable();
        let mut reads: Vec<usize> = (0..self.reads.len()).collect();
        reads.sort_by_key(|index| time(self.reads[*index].0.call));
        // One floor has what no crash can lose. The other also has what is recent, until the next crash.
        let mut durable = Floor(vec![Bound::default()]);
        let (mut current, mut era) = (durable.clone(), 0);
        let mut bounds = vec![Bound::default(); reads.len()];
        for index in reads {
            let read = &self.reads[index].0;
            let is_known = |(span, ..): &(Span, i128, bool)| time(span.end) < time(earliest(read));
            while let Some((span, number, is_read)) = facts.next_if(is_known) {
                let began = crashes_before(if is_read { earliest(&span) } else { span.call });
                if era < crashes_before(span.end) {
                    (current, era) = (durable.clone(), crashes_before(span.end));
                }
                let is_durable = crashes.get(began).is_none_or(|crash| {
                    Some(crash.ns.saturating_sub(span.end.ns)) > tolerance.promises.lost_writes_ns
                });
                if is_durable {
                    durable.learn(span, number, is_read);
                }
                if began == era {
                    current.learn(span, number, is_read);
                }
            }
            bounds[index] =
                if crashes_before(read.end) == era { &current } else { &durable }.highest();
        }
        bounds
    }

    /// Measures what the reads that are below their strict bounds have used of the promises.
    fn tolerated(
        &self,
        strict: &[Bound],
        acknowledged: &Sums,
        tolerance: Tolerance<'_>,
    ) -> Tolerated {
        let mut tolerated = Tolerated::default();
        let mut worst_loss = (0, Moment::default());
        for ((read, value), bound) in
            self.reads.iter().zip(strict).filter(|(it, bound)| it.1 < bound.least)
        {
            let sums = acknowledged.before(read.call);
            let first_missed = sums.get(sums.partition_point(|entry| entry.1 <= *value));
            let higher_read = bound.read.filter(|(_, seen)| value < seen).map(|(it, _)| it.end);
            let known = first_missed.map(|entry| entry.0).into_iter().chain(higher_read).min();
            let since = known.or(sums.last().map(|entry| entry.0)).unwrap_or(read.call);
            let lag_ns = read.call.ns.saturating_sub(since.ns);
            if tolerance.allows_lag(lag_ns) || tolerance.promises.lost_writes_ns.is_none() {
                tolerated.stale_reads += 1;
                tolerated.lag_ns = tolerated.lag_ns.max(lag_ns);
            } else if worst_loss.0 < bound.least - value {
                worst_loss = (bound.least - value, read.end);
            }
        }
        let (mut deficit, until) = worst_loss;
        tolerated.lost_writes = deficit as u64;
        let attempted = self.adds.iter().filter(|(add, _)| add.may_precede(until));
        let mut losable: Vec<(u64, i128)> = attempted
            .filter_map(|(add, amount)| {
                Some((tolerance.loss(add.acknowledged()?, add.call, until)?, *amount))
            })
            .collect();
        losable.sort_unstable();
        for (age_ns, amount) in losable {
            tolerated.lost_age_ns = if deficit > 0 { age_ns } else { tolerated.lost_age_ns };
            deficit -= amount;
        }
        tolerated
    }

    fn too_low(
        &self,
        index: usize,
        bounds: &[Bound],
        [acknowledged, attempted]: [&Sums; 2],
    ) -> Violation {
        let ((read, value), Bound { read: base, least }) = (self.reads[index], bounds[index]);
        let proof = match base {
            None => format!("{least} had been acknowledged"),
            Some((base, seen)) if seen == least => format!("#{} had read {seen}", base.id),
            Some((base, seen)) => {
                format!(
                    "#{} had read {seen}, and {} more had been acknowledged",
                    base.id,
                    least - seen
                )
            }
        };
        // A later read has surely caught up if it also has each add that may have made up for a loss.
        let in_progress =
            self.adds.iter().filter(|(add, _)| add.may_precede(read.call) && read.call < add.end);
        let extra = in_progress.map(|add| add.1).sum::<i128>() - attempted.total_before(read.call);
        let later = self.reads.iter().zip(bounds).filter(|((later, _), _)| read.end < later.call);
        let has_all = |(later, value): &(Span, i128)| {
            (least + extra).min(0) + attempted.total_before(later.end) <= *value
        };
        let last = later.clone().max_by_key(|((later, _), _)| later.call);
        let ending = if later.clone().any(|(later, _)| has_all(later)) {
            "the read is stale, and missed"
        } else if last.is_none_or(|((_, value), bound)| *value < bound.least) {
            "lost"
        } else {
            "lost, or missed by a stale read"
        };
        let reason = format!(
            "a counter is too low: #{} read {value}, but {proof}; {ending}: {}",
            read.id,
            least - value
        );
        let latest = acknowledged.before(read.call).last().map(|entry| entry.2);
        Violation::new(
            "wrong count",
            reason,
            [Some(read.id), base.map(|it| it.0.id), latest].into_iter().flatten().collect(),
        )
    }

    fn out_of_bounds(&self, bounds: &[Bound], acknowledged: &Sums) -> Option<Violation> {
        let attempted =
            Sums::new(&self.adds, |add| (add.outcome != Outcome::Aborted).then_some(add.call));
        self.reads.iter().enumerate().find_map(|(index, (read, value))| {
            let most = attempted.total_before(read.end);
            if *value <= most {
                return (*value < bounds[index].least).then(|| self.too_low(index, bounds, [acknowledged, &attempted]));
            }
            let reason = format!(
                "a counter is too high: #{} read {value}, but only {most} had been attempted; duplicated or never \
                 written: {}",
                read.id,
                value - most
            );
            let latest = acknowledged.before(read.call).last().map(|entry| entry.2);
            Some(Violation::new("wrong count", reason, [read.id].into_iter().chain(latest).collect()))
        })
    }

    /// Checks the counter as an account that another pays into.
    fn follow_adds(&self, verdict: &mut Verdict) {
        let balances =
            |value: i128| [(0, value), (1, -value)].into_iter().filter(|it| it.1 != 0).collect();
        let book = Book::new(
            Some(Balances::new()),
            self.reads.iter().map(|(read, value)| (*read, balances(*value))),
            self.adds.iter().map(|&(span, amount)| Transfer { span, from: 1, to: 0, amount }),
            false,
        );
        let audit = ledger::audit(&book, STEPS_PER_READ);
        verdict.skip("reads that were compared only with their bounds", audit.undecided);
        verdict.violation = audit.gap.map(|gap| {
            let [first, second] = [gap.from, gap.to].map(|index| &book.reads[index]);
            let [old, new] = [first, second].map(|it| it.balances.get(&0).copied().unwrap_or(0));
            let earlier = (gap.from > 0).then_some(first.span.id);
            let before = earlier.map_or("0".to_owned(), |id| format!("#{id}, which read {old}"));
            let reason = format!(
                "a counter is wrong: #{} read {new}, but no order of the operations leads there from \
                 {before}",
                second.span.id
            );
            Violation::new("wrong count", reason, [second.span.id].into_iter().chain(earlier).collect())
        });
    }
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
        let violation = self.out_of_bounds(&self.bounds(tolerance), &acknowledged);
        let doubt = self.reads.is_empty().then_some("no read succeeded, so nothing was checked");
        let mut verdict = Verdict { violation, doubt, ..Verdict::default() };
        if verdict.violation.is_none() && tolerance.promises.are_weak() {
            let strict = self.bounds(Tolerance { promises: &Promises::default(), ..tolerance });
            verdict.tolerated = self.tolerated(&strict, &acknowledged, tolerance);
        } else if verdict.violation.is_none() {
            self.follow_adds(&mut verdict);
        }
        let last_read = self.reads.iter().map(|(read, _)| read.call).max().unwrap_or_default();
        verdict.skip(UNREAD, acknowledged.0.len() - acknowledged.before(last_read).len());
        verdict
    }
}
