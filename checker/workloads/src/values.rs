//! Checks a set, a log or a map. No value is written twice, so a read shows which writes it has missed.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::display::duration;
use serde_json::Value;

use crate::check::Check;
use crate::operation::{Span, elements, text};
use crate::promises::Tolerance;
use crate::verdict::{Flaw, Flaws, UNREAD};
use crate::{Model, Moment, Operation, Outcome, Verdict};

#[derive(Debug)]
pub(crate) struct Values {
    model: Model,
    /// A set or a log has only the empty key.
    keys: BTreeMap<String, Key>,
}

#[derive(Debug, Default)]
struct Key {
    indexes: BTreeMap<String, usize>,
    values: Vec<Written>,
    reads: Vec<(Span, Vec<usize>)>,
}

#[derive(Debug)]
struct Written {
    name: String,
    write: Option<Span>,
    /// The end of the first read that showed it, and the start of the last, each with the read's id.
    first_seen: Option<(Moment, u64)>,
    last_seen: Option<(Moment, u64)>,
}

impl Written {
    /// Returns when a client first knew that the write had taken effect.
    fn known(&self) -> Option<Moment> {
        let write = self.write.filter(|write| write.outcome != Outcome::Aborted)?;
        write.acknowledged().into_iter().chain(self.first_seen.map(|seen| seen.0)).min()
    }
}

impl Values {
    pub(crate) fn new(model: Model) -> Values {
        Values { model, keys: BTreeMap::new() }
    }
}

impl Key {
    fn index(&mut self, key: &str, value: &Value) -> usize {
        *self.indexes.entry(text(value)).or_insert_with_key(|value| {
            let name = if key.is_empty() { value.clone() } else { format!("{value} of key {key}") };
            self.values.push(Written { name, write: None, first_seen: None, last_seen: None });
            self.values.len() - 1
        })
    }
}

impl Check for Values {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        let (write, functions) = match self.model {
            Model::Set => ("add", "`add` and `read`"),
            Model::Log => ("append", "`append` and `read`"),
            _ => ("write", "`write` and `read`"),
        };
        let is_write = operation.function == write;
        if !is_write && !["read", "final-read"].contains(&operation.function.as_str()) {
            return Err(operation.is_not(functions));
        }
        if !is_write && !operation.is_ok() {
            return Ok(());
        }
        let value = if is_write { &operation.input } else { &operation.output };
        let (name, value) = match value.as_array().map(Vec::as_slice) {
            Some([key, value]) if self.model == Model::Map => (text(key), value),
            _ => (String::new(), value),
        };
        let key = self.keys.entry(name.clone()).or_default();
        if is_write {
            let index = key.index(&name, value);
            let written = &mut key.values[index];
            if written.write.is_none_or(|earlier| earlier.outcome == Outcome::Aborted) {
                written.write = Some(span);
            } else if span.outcome != Outcome::Aborted {
                return Err(format!(
                    "{} is written twice, but each value must be unique",
                    written.name
                ));
            }
            return Ok(());
        }
        let is_single = self.model == Model::Map && !value.is_null();
        let values = if is_single { std::slice::from_ref(value) } else { elements(value)? };
        let indexes: Vec<usize> = values.iter().map(|value| key.index(&name, value)).collect();
        for index in &indexes {
            let written = &mut key.values[*index];
            let first = (span.end, span.id);
            written.first_seen = Some(written.first_seen.map_or(first, |seen| seen.min(first)));
            written.last_seen = written.last_seen.max(Some((span.call, span.id)));
        }
        key.reads.push((span, indexes));
        Ok(())
    }

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict {
        let mut audit = Audit {
            model: self.model,
            tolerance,
            flaws: Flaws::default(),
            verdict: Verdict::default(),
        };
        let unread = self.keys.values().map(|key| audit.key(key)).sum();
        let Audit { flaws, mut verdict, .. } = audit;
        verdict.violation = flaws.into_violation();
        verdict.skip(UNREAD, unread);
        if self.keys.values().all(|key| key.reads.is_empty()) {
            verdict.doubt = Some("no read succeeded, so nothing was checked");
        }
        verdict
    }
}

struct Audit<'a> {
    model: Model,
    tolerance: Tolerance<'a>,
    flaws: Flaws,
    verdict: Verdict,
}

