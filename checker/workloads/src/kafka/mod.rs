//! Checks logs with offsets and consumers, in the form of Jepsen's Kafka workload. Offsets may have gaps.

mod log;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::check::Check;
use crate::operation::{Span, elements, text};
use crate::promises::Tolerance;
use crate::values::{Misses, Read};
use crate::verdict::{Flaw, Flaws};
use crate::{Model, Operation, Outcome, Verdict};
use log::{Log, Move, Position};

const STEPS: &str = r#"expected steps ["send", KEY, VALUE] or ["send", KEY, [OFFSET, VALUE]], and ["poll", {KEY: [[OFFSET, VALUE], …]}]"#;

#[derive(Debug, Default)]
pub(crate) struct Kafka {
    logs: BTreeMap<String, Log>,
    clients: BTreeMap<u64, Client>,
    /// The successful reads that name no keys, and so read all.
    reads_of_all: Vec<Read>,
    /// Whether the history comes from a run. Jepsen has no full reads, and ends by polling from the start instead.
    is_of_run: bool,
    has_subscribers: bool,
    /// The operations that have several steps, and those that read their own uncommitted send.
    transactions: usize,
    own_reads: Vec<(String, u64)>,
}

#[derive(Debug, Default)]
struct Client {
    /// By key, the latest record that it sent, and that it polled.
    produced: BTreeMap<String, Position>,
    consumed: BTreeMap<String, Position>,
    /// Whether it is in a group. A rebalance may then move it at any time.
    is_subscriber: bool,
    /// Its latest `assign` with its keys, if that went to their start and no poll has followed.
    rewind: Option<(Span, BTreeSet<String>)>,
}

fn record(record: &Value) -> Option<(u64, &Value)> {
    let [offset, value] = &record.as_array()?[..] else { return None };
    Some((offset.as_u64()?, value))
}

fn keys(list: &Value) -> Result<BTreeSet<String>, String> {
    Ok(elements(list)?.iter().map(text).collect())
}

impl Kafka {
    fn log(&mut self, key: &str) -> &mut Log {
        self.logs.entry(key.to_owned()).or_insert_with(|| Log::new(key))
    }

    fn send(
        &mut self,
        operation: &Operation,
        step: &Value,
        client: &mut Client,
    ) -> Result<(), String> {
        let (span, key, sent) = (operation.span()?, text(&step[1]), &step[2]);
        let (offset, value) = match record(sent) {
            Some((offset, value)) => (Some(offset).filter(|_| operation.is_ok()), value),
            None if sent.is_array() && sent[0].is_null() => (None, &sent[1]),
            None if sent.is_array() => return Err("expected an offset from 0 up".to_owned()),
            None => (None, sent),
        };
        let log = self.log(&key);
        let index = log.key.write(span, value)?;
        let Some(offset) = offset else { return Ok(()) };
        let to = log.place(offset, index, span.id);
        let from = client.produced.insert(key, to);
        log.moves.extend(from.map(|from| Move { from, to, is_poll: false }));
        Ok(())
    }

    /// Records the result of a poll, or of a full read if there is no consumer.
    fn fetch(
        &mut self,
        operation: &Operation,
        result: &Value,
        mut consumer: Option<&mut Client>,
    ) -> Result<(), String> {
        if !result.is_null() && !result.is_object() {
            return Err(STEPS.to_owned());
        }
        let span = operation.span()?;
        for (key, records) in result.as_object().into_iter().flatten() {
            let log = self.logs.entry(key.clone()).or_insert_with(|| Log::new(key));
            let mut latest = consumer.as_mut().and_then(|client| client.consumed.remove(key));
            let mut values = Vec::new();
            for pair in elements(records)? {
                let (offset, value) = record(pair).ok_or(STEPS)?;
                let index = log.key.see(span, value);
                let written = &log.key.values[index];
                if written.write.is_some_and(|send| send.id == span.id) {
                    self.own_reads.push((written.name.clone(), span.id));
                }
                let to = log.place(offset, index, span.id);
                log.highest_polled = log.highest_polled.max(Some(to));
                match latest.replace(to) {
                    Some(from) if from.offset.checked_add(1) == Some(offset) => {}
                    Some(from) => log.moves.push(Move { from, to, is_poll: true }),
                    None => log.read_starts.extend(consumer.is_none().then_some(to)),
                }
                values.push(index);
            }
            match &mut consumer {
                Some(client) => client.consumed.extend(latest.map(|last| (key.clone(), last))),
                None => log.key.reads.push(Read { span, is_final: operation.is_final, values }),
            }
        }
        Ok(())
    }

