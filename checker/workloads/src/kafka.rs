//! Checks logs with offsets and consumers, in the form of Jepsen's Kafka workload. Offsets may have gaps.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::Excluded;

use serde_json::Value;

use crate::check::Check;
use crate::operation::{Span, elements, text};
use crate::promises::Tolerance;
use crate::verdict::{Flaw, Flaws};
use crate::{Operation, Outcome, Verdict};

const STEPS: &str = r#"expected steps ["send", KEY, VALUE] or ["send", KEY, [OFFSET, VALUE]], and ["poll", {KEY: [[OFFSET, VALUE], …]}]"#;

#[derive(Debug, Default)]
pub(crate) struct Kafka {
    logs: BTreeMap<String, Log>,
    /// The latest offset and operation of each client, by key: what it sent, and what it polled.
    produced: BTreeMap<u64, Positions>,
    consumed: BTreeMap<u64, Positions>,
    /// The consumers of a group. A rebalance may move them at any time.
    subscribers: BTreeSet<u64>,
    /// The operations that have several steps, and those that read their own uncommitted send.
    transactions: usize,
    own_reads: Vec<(String, u64)>,
    /// The latest read of all logs from their start.
    last_read: Option<Span>,
}

type Positions = BTreeMap<String, (u64, u64)>;

#[derive(Debug, Default)]
struct Log {
    /// The send of each value, with its offset if that is known.
    sends: BTreeMap<String, (Span, Option<u64>)>,
    /// Each offset and value that a client saw together, with the first operation that did.
    records: BTreeMap<(u64, String), u64>,
    /// The values that were read, with the first operation that did.
    polled: BTreeMap<String, Span>,
    highest_polled: Option<(u64, u64)>,
    moves: Vec<Move>,
}

/// Two consecutive offsets of one client, each with its operation.
#[derive(Debug)]
struct Move {
    from: (u64, u64),
    to: (u64, u64),
    is_poll: bool,
}

fn record(record: &Value) -> Option<(u64, &Value)> {
    let [offset, value] = &record.as_array()?[..] else { return None };
    Some((offset.as_u64()?, value))
}

impl Kafka {
    fn send(&mut self, operation: &Operation, key: &str, sent: &Value) -> Result<(), String> {
        let span = operation.span()?;
        let (offset, value) = match record(sent) {
            Some((offset, value)) => (Some(offset).filter(|_| operation.is_ok()), text(value)),
            None if sent.is_array() && sent[0].is_null() => (None, text(&sent[1])),
            None if sent.is_array() => return Err("expected an offset from 0 up".to_owned()),
            None => (None, text(sent)),
        };
        let log = self.logs.entry(key.to_owned()).or_default();
        if log.sends.insert(value.clone(), (span, offset)).is_some() {
            return Err(format!(
                "{value} is sent twice to key {key}, but each value must be unique"
            ));
        }
        let Some(offset) = offset else { return Ok(()) };
        log.records.entry((offset, value)).or_insert(span.id);
        let to = (offset, span.id);
        let from = self.produced.entry(operation.process).or_default().insert(key.to_owned(), to);
        log.moves.extend(from.map(|from| Move { from, to, is_poll: false }));
        Ok(())
    }

    fn poll(
        &mut self,
        span: Span,
        polled: &Value,
        positions: &mut Positions,
    ) -> Result<(), String> {
        if !polled.is_null() && !polled.is_object() {
            return Err(STEPS.to_owned());
        }
        for (key, records) in polled.as_object().into_iter().flatten() {
            let log = self.logs.entry(key.clone()).or_default();
            for pair in elements(records)? {
                let (offset, value) = record(pair).ok_or(STEPS)?;
                let value = text(value);
                if log.sends.get(&value).is_some_and(|(send, _)| send.id == span.id) {
                    self.own_reads.push((format!("{value} of key {key}"), span.id));
                }
                let to = (offset, span.id);
                log.records.entry((offset, value.clone())).or_insert(span.id);
                log.polled.entry(value).or_insert(span);
                log.highest_polled = log.highest_polled.max(Some(to));
                let from = positions
                    .insert(key.clone(), to)
                    .filter(|from| from.0.checked_add(1) != Some(offset));
                log.moves.extend(from.map(|from| Move { from, to, is_poll: true }));
            }
        }
        Ok(())
    }

    fn steps(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        let steps = elements(if operation.is_ok() { &operation.output } else { &operation.input })?;
        self.transactions += usize::from(operation.function == "txn" && steps.len() > 1);
        let mut positions = self.consumed.remove(&operation.process).unwrap_or_default();
        for step in steps {
            match step[0].as_str() {
                Some("send") => self.send(operation, &text(&step[1]), &step[2])?,
                // A poll that did not succeed may have moved its consumer.
                Some("poll") if !operation.is_ok() => positions.clear(),
                Some("poll") => self.poll(span, &step[1], &mut positions)?,
                _ => return Err(STEPS.to_owned()),
            }
        }
        if !self.subscribers.contains(&operation.process) {
            self.consumed.insert(operation.process, positions);
        }
        Ok(())
    }
}