impl Audit<'_> {
    /// Returns the number of acknowledged writes that no read had to show.
    fn key(&mut self, key: &Key) -> usize {
        let known = key
            .values
            .iter()
            .enumerate()
            .filter_map(|(index, value)| Some((value.known()?, index)));
        let mut known: Vec<(Moment, usize)> = known.collect();
        known.sort_unstable();
        let mut lost = BTreeSet::new();
        // For each value, the latest read that has it.
        let mut shown_by = vec![usize::MAX; key.values.len()];
        for (number, (read, values)) in key.reads.iter().enumerate() {
            for index in values {
                let is_repeated = std::mem::replace(&mut shown_by[*index], number) == number;
                self.shown(read, &key.values[*index], is_repeated);
            }
            // The value of a register replaces every write that did not begin after its own was known.
            let current = values.first().filter(|_| self.model == Model::Map);
            let newer_than = current.map(|index| key.values[*index].known().unwrap_or(read.end));
            let from = known.partition_point(|(known, _)| Some(*known) <= newer_than);
            let mut lag_ns = None;
            for &(at, index) in known[from..].iter().take_while(|(known, _)| *known < read.call) {
                let value = &key.values[index];
                if shown_by[index] != number && newer_than < value.write.map(|write| write.call) {
                    lag_ns = lag_ns.max(self.missed(read, value, at, || lost.insert(index)));
                }
            }
            let tolerated = &mut self.verdict.tolerated;
            tolerated.stale_reads += u64::from(lag_ns.is_some());
            tolerated.lag_ns = tolerated.lag_ns.max(lag_ns.unwrap_or(0));
        }
        if self.model == Model::Log {
            self.order(key);
        }
        let last_read = key.reads.iter().map(|(read, _)| read.call).max();
        let is_unread = |(known, index): &&(Moment, usize)| {
            let is_due = |read: Moment| {
                *known < read && !self.tolerance.allows_lag(read.ns.saturating_sub(known.ns))
            };
            key.values[*index].last_seen.is_none() && !last_read.is_some_and(is_due)
        };
        known.iter().filter(is_unread).count()
    }

    fn shown(&mut self, read: &Span, value: &Written, is_repeated: bool) {
        let Written { name, write, .. } = value;
        let id = read.id;
        if is_repeated {
            self.flaws
                .add(Flaw::Duplicated, name, || (format!("#{id} read {name} twice"), vec![id]));
        }
        if !write.is_some_and(|write| write.may_precede(read.end)) {
            self.flaws.add(Flaw::NeverWritten, name, || match write {
                Some(write) if write.outcome == Outcome::Aborted => (
                    format!("#{id} read {name}, although #{} failed", write.id),
                    vec![id, write.id],
                ),
                _ => (format!("#{id} read {name}, which no earlier operation wrote"), vec![id]),
            });
        }
    }

    /// Judges a read that lacks a write. Returns its lag if it is stale within the promise (ns).
    fn missed(
        &mut self,
        read: &Span,
        value: &Written,
        known: Moment,
        is_first_loss: impl FnOnce() -> bool,
    ) -> Option<u64> {
        let write = value.write?;
        let lag_ns = read.call.ns.saturating_sub(known.ns);
        let may_lag = self.tolerance.allows_lag(lag_ns);
        let is_seen_later = value.last_seen.is_some_and(|(call, _)| read.call < call);
        // A write that is read after a crash has survived it, unless that read may be stale.
        let seen = value.last_seen.filter(|_| self.tolerance.promises.stale_reads_ns.is_none());
        let since = seen.map_or(write.call, |(call, _)| call.max(write.call));
        let loss = self.tolerance.loss(known, since, read.end);
        if let Some(age_ns) = loss.filter(|_| !(may_lag && is_seen_later)) {
            let tolerated = &mut self.verdict.tolerated;
            tolerated.lost_writes += u64::from(is_first_loss());
            tolerated.lost_age_ns = tolerated.lost_age_ns.max(age_ns);
            return None;
        }
        if may_lag {
            return Some(lag_ns);
        }
        let flaw = if is_seen_later { Flaw::Stale } else { Flaw::Lost };
        self.flaws.add(flaw, &value.name, || {
            let ago = if lag_ns > 0 {
                format!("{} earlier", duration(lag_ns))
            } else {
                "before".to_owned()
            };
            let witness = value.first_seen.filter(|(end, _)| *end < read.call).map(|seen| seen.1);
            let proof = match witness {
                Some(witness) if write.acknowledged() != Some(known) => {
                    format!("#{witness} had read it")
                }
                _ => format!("#{} had written it", write.id),
            };
            let sentence = format!("#{} lacks {}, although {proof} {ago}", read.id, value.name);
            (sentence, [read.id, write.id].into_iter().chain(witness).collect())
        });
        None
    }

    /// Checks that all reads of a log agree on its order, and that this follows real time.
    fn order(&mut self, key: &Key) {
        let Some((longest, reference)) = key.reads.iter().max_by_key(|(_, values)| values.len())
        else {
            return;
        };
        let mut ranks = vec![None; key.values.len()];
        for (rank, index) in reference.iter().enumerate().rev() {
            ranks[*index] = Some(rank);
        }
        // Lost and repeated entries shift the later ones.
        let has_no_gaps = self.tolerance.promises.lost_writes_ns.is_none() && self.flaws.is_empty();
        for (read, values) in &key.reads {
            let mut latest_write: Option<Span> = None;
            let mut highest_rank = None;
            let mut seen = BTreeSet::new();
            for (position, index) in
                values.iter().enumerate().filter(|(_, index)| seen.insert(**index))
            {
                let value @ Written { name, .. } = &key.values[*index];
                let rank = ranks[*index];
                if let Some(later) = latest_write
                    .filter(|later| value.known().is_some_and(|known| known < later.call))
                {
                    self.flaws.add(Flaw::Reordered, name, || {
                        let sentence = format!(
                            "#{} has {name} after the entry of #{}, which began when {name} was already written",
                            read.id, later.id
                        );
                        (sentence, [read.id, later.id].into_iter().chain(value.write.map(|write| write.id)).collect())
                    });
                } else if rank.is_some() && rank < highest_rank
                    || has_no_gaps && rank != Some(position)
                {
                    self.flaws.add(Flaw::Reordered, name, || {
                        let sentence = format!(
                            "#{} and #{} disagree on the place of {name}",
                            read.id, longest.id
                        );
                        (sentence, vec![read.id, longest.id])
                    });
                }
                highest_rank = highest_rank.max(rank);
                latest_write =
                    latest_write.into_iter().chain(value.write).max_by_key(|write| write.call);
            }
        }
    }
}
