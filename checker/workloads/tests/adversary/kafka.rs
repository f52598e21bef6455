//! Logs with offsets, which may have gaps, and consumers, which may start anywhere.

use std::collections::BTreeMap;

use mettle_workloads::{History, Model, Operation};
use serde_json::{Value, json};

use crate::comparison::compare_with_search;
use crate::random::Random;
use crate::specification::{Request, Specification, change};

const KEYS: usize = 2;

pub(crate) struct Kafka;

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Broker {
    /// The offset and the value of each record.
    logs: [Vec<(u64, u64)>; KEYS],
    /// By client and key, the last offset that it polled.
    positions: BTreeMap<(u64, usize), u64>,
}

impl Broker {
    /// Returns the key of a send, and the lowest offset that it may get.
    fn end(&self, send: &Operation) -> (usize, u64) {
        let key = send.input[0][1].as_u64().unwrap() as usize;
        (key, self.logs[key].last().map_or(0, |last| last.0 + 1))
    }

    fn send(&self, send: &Operation, offset: u64) -> (Broker, Value) {
        let (key, value) = (self.end(send).0, send.input[0][2].as_u64().unwrap());
        let mut next = self.clone();
        next.logs[key].push((offset, value));
        (next, json!([["send", key, [offset, value]]]))
    }

    /// A poll returns any number of the next records of one key.
    fn polls(&self, client: u64) -> Vec<(Broker, Value)> {
        let mut polls = Vec::new();
        for (key, log) in self.logs.iter().enumerate() {
            let position = self.positions.get(&(client, key));
            let next = position.map(|last| log.partition_point(|record| record.0 <= *last));
            for start in next.map_or(0..=log.len(), |next| next..=next) {
                for records in (start..=log.len()).map(|end| &log[start..end]) {
                    let mut next = self.clone();
                    next.positions.extend(records.last().map(|last| ((client, key), last.0)));
                    polls.push((next, json!([["poll", {key.to_string(): records}]])));
                }
            }
        }
        polls
    }
}

impl Specification for Kafka {
    type State = Broker;

    fn history(&self) -> History {
        History::new(Model::Kafka)
    }

    fn initial(&self) -> Broker {
        Broker::default()
    }

    fn draw(&self, random: &mut Random, unique: u64) -> Request {
        match random.below(12) {
            0 => ("assign", json!([random.index(KEYS)])),
            1 => ("read", Value::Null),
            2..6 => ("poll", json!([["poll"]])),
            _ => ("send", json!([["send", random.index(KEYS), unique]])),
        }
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("read", Value::Null)]
    }

    fn effects(&self, broker: &Broker, operation: &Operation) -> Vec<(Broker, Value)> {
        match operation.function.as_str() {
            "send" => {
                [0, 1].map(|gap| broker.send(operation, broker.end(operation).1 + gap)).into()
            }
            "poll" => broker.polls(operation.process),
            "assign" => {
                let mut next = broker.clone();
                next.positions.retain(|(client, key), _| {
                    *client != operation.process || operation.input[0] == *key
                });
                vec![(next, operation.input.clone())]
            }
            _ => {
                let logs = broker.logs.iter().enumerate();
                vec![(
                    broker.clone(),
                    logs.map(|(key, log)| (key.to_string(), json!(log))).collect(),
                )]
            }
        }
    }

    /// A gap may have any size.
    fn successors(&self, broker: &Broker, operation: &Operation) -> Vec<Broker> {
        let effects = if operation.function == "send" {
            let offset = operation.output[0][2][0].as_u64();
            let offset = offset.filter(|offset| *offset >= broker.end(operation).1);
            offset.map(|offset| broker.send(operation, offset)).into_iter().collect()
        } else {
            self.effects(broker, operation)
        };
        effects.into_iter().filter(|it| it.1 == operation.output).map(|it| it.0).collect()
    }

    fn change(&self, random: &mut Random, operation: &mut Operation) {
        let logs = match operation.function.as_str() {
            "send" => return change(random, &mut operation.output[0][2][0]),
            "poll" => &mut operation.output[0][1],
            _ => &mut operation.output,
        };
        let logs = logs.as_object_mut().unwrap();
        let index = random.index(logs.len());
        let records = logs.values_mut().nth(index).unwrap().as_array_mut().unwrap();
        if records.is_empty() {
            return records.push(json!([random.below(4), 1 + random.below(8)]));
        }
        let (index, other) = (random.index(records.len()), random.index(records.len()));
        match random.below(4) {
            0 => _ = records.remove(index),
            1 => records.push(records[index].clone()),
            2 => records.swap(index, other),
            _ => {
                let part = random.index(2);
                change(random, &mut records[index][part]);
            }
        }
    }
}

compare_with_search!(kafka_logs, Kafka);
