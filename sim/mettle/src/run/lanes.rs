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

use super::finale::{self, Achieved, FINAL_VALUES, Goal, Part, Pursuit};
use super::read_back::ReadBack;
use crate::history::{Moment, Record, Reply, quote};
use crate::models::transactions::keys_of;
pub(super) use crate::process::FINAL;
use crate::process::RETRY;
use crate::system::System;
use crate::workload::Workload;
use crate::{Answer, Draw};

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
    pub(super) goal: Goal,
    /// The part of a final operation, and its index there.
    pub(super) origin: Option<(Part, usize)>,
}

impl Step {
    fn new(workload: &dyn Workload, op: Value, at_ns: u64, deadline_ns: u64) -> Step {
        let (is_write, partition) = workload.access(&op);
        let (op, purpose, goal) = (Arc::new(op), Purpose::Planned, Goal::Success);
        Step { op, purpose, at_ns, deadline_ns, is_write, partition, goal, origin: None }
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    Planned,
    ReadBack {
        round: u32,
        index: usize,
    },
    Final,
    /// An operation that shows whether this node serves.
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
    source: Option<Source>,
    /// Whether the final operations may start.
    pub(super) is_final: bool,
    /// When they last came nearer to their end (ns).
    pub(super) advanced_ns: u64,
    lanes: BTreeMap<u16, Lane>,
    last_process: u64,
    last_order: u64,
}

/// What the final operations are drawn from.
struct Source {
    workload: &'static dyn Workload,
    draw: Draw,
    at_ns: u64,
    deadline_ns: u64,
    planned_steps: usize,
}

impl Source {
    fn steps(&mut self, part: Part, purpose: Purpose) -> Vec<Step> {
        let ops = finale::draw(part, self.workload, &mut self.draw).into_iter().enumerate();
        let step = |(index, (op, goal))| Step {
            purpose,
            goal,
            origin: Some((part, index)),
            ..Step::new(self.workload, op, self.at_ns, self.deadline_ns)
        };
        ops.map(step).collect()
    }

    /// Returns the number of values that may have been written, and the last of them.
    fn written(&self) -> (usize, u64) {
        let last_value = self.draw.last_value;
        (self.planned_steps + (last_value - FINAL_VALUES) as usize, last_value)
    }
}

#[derive(Default)]
struct Lane {
    steps: VecDeque<Step>,
    /// The lane's process number, unless its last call has no known outcome or its session has ended.
    process: Option<u64>,
    has_called: bool,
    pursuit: Pursuit,
    /// Why the last attempt at its next final operation was in vain.
    complaint: Option<String>,
}

impl Traffic {
    pub(super) fn new(plan: &Plan, system: &System) -> Traffic {
        let workload = system.workload;
        let planned = plan.tape.iter().flat_map(|tape| &tape.steps);
        let mut lanes: BTreeMap<u16, Lane> = BTreeMap::new();
        for step in planned.clone() {
            let lane = lanes.entry(step.name.client).or_default();
            lane.process = Some(step.name.client.into());
            let op = step.request.clone();
            lane.steps.push_back(Step::new(workload, op, step.at_ns, step.deadline_ns));
        }
        let stream = Streams::new(plan.seed).open("final operations", 0, 0);
        let mut draw = Draw::new(stream, plan.traffic.keys, FINAL_VALUES);
        let used_keys = planned.clone().flat_map(|step| keys_of(&step.request));
        draw.used_keys = used_keys.collect::<BTreeSet<u64>>().into_iter().collect();
        let mut requests = planned.clone().map(|step| &step.request);
        draw.last_read = requests.rfind(|op| !workload.access(op).0).cloned();
        let (at_ns, deadline_ns) = (plan.duration_ns, plan.traffic.deadline_ns);
        let mut source =
            Source { workload, draw, at_ns, deadline_ns, planned_steps: planned.count() };
        for lane in lanes.values_mut() {
            lane.steps.extend(source.steps(Part::Client, Purpose::Final));
        }
        let opening = source.steps(Part::Opening, Purpose::Final);
        let read_back = ReadBack::new(opening.iter().filter(|step| step.goal == Goal::Success));
        let others = [Part::Rewrite, Part::Closing].map(|part| source.steps(part, Purpose::Final));
        let steps = opening.into_iter().chain(others.into_iter().flatten()).collect();
        let last_process = lanes.keys().max().map_or(0, |last| u64::from(*last));
        lanes.insert(FINAL, Lane { steps, ..Lane::default() });
        Traffic { read_back, source: Some(source), lanes, last_process, ..Traffic::default() }
    }

    /// Returns the first final operation that has not reached its goal, with its lane. Those of the clients come first.
    pub(super) fn unfinished(&self) -> Option<(u16, &Step)> {
        self.lanes.iter().rev().find_map(|(number, lane)| {
            let first = lane.steps.partition_point(|step| step.purpose == Purpose::Planned);
            Some((*number, lane.steps.get(first)?))
        })
    }

    pub(super) fn complaint(&self, lane: u16) -> Option<&str> {
        self.lanes[&lane].complaint.as_deref()
    }