    fn steps(&mut self, operation: &Operation, client: &mut Client) -> Result<(), String> {
        let steps = elements(if operation.is_ok() { &operation.output } else { &operation.input })?;
        self.transactions += usize::from(operation.function == "txn" && steps.len() > 1);
        // A poll that failed has not moved its consumer, unless a group has reset that to its committed offsets.
        let may_have_moved = operation.outcome == Outcome::Unknown || self.has_subscribers;
        for step in steps {
            match step[0].as_str() {
                Some("send") => self.send(operation, step, client)?,
                Some("poll") if operation.is_ok() => {
                    self.fetch(operation, &step[1], Some(client))?;
                    if let Some((assign, keys)) = client.rewind.take() {
                        for key in &keys {
                            self.log(key).rewound(assign);
                        }
                    }
                }
                Some("poll") if may_have_moved => client.consumed.clear(),
                Some("poll") => {}
                _ => return Err(STEPS.to_owned()),
            }
        }
        if client.is_subscriber {
            client.consumed.clear();
        }
        Ok(())
    }

    fn read(&mut self, operation: &Operation) -> Result<(), String> {
        let Operation { input, output, is_final, .. } = operation;
        self.fetch(operation, output, None)?;
        let span = operation.span()?;
        let empty = || Read { span, is_final: *is_final, values: Vec::new() };
        self.reads_of_all.extend(input.is_null().then(empty));
        for key in keys(input)?.iter().filter(|key| output.get(key).is_none()) {
            self.log(key).key.reads.push(empty());
        }
        Ok(())
    }

    fn perform(&mut self, operation: &Operation, client: &mut Client) -> Result<(), String> {
        let span = operation.span()?;
        match operation.function.as_str() {
            "send" | "poll" | "txn" => self.steps(operation, client)?,
            "read" if operation.is_ok() => self.read(operation)?,
            "assign" | "subscribe" if operation.outcome == Outcome::Aborted => {}
            "assign" => {
                let keys = keys(&operation.input)?;
                client.is_subscriber = false;
                client.consumed.retain(|key, _| keys.contains(key) && !operation.rewinds);
                client.rewind = (operation.rewinds && operation.is_ok()).then_some((span, keys));
            }
            function @ ("subscribe" | "crash") => {
                client.is_subscriber = function == "subscribe";
                self.has_subscribers |= client.is_subscriber;
                client.consumed.clear();
                client.rewind = None;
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
}

impl Check for Kafka {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        self.is_of_run |= operation.is_final || operation.function == "read";
        let mut client = self.clients.remove(&operation.process).unwrap_or_default();
        self.perform(operation, &mut client)?;
        self.clients.insert(operation.process, client);
        Ok(())
    }

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict {
        let mut flaws = Flaws::default();
        let mut misses = Misses::new(Model::Kafka, tolerance);
        let mut reads_of_all: Vec<&Read> = self.reads_of_all.iter().collect();
        reads_of_all.sort_by_key(|read| read.span.call);
        let mut unseen = 0;
        for (key, log) in &self.logs {
            log.check(key, &mut flaws);
            // Of the reads that have nothing of this key, the last one lacks the most.
            let own: BTreeSet<u64> = log.key.reads.iter().map(|read| read.span.id).collect();
            let empty = reads_of_all.iter().rfind(|read| !own.contains(&read.span.id));
            misses.find(&log.key.values, log.key.reads.iter().chain(empty.copied()));
            unseen += if self.is_of_run { 0 } else { log.check_unseen(&mut flaws) };
        }
        for (flaw, miss) in misses.classified() {
            flaws.add(flaw, &miss.value.name, || match miss.value.first_seen {
                Some(_) => miss.example(),
                None => log::unread(miss.write, &miss.value.name, miss.read.id),
            });
        }
        for (name, id) in &self.own_reads {
            flaws.add(Flaw::NeverWritten, name, || {
                (format!("#{id} polled its own {name} before it committed"), vec![*id])
            });
        }
        let mut verdict = Verdict { violation: flaws.into_violation(), ..Verdict::default() };
        verdict.skip(
            "acknowledged sends that are unseen, because no poll got that far",
            if self.is_of_run { misses.unread } else { unseen },
        );
        verdict.skip("cycles among transactions that send and poll", self.transactions);
        if self.logs.values().all(|log| log.highest_polled.is_none()) {
            verdict.doubt = Some("no poll returned a record, so nothing was checked");
        } else if unseen > 0 {
            verdict.doubt = Some(
                "nobody polled the last acknowledged sends, and no consumer went back to the start to look for them",
            );
        }
        verdict
    }
}