impl Check for Kafka {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        match operation.function.as_str() {
            "send" | "poll" | "txn" => self.steps(operation)?,
            "read" if operation.is_ok() => {
                self.poll(span, &operation.output, &mut Positions::new())?;
                self.last_read =
                    self.last_read.into_iter().chain([span]).max_by_key(|read| read.call);
            }
            "subscribe" => {
                self.subscribers.insert(operation.process);
                self.consumed.remove(&operation.process);
            }
            "assign" | "crash" => {
                self.subscribers.remove(&operation.process);
                self.consumed.remove(&operation.process);
            }
            "read" | "debug-topic-partitions" => {}
            _ => {
                return Err(
                    operation.is_not("`send`, `poll`, `txn`, `read`, `assign` and `subscribe`")
                );
            }
        }
        Ok(())
    }

    fn verdict(&self, _: Tolerance<'_>) -> Verdict {
        let mut flaws = Flaws::default();
        let mut unseen = 0;
        for (key, log) in &self.logs {
            log.check_records(key, &mut flaws);
            log.check_moves(key, &mut flaws);
            unseen += log.check_sends(key, self.last_read, &mut flaws);
        }
        for (name, id) in &self.own_reads {
            flaws.add(Flaw::NeverWritten, name, || {
                (format!("#{id} polled its own {name} before it committed"), vec![*id])
            });
        }
        let mut verdict = Verdict { violation: flaws.into_violation(), ..Verdict::default() };
        verdict.skip("acknowledged sends that are unseen, because no poll got that far", unseen);
        verdict.skip("cycles among transactions that send and poll", self.transactions);
        if self.logs.values().all(|log| log.polled.is_empty()) {
            verdict.doubt = Some("no poll returned a record, so nothing was checked");
        }
        verdict
    }
}

impl Log {
    fn check_records(&self, key: &str, flaws: &mut Flaws) {
        let mut values = BTreeMap::new();
        let mut offsets = BTreeMap::new();
        for ((offset, value), id) in &self.records {
            let name = format!("{value} of key {key}");
            if let Some((other, first)) = values.insert(*offset, (value, *id)) {
                let older = if first < *id { other } else { value };
                flaws.add(Flaw::Lost, &format!("{older} of key {key}"), || {
                    (format!("offset {offset} of key {key} holds {other} for #{first}, and {value} for #{id}"), vec![*id, first])
                });
            }
            if let Some((other, first)) = offsets.insert(value, (*offset, *id)) {
                flaws.add(Flaw::Duplicated, &name, || {
                    (
                        format!(
                            "{name} has the offset {other} for #{first}, and {offset} for #{id}"
                        ),
                        vec![*id, first],
                    )
                });
            }
        }
        for (value, poll) in &self.polled {
            if !self.sends.get(value).is_some_and(|(send, _)| send.may_precede(poll.end)) {
                let name = format!("{value} of key {key}");
                flaws.add(Flaw::NeverWritten, &name, || {
                    (
                        format!("#{} polled {name}, whose send failed or had not begun", poll.id),
                        vec![poll.id],
                    )
                });
            }
        }
    }

    fn check_moves(&self, key: &str, flaws: &mut Flaws) {
        let values: BTreeMap<u64, &str> =
            self.records.keys().map(|(offset, value)| (*offset, &**value)).collect();
        for &Move { from: (from, first), to: (to, second), is_poll } in &self.moves {
            let verb = if is_poll { "polled" } else { "sent" };
            let example = |rest: &str| {
                let sentence = format!(
                    "one client {verb} offset {from} of key {key} in #{first}, and then {to} in #{second}{rest}"
                );
                (sentence, vec![second, first])
            };
            if to <= from {
                flaws
                    .add(Flaw::Reordered, &format!("{} of key {key}", values[&to]), || example(""));
            } else if is_poll {
                for (offset, value) in values.range((Excluded(from), Excluded(to))) {
                    let rest = || example(&format!(", although offset {offset} holds {value}"));
                    flaws.add(Flaw::Skipped, &format!("{value} of key {key}"), rest);
                }
            }
        }
    }

    /// Returns the number of acknowledged sends that no read had to show.
    fn check_sends(&self, key: &str, last_read: Option<Span>, flaws: &mut Flaws) -> usize {
        let mut unseen = 0;
        for (value, (send, offset)) in &self.sends {
            if send.outcome != Outcome::Committed || self.polled.contains_key(value) {
                continue;
            }
            let beyond = self
                .highest_polled
                .filter(|(highest, _)| offset.is_some_and(|offset| offset < *highest));
            let whole = last_read.filter(|read| send.end < read.call).map(|read| read.id);
            let Some(read) = whole.or(beyond.map(|(_, id)| id)) else {
                unseen += 1;
                continue;
            };
            let name = format!("{value} of key {key}");
            flaws.add(Flaw::Lost, &name, || {
                (
                    format!(
                        "#{} sent {name}, and nobody read it, although #{read} got that far",
                        send.id
                    ),
                    vec![read, send.id],
                )
            });
        }
        unseen
    }
}