    pub(super) fn complain(&mut self, lane: u16, complaint: String) {
        self.lane(lane).complaint = Some(complaint);
    }

    fn source(&mut self) -> &mut Source {
        self.source.as_mut().expect("the traffic has a plan")
    }

    /// Adds the operations that show whether a node serves. Returns false if the model has none.
    pub(super) fn add_probe(&mut self, member: Member) -> bool {
        let probe = self.source().steps(Part::Probe, Purpose::Probe(member));
        let steps = &mut self.lane(FINAL).steps;
        let is_closing = |step: &Step| matches!(step.origin, Some((Part::Closing, _)));
        let closing = steps.split_off(steps.partition_point(|step| !is_closing(step)));
        steps.extend(probe.iter().cloned().chain(closing));
        !probe.is_empty()
    }

    /// Returns a lane's next step. Its planned ones are dropped from `end_ns` on.
    pub(super) fn next(&mut self, lane: u16, now_ns: u64, end_ns: u64) -> Option<&Step> {
        let steps = &mut self.lane(lane).steps;
        let is_late = |it: &Step| it.purpose == Purpose::Planned && it.at_ns.max(now_ns) >= end_ns;
        if steps.front().is_some_and(is_late) {
            steps.retain(|step| step.purpose != Purpose::Planned);
        }
        steps.front()
    }

    /// Returns whether a lane's final operations may begin. Those of [`FINAL`] must see all that the clients write.
    pub(super) fn is_turn_of(&self, lane: u16) -> bool {
        self.is_final && (lane != FINAL || self.unfinished().is_some_and(|(it, _)| it == FINAL))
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
        let is_planned = step.purpose == Purpose::Planned;
        if is_planned {
            self.lane(number).steps.pop_front();
        }
        let process = self.lane(number).process.take().unwrap_or_else(|| {
            self.last_process += 1;
            self.last_process
        });
        let record = Record::new(process, Value::clone(&step.op), self.moment(now_ns));
        let is_final =
            step.purpose == Purpose::Final && !matches!(step.origin, Some((Part::Rewrite, _)));
        self.history.push(Record { client: is_planned.then_some(number), is_final, ..record });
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
        if let (Purpose::ReadBack { round, index }, Answer::Ok(_)) = (purpose, &answer) {
            self.read_back.complete(round, index);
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

    /// Ends or repeats a lane's final operation, by the answer to its call `id`.
    pub(super) fn settle(&mut self, number: u16, id: usize, now_ns: u64) {
        let (workload, written) = (self.source().workload, self.source().written());
        let (record, lane) = (&self.history[id], self.lanes.entry(number).or_default());
        let Step { goal, purpose, .. } = lane.steps[0];
        let nothing = |complaint| Achieved::Nothing { complaint, supply: Vec::new() };
        let achieved = match &record.answer {
            Answer::Ok(_) if goal == Goal::Success => Achieved::Goal,
            Answer::Ok(reply) => {
                lane.pursuit.judge(goal, &record.op, &workload.result(reply), written)
            }
            Answer::DidNotHappen if goal == Goal::Answer => Achieved::Goal,
            Answer::DidNotHappen => nothing(match &record.refusal {
                Some(reason) => format!("it is rejected: {}", quote(reason)),
                None => "it is rejected".to_owned(),
            }),
            Answer::Unknown(error) => nothing(quote(error)),
        };
        match achieved {
            Achieved::Goal => self.finish(number, now_ns),
            Achieved::Advance => self.advanced_ns = now_ns,
            Achieved::Nothing { complaint, supply } => {
                self.repeat(number, complaint, now_ns);
                let steps = self.source().steps(Part::Supply, purpose);
                for index in supply.into_iter().rev() {
                    self.lane(number).steps.push_front(steps[index].clone());
                }
            }
        }
    }

    /// Goes on to a lane's next final operation.
    pub(super) fn finish(&mut self, number: u16, now_ns: u64) {
        let lane = self.lane(number);
        let ended = lane.steps.pop_front().and_then(|step| step.origin);
        // New values for a consumer are only a means.
        if !matches!(ended, Some((Part::Supply, _))) {
            (lane.pursuit, lane.complaint) = (Pursuit::default(), None);
            self.advanced_ns = now_ns;
        }
    }

    /// Repeats a lane's final operation after a pause. A write gets new values, because the checks need each to be
    /// written only once. The final operations of a user's model may depend on each other, and stay as they are.
    pub(super) fn repeat(&mut self, number: u16, complaint: String, now_ns: u64) {
        let mut step = self.lane(number).steps[0].clone();
        let source = self.source();
        if let Some((part, index)) = step.origin
            && step.is_write
            && (part == Part::Probe || source.workload.kind().is_built_in())
        {
            step = source.steps(part, step.purpose).into_iter().nth(index).unwrap_or(step);
        }
        self.lane(number).steps[0] = Step { at_ns: now_ns + RETRY.as_nanos() as u64, ..step };
        self.complain(number, complaint);
    }
}
