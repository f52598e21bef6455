//! The operations that are still to be issued, and the history of the others.
//!
//! Each client works through one *lane*. The lanes are kept outside the simulated processes, because an engine's
//! clients die with its process.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use mettle_scenarios::Plan;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::stream::Streams;
use serde_json::Value;

use super::read_back::ReadBack;
use crate::history::{Moment, Record, Reply, quote};
use crate::models::transactions::keys_of;
pub(super) use crate::process::FINAL;
use crate::system::System;
use crate::workload::Workload;
use crate::{Answer, Draw};

/// The values of the final operations lie above this one, and those of a plan below.
const FINAL_VALUES: u64 = 1_000_000_000;

/// Returns the host of a lane in a cluster.
pub(super) fn client_host(lane: u16) -> Host {
    Host::Client(if lane == FINAL { ClientNumber::CONVERGER } else { ClientNumber::traffic(lane) })
}

#[derive(Clone)]
pub(super) struct Step {
    pub(super) op: Arc<Value>,
    pub(super) purpose: Purpose,
    pub(super) at_ns: u64,
    pub(super) deadline_ns: u64,
    pub(super) is_write: bool,
    pub(super) partition: u64,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Planned,
    ReadBack {
        round: u32,
        index: usize,
    },
    Final,
    /// A read that shows whether this node serves.
    Probe(Member),
}

#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) history: Vec<Record>,
    /// When a process of a node ended, as positions among the calls and returns.
    pub(crate) crashes: Vec<u64>,
    /// When recent writes may have been lost: at those moments, and at each change of leader.
    pub(crate) losses: Vec<Moment>,
    pub(super) read_back: ReadBack,
    /// The source of the final operations, and how many of them have succeeded.
    final_draw: Option<Draw>,
    finished: usize,
    /// Whether the final operations may start.
    pub(super) is_final: bool,
    /// Why the last attempt at a final operation failed.
    pub(super) last_error: Option<String>,
    lanes: BTreeMap<u16, Lane>,
    last_process: u64,
    last_order: u64,
}

#[derive(Default)]
struct Lane {
    steps: VecDeque<Step>,
    /// The lane's process number, unless its last call has no known outcome or its session has ended.
    process: Option<u64>,
    has_called: bool,
}

impl Traffic {
    pub(super) fn new(plan: &Plan, system: &System) -> Traffic {
        let workload = system.workload;
        let new_step = |op: Value, purpose, at_ns, deadline_ns| {
            let (is_write, partition) = workload.access(&op);
            Step { op: Arc::new(op), purpose, at_ns, deadline_ns, is_write, partition }
        };
        let mut lanes: BTreeMap<u16, Lane> = BTreeMap::new();
        for step in plan.tape.iter().flat_map(|tape| &tape.steps) {
            let lane = lanes.entry(step.name.client).or_default();
            lane.process = Some(step.name.client.into());
            lane.steps.push_back(new_step(
                step.request.clone(),
                Purpose::Planned,
                step.at_ns,
                step.deadline_ns,
            ));
        }
        let stream = Streams::new(plan.seed).open("final operations", 0, 0);
        let mut draw = Draw::new(stream, plan.traffic.keys, FINAL_VALUES);
        let planned = plan.tape.iter().flat_map(|tape| &tape.steps);
        let used_keys: BTreeSet<u64> = planned.flat_map(|step| keys_of(&step.request)).collect();
        draw.used_keys = used_keys.into_iter().collect();
        let final_step =
            |op| new_step(op, Purpose::Final, plan.duration_ns, plan.traffic.deadline_ns);
        let steps = workload.final_ops(&mut draw).into_iter().map(final_step).collect();
        let read_back = ReadBack::new(&steps);
        let last_process = lanes.keys().max().map_or(0, |last| u64::from(*last));
        lanes.insert(FINAL, Lane { steps, ..Lane::default() });
        Traffic { read_back, final_draw: Some(draw), lanes, last_process, ..Traffic::default() }
    }

    /// Returns the first final operation that has not succeeded yet.
    pub(super) fn unfinished(&self) -> Option<&Step> {
        self.next(FINAL)
    }

