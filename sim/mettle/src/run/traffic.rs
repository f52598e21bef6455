//! Issues the plan's operations, and the model's final ones, and records the history.
//!
//! Each client works through one *lane*. The lanes are kept outside the simulated processes, because an engine's
//! clients die with its process.

use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc;
use std::time::Duration;

use mettle_scenarios::Plan;
use mettle_scenarios::time::SECOND;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::stream::Streams;
use mettle_world::trace::Kind;
use serde_json::Value;

use super::Run;
use crate::history::{Moment, Record};
use crate::system::{Call, Caller, Shape, Workload};
use crate::{Answer, Draw};

/// The lane of the final operations. The clients' lanes have their numbers.
const FINAL: u16 = 0;
/// The values of the final operations lie above this one, and those of a plan below.
const FINAL_VALUES: u64 = 1_000_000_000;
/// The pause before another attempt to connect, or at a final operation (ns).
const RETRY_NS: u64 = SECOND / 10;

#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) history: Vec<Record>,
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
    /// Each operation with its start time and its timeout (ns).
    steps: VecDeque<(u64, u64, Value)>,
    /// The lane's process number, unless its last call has no known outcome.
    process: Option<u64>,
}

impl Traffic {
    pub(super) fn new(plan: &Plan, workload: &dyn Workload) -> Traffic {
        let mut lanes: BTreeMap<u16, Lane> = BTreeMap::new();
        for step in plan.tape.iter().flat_map(|tape| &tape.steps) {
            let lane = lanes.entry(step.name.client).or_default();
            lane.process = Some(step.name.client.into());
            lane.steps.push_back((step.at_ns, step.deadline_ns, step.request.clone()));
        }
        let stream = Streams::new(plan.seed).open("final operations", 0, 0);
        let ops = workload.final_ops(&mut Draw {
            stream,
            keys: plan.traffic.keys,
            last_value: FINAL_VALUES,
        });
        let steps =
            ops.into_iter().map(|op| (plan.duration_ns, plan.traffic.deadline_ns, op)).collect();
        let last_process = lanes.keys().max().map_or(0, |last| u64::from(*last));
        lanes.insert(FINAL, Lane { steps, process: None });
        Traffic { lanes, last_process, ..Traffic::default() }
    }

    /// Returns the first final operation that has not succeeded yet.
    pub(super) fn unfinished(&self) -> Option<&Value> {
        self.lanes[&FINAL].steps.front().map(|(.., op)| op)
    }

    fn lane(&mut self, number: u16) -> &mut Lane {
        self.lanes.entry(number).or_default()
    }

    fn moment(&mut self, at_ns: u64) -> Moment {
        self.last_order += 1;
        Moment { at_ns, order: self.last_order }
    }

    /// Records the call of a lane's next operation, and returns the record's id. A final operation stays in its lane.
    fn begin(&mut self, number: u16, op: Value, now_ns: u64) -> usize {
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
}

impl Run {
    /// Starts a process for each client of a cluster.
    pub(super) fn start_clients(&self) {
        let Shape::Cluster { client, .. } = self.system.shape else { return };
        for lane in self.lanes() {
            let number =
                if lane == FINAL { ClientNumber::CONVERGER } else { ClientNumber::traffic(lane) };
            let (run, mut nodes) = (self.clone(), self.node(Member::first()).cluster());
            nodes.rotate_left(usize::from(lane) % self.plan.members as usize);
            self.world.start(Host::Client(number), move || {
                let mut caller = client(nodes);
                while run.drive(lane, &mut *caller).is_some() {}
                // Dropping a runtime can wait for ever, and the process ends anyway.
                std::mem::forget(caller);
                String::new()
            });
        }
    }

    /// Runs a thread for each client of an engine. Returns the error of the first unknown outcome.
    pub(super) fn drive_engine(&self, call: &Call) -> String {
        let (failed, errors) = mpsc::channel();
        for lane in self.lanes() {
            let (run, mut call, failed) = (self.clone(), Call::clone(call), failed.clone());
            std::thread::spawn(move || run.drive(lane, &mut call).map(|error| failed.send(error)));
        }
        errors.recv().expect("this thread holds a sender")
    }

    fn lanes(&self) -> Vec<u16> {
        self.state().traffic.lanes.keys().copied().collect()
    }

    /// Works through a lane. Returns at its end, or with the error of an unknown outcome.
    fn drive(&self, lane: u16, caller: &mut dyn Caller) -> Option<String> {
        let is_final = lane == FINAL;
        loop {
            let (at_ns, deadline_ns, op) = self.state().traffic.lane(lane).steps.front()?.clone();
            let (now_ns, deadline) = (self.world.now_ns(), Duration::from_nanos(deadline_ns));
            if !is_final && at_ns.max(now_ns) >= self.plan.duration_ns {
                return None;
            }
            let pause_ns = if now_ns < at_ns {
                at_ns - now_ns
            } else if is_final && !self.state().traffic.is_final {
                RETRY_NS
            } else if let Err(error) = caller.connect(deadline) {
                self.state().traffic.last_error = Some(format!("cannot connect: {error}"));
                RETRY_NS
            } else {
                match self.perform(lane, caller, op, deadline) {
                    Answer::Ok(()) => continue,
                    Answer::DidNotHappen => RETRY_NS * u64::from(is_final),
                    Answer::Unknown(error) if is_final => {
                        caller.sleep(Duration::from_nanos(RETRY_NS));
                        return Some(error);
                    }
                    Answer::Unknown(error) => return Some(error),
                }
            };
            caller.sleep(Duration::from_nanos(pause_ns));
        }
    }

    fn perform(
        &self,
        lane: u16,
        caller: &mut dyn Caller,
        op: Value,
        deadline: Duration,
    ) -> Answer<()> {
        let trace = &self.world.trace;
        let id = self.state().traffic.begin(lane, op.clone(), self.world.now_ns());
        trace.record(self.world.now_ns(), None, Kind::Client, format_args!("#{id} calls {op}"));
        let answer = caller.call(&op, deadline);
        let (outcome, text) = match &answer {
            Answer::Ok(reply) => (Answer::Ok(()), reply.text.as_str()),
            Answer::DidNotHappen => (Answer::DidNotHappen, "did not happen"),
            // An error's text may contain a real path or an address, so it is not hashed.
            Answer::Unknown(error) => (Answer::Unknown(error.clone()), "unknown"),
        };
        trace.record(self.world.now_ns(), None, Kind::Client, format_args!("#{id} returns {text}"));
        let traffic = &mut self.state().traffic;
        match &outcome {
            Answer::Ok(()) if lane == FINAL => {
                traffic.lane(lane).steps.pop_front();
                traffic.last_error = None;
                self.world.notify();
            }
            Answer::Unknown(error) if lane == FINAL => traffic.last_error = Some(error.clone()),
            Answer::DidNotHappen if lane == FINAL => {
                traffic.last_error = Some("it is rejected".to_owned());
            }
            _ => {}
        }
        if !matches!(outcome, Answer::Unknown(_)) {
            traffic.history[id].returned = Some(traffic.moment(self.world.now_ns()));
            traffic.lane(lane).process = Some(traffic.history[id].process);
        }
        traffic.history[id].answer = answer;
        outcome
    }
}
