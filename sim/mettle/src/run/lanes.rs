//! The operations that are still to be issued, and the history of the others.
//!
//! Each client works through one *lane*. The lanes are kept outside the simulated processes, because an engine's
//! clients die with its process.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use mettle_scenarios::Plan;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::stream::Streams;
use serde_json::Value;

use super::read_back::ReadBack;
use crate::history::{Moment, Record, Reply};
pub(super) use crate::process::FINAL;
use crate::system::Workload;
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
    pub(super) read_back: ReadBack,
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
    /// The lane's process number, unless its last call has no known outcome.
    process: Option<u64>,
}

impl Traffic {
    pub(super) fn new(plan: &Plan, workload: &dyn Workload) -> Traffic {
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
        let ops = workload.final_ops(&mut Draw {
            stream,
            keys: plan.traffic.keys,
            last_value: FINAL_VALUES,
        });
        let steps = ops
            .into_iter()
            .map(|op| new_step(op, Purpose::Final, plan.duration_ns, plan.traffic.deadline_ns))
            .collect();
        let read_back = ReadBack::new(&steps);
        let last_process = lanes.keys().max().map_or(0, |last| u64::from(*last));
        lanes.insert(FINAL, Lane { steps, process: None });
        Traffic { read_back, lanes, last_process, ..Traffic::default() }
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
    pub(super) fn crash(&mut self) {
        self.crashes.push(self.last_order + 1);
        self.last_order += 2;
    }

    fn lane(&mut self, number: u16) -> &mut Lane {
        self.lanes.entry(number).or_default()
    }

    fn moment(&mut self, at_ns: u64) -> Moment {
        self.last_order += 1;
        Moment { at_ns, order: self.last_order }
    }

    /// Records the call of a lane's next operation, and returns the record's id. A final operation stays in its lane.
    pub(super) fn begin(&mut self, number: u16, op: Value, now_ns: u64) -> usize {
        if number != FINAL {
            self.lane(number).steps.pop_front();
        }
        let process = self.lane(number).process.take().unwrap_or_else(|| {
            self.last_process += 1;
            self.last_process
        });
        let (call, answer) = (self.moment(now_ns), Answer::unknown("no reply"));
        self.history.push(Record { process, op, call, returned: None, answer });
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
                self.last_error = None;
            }
            (Purpose::Final, Answer::Unknown(error)) => self.last_error = Some(error.clone()),
            (Purpose::Final, Answer::DidNotHappen) => {
                self.last_error = Some("it is rejected".to_owned());
            }
            _ => {}
        }
        if !matches!(answer, Answer::Unknown(_)) {
            self.history[id].returned = Some(self.moment(now_ns));
            self.lane(number).process = Some(self.history[id].process);
        }
        self.history[id].answer = answer;
    }
}