    /// Repeats the first of the final reads at their end, for one node. Returns false if there is none.
    pub(super) fn add_probe(&mut self, member: Member) -> bool {
        let steps = &mut self.lane(FINAL).steps;
        let Some(read) = steps.iter().find(|it| !it.is_write).cloned() else { return false };
        steps.push_back(Step { purpose: Purpose::Probe(member), ..read });
        true
    }

    pub(super) fn end_probe(&mut self) {
        self.lane(FINAL).steps.pop_front();
    }

    pub(super) fn next(&self, lane: u16) -> Option<&Step> {
        self.lanes[&lane].steps.front()
    }

    pub(super) fn lanes(&self) -> Vec<u16> {
        self.lanes.keys().copied().collect()
    }

    /// Records the end of a process. It takes two positions, as [`crate::models::Crashes`] promises.
    pub(super) fn crash(&mut self, now_ns: u64) {
        self.may_lose_writes(now_ns);
        self.crashes.push(self.last_order);
        self.last_order += 1;
    }

    pub(super) fn may_lose_writes(&mut self, now_ns: u64) {
        let moment = self.moment(now_ns);
        self.losses.push(moment);
    }

    /// Gives the next call of a lane a new process number, because it has a new connection.
    pub(super) fn end_session(&mut self, number: u16) {
        let lane = self.lane(number);
        lane.process = lane.process.filter(|_| !lane.has_called);
    }

    /// Gives the next final operation new values, because the checks need each to be written only once.
    pub(super) fn redraw_final(&mut self, workload: &dyn Workload) {
        let ops = self.final_draw.as_mut().map(|draw| workload.final_ops(draw));
        let op = ops.into_iter().flatten().nth(self.finished);
        if let Some((step, op)) = self.lane(FINAL).steps.front_mut().zip(op) {
            step.op = Arc::new(op);
        }
    }

    fn lane(&mut self, number: u16) -> &mut Lane {
        self.lanes.entry(number).or_default()
    }

    fn moment(&mut self, at_ns: u64) -> Moment {
        self.last_order += 1;
        Moment { at_ns, order: self.last_order }
    }

    /// Records the call of a lane's next operation, and returns the record's id. A final operation stays in its lane.
    pub(super) fn begin(&mut self, number: u16, step: &Step, now_ns: u64) -> usize {
        self.lane(number).has_called = true;
        if number != FINAL {
            self.lane(number).steps.pop_front();
        }
        let process = self.lane(number).process.take().unwrap_or_else(|| {
            self.last_process += 1;
            self.last_process
        });
        let record = Record::new(process, Value::clone(&step.op), self.moment(now_ns));
        let client = (step.purpose == Purpose::Planned).then_some(number);
        self.history.push(Record { client, is_final: step.purpose == Purpose::Final, ..record });
        self.history.len() - 1
    }

    /// Records the answer to call `id`.
    pub(super) fn end(
        &mut self,
        number: u16,
        id: usize,
        purpose: Purpose,
        answer: Answer<Reply>,
        now_ns: u64,
    ) {
        match (purpose, &answer) {
            (Purpose::ReadBack { round, index }, Answer::Ok(_)) => {
                self.read_back.complete(round, index);
            }
            (Purpose::Final, Answer::Ok(_)) => {
                self.lane(number).steps.pop_front();
                self.finished += 1;
                self.last_error = None;
            }
            (Purpose::Final, Answer::Unknown(error)) => self.last_error = Some(error.clone()),
            (Purpose::Final, Answer::DidNotHappen) => {
                let reason = self.history[id]
                    .refusal
                    .as_deref()
                    .map(|reason| format!(": {}", quote(reason)));
                self.last_error = Some(format!("it is rejected{}", reason.unwrap_or_default()));
            }
            _ => {}
        }
        let moment = Some(self.moment(now_ns));
        if matches!(answer, Answer::Unknown(_)) {
            self.history[id].abandoned = moment;
        } else {
            self.history[id].returned = moment;
            self.lane(number).process = Some(self.history[id].process);
        }
        self.history[id].answer = answer;
    }
}
