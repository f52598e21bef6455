//! A workload client: one connection, shared by several concurrent request sequences called lanes.
//!
//! A lane is a sequential process in the history, with one operation in flight at a time. In a closed loop, each lane
//! sends its next request after a response and a pause. In an open loop, each operation starts at its scheduled time on
//! the first free lane, regardless of what is still in flight.
//!
//! A recorded workload fixes each operation with its time, lane and member. Nothing is then drawn at random, and a lane
//! goes idle after its last step.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};

use mettle_checker::history::{NOT_TAKEN, Outcome, Request};
use mettle_observe::wait::RunEvent;
use mettle_scenarios::tape::Step;
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use tokio::sync::mpsc;

use super::choices::{another, drawn};
use super::schedule::{self, Start, Taker};
use super::{Tasks, Workload, operation_counts, racing};
use crate::client::Client;
use crate::client::recorder::{CallResult, Count};
use crate::context::RunContext;
use crate::context::script::Miss;
use crate::generator::{ClientView, Generator, LaneNumber, Operation, Own, RangeRpc, Source, When};

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |run| run.spec.traffic.clients > 0, start };

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    for number in 1..=run.spec.traffic.clients as u16 {
        tasks.foreground(operate(run.clone(), ClientNumber::traffic(number)));
    }
}

/// Maximum number of operations in flight per open-loop client.
const MOST_IN_FLIGHT: u16 = 256;

/// Runs a client until the workload ends and all its calls have completed.
pub(super) async fn operate(run: RunContext, number: ClientNumber) {
    let client = run.workload_client(number);
    let mut first = run.environment.streams.open("traffic-member", number.get().into(), 0);
    let member = drawn(run.spec.members, &mut first);
    let shared = Shared { member, seen: ClientView::default(), epoch: 0 };
    let group = Lanes { run, number, shared: Arc::new(Mutex::new(shared)) };
    if group.run.spec.traffic.rate > 0 {
        group.open(client).await;
    } else {
        group.closed(client).await;
    }
}

async fn pause_until(client: &Client, at_ns: u64) {
    if let left_ns @ 1.. = at_ns.saturating_sub(client.now_ns()) {
        client.pause(left_ns).await;
    }
}

/// State shared by the lanes of a client.
struct Shared {
    /// The member that all lanes call, unless a recorded workload names another.
    member: Member,
    seen: ClientView,
    /// The epoch that `seen` belongs to.
    epoch: usize,
}

/// The lanes of a client.
#[derive(Clone)]
struct Lanes {
    run: RunContext,
    number: ClientNumber,
    shared: Arc<Mutex<Shared>>,
}

/// A sequential process of a client.
struct Lane {
    group: Lanes,
    name: LaneNumber,
    client: Client,
    source: Source,
    /// Backoff to add to the next pause, after a failed call (ns).
    backoff_ns: u64,
    /// The RPC of the current operation, if that is a range.
    rpc: Option<RangeRpc>,
}

impl Lanes {
    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().expect("no holder panics")
    }

    fn over(&self) -> bool {
        self.run.now_ns() >= self.run.spec.duration_ns
    }

    fn lane(&self, client: Client, lane: u16) -> Lane {
        let name = LaneNumber { client: self.number, lane };
        let (spec, streams) = (&self.run.spec, self.run.environment.streams);
        let traffic = &spec.traffic;
        let source = match (spec.tape(), &self.run.workloads) {
            (Some(tape), _) => Source::taped(tape, name),
            (None, Some(own)) => {
                Source::Own(Own::new(own(self.number.get()), streams, name, traffic))
            }
            (None, None) => {
                let lowered = |name: &str| self.run.target.lowered_limit(spec, name);
                let limits = crate::target::limits::with_lowered(lowered);
                let generator = Generator::new(streams, name, traffic);
                Source::Drawn(Box::new(generator.with_limits(limits)))
            }
        };
        Lane { group: self.clone(), name, client, source, backoff_ns: 0, rpc: None }
    }

    /// Runs a closed loop: every lane sends one request after another.
    async fn closed(&self, client: Client) {
        let others = (1..self.run.spec.traffic.depth as u16).map(|lane| (lane, client.beside()));
        let others: Vec<_> = others
            .map(|(number, client)| tokio::spawn(self.lane(client, number).run_closed_loop()))
            .collect();
        self.lane(client, 0).run_closed_loop().await;
        for lane in others {
            lane.await.expect("a lane is not cancelled");
        }
    }

    /// Returns the schedule of an open loop.
    fn starts(&self) -> Box<dyn Iterator<Item = Start> + Send> {
        if let Some(tape) = self.run.spec.tape() {
            return Box::new(schedule::recorded(tape, self.number).into_iter());
        }
        let streams = self.run.environment.streams;
        let stream = streams.open("traffic-start", self.number.get().into(), 0);
        Box::new(schedule::drawn(stream, SECOND / self.run.spec.traffic.rate, self.run.now_ns()))
    }

    /// Runs an open loop: operations start on schedule. One that finds no free lane is skipped and counted.
    async fn open(&self, client: Client) {
        let free: Arc<Mutex<BTreeSet<u16>>> = Arc::default();
        let (mut orders, mut lanes) = (Vec::new(), Vec::new());
        for (at_ns, taker) in self.starts() {
            self.run.workload_recorder.scheduled(self.number, at_ns);
            pause_until(&client, at_ns).await;
            if self.over() {
                self.run.workload_recorder.skipped(self.number, at_ns);
                break;
            }
            let next = orders.len() as u16;
            let number = match taker {
                Taker::Lane(number) => Some(number),
                Taker::Skipped => None,
                Taker::FirstFree => {
                    let first = free.lock().expect("no holder panics").pop_first();
                    first.or((next < MOST_IN_FLIGHT).then_some(next))
                }
            };
            let Some(number) = number else {
                self.run.recorder.count(Count::StartsSkipped);
                self.run.workload_recorder.skipped(self.number, at_ns);
                continue;
            };
            for number in next..=number {
                let (order, schedule) = mpsc::unbounded_channel();
                let lane = self.lane(client.beside(), number);
                lanes.push(tokio::spawn(lane.on_order(schedule, free.clone())));
                orders.push(order);
            }
            self.run.workload_recorder.assigned(self.number, number, at_ns);
            orders[usize::from(number)].send(at_ns).expect("the lane's task is still running");
        }
        drop(orders);
        for lane in lanes {
            lane.await.expect("a lane is not cancelled");
        }
    }
}

impl Lane {
    async fn run_closed_loop(mut self) {
        while let Some((operation, at_ns, step)) = self.next(None) {
            if let Some(step) = &step {
                self.group.run.workload_recorder.planned(step, self.group.shared().member);
            }
            pause_until(&self.client, at_ns).await;
            let (run, entity) = (&self.group.run, self.name.entity());
            let stream = || run.environment.streams.open("racing", entity, operation.name.ordinal);
            racing::hold(run, &self.client, stream).await;
            let member = self.record(&operation, step);
            if self.group.over() {
                return;
            }
            self.call(operation, member).await;
        }
    }

    async fn on_order(
        mut self,
        mut schedule: mpsc::UnboundedReceiver<u64>,
        free: Arc<Mutex<BTreeSet<u16>>>,
    ) {
        while let Some(at_ns) = schedule.recv().await {
            let Some((operation, _, step)) = self.next(Some(at_ns)) else { return };
            let member = self.record(&operation, step);
            self.call(operation, member).await;
            free.lock().expect("no holder panics").insert(self.name.lane);
        }
    }

    /// Returns the lane's next operation, its time, and its entry for the recorded workload, if recording is enabled.
    /// In an open loop, `ordered_ns` is its scheduled start.
    fn next(&mut self, ordered_ns: Option<u64>) -> Option<(Operation, u64, Option<Step>)> {
        let run = &self.group.run;
        let mut shared = self.group.shared();
        if let Some(epoch) = run.model().open_epoch().filter(|it| *it != shared.epoch) {
            (shared.seen, shared.epoch) = (ClientView::default(), epoch);
        }
        shared.seen.hear_compacted(run.recorder.compacted());
        self.rpc = self.source.next_rpc();
        let mut operation = self.source.next_operation(&shared.seen)?;
        if run.model().has_reserved_keys() {
            let is_written = !matches!(self.source, Source::Drawn(_));
            super::reserved_keys::spare(run, &mut operation.request, is_written);
        }
        let backoff_ns = std::mem::take(&mut self.backoff_ns);
        let at_ns = ordered_ns.unwrap_or_else(|| match operation.when {
            When::After(pause_ns) => {
                let at_ns = run.now_ns() + pause_ns + backoff_ns;
                at_ns.next_multiple_of(run.spec.traffic.together_ns.max(1))
            }
            When::At(at_ns) => at_ns,
        });
        let step = run.workload_recorder.step(&operation, &shared.seen, at_ns);
        Some((operation, at_ns, step))
    }

    /// Chooses the member and the RPC to call, and records `step` with them.
    fn record(&mut self, operation: &Operation, mut step: Option<Step>) -> Member {
        self.rpc = self.rpc.or_else(|| self.client.next_rpc(&operation.request));
        if let Some((step, rpc)) = step.as_mut().zip(self.rpc) {
            step.request[RangeRpc::KEY] = serde_json::json!(rpc);
        }
        let member = operation.member.unwrap_or_else(|| self.group.shared().member);
        self.group.run.workload_recorder.called(step, member);
        member
    }

    /// Sends one request. If it fails because the member is unavailable, and not because of the request or the client's
    /// own short deadline, the client switches to another member, unless another lane has already done so.
    async fn call(&mut self, operation: Operation, member: Member) {
        let Operation { request, patience, .. } = &operation;
        self.group.run.model().begin_operation(operation.name);
        let name = operation.name;
        self.group.run.note_redirection(format_args!("operation {name}"), &self.client, member);
        let called = self.client.call_via(member, request.clone(), *patience, self.rpc).await;
        let run = &self.group.run;
        operation_counts::count(&run.recorder, run.now_ns(), &operation, &called);
        let own_doing = patience.hurried || patience.abandoned_ns.is_some();
        match &called.ending {
            CallResult::Answered(response) => {
                self.source.hear(&operation, response);
                self.group.shared().seen.hear(operation.name, response);
                if !matches!(request, Request::Range(_)) {
                    run.observer.happened(&RunEvent::Written);
                }
            }
            CallResult::Refused(error)
                if called.outcome == Outcome::Fail
                    && !NOT_TAKEN.iter().any(|(_, text)| *text == error.message) => {}
            // When replaying, the recording already determines the backoff and which member to call next.
            CallResult::NeverSent(error) | CallResult::Refused(error)
                if operation.member.is_some() =>
            {
                let is_read = matches!(
                    request,
                    Request::Range(_) | Request::LeaseTimeToLive(_) | Request::LeaseLeases(_)
                );
                let is_open = called.outcome == Outcome::Unknown && !is_read;
                let miss = if is_open { Miss::Indeterminate } else { Miss::Unserved };
                run.missed(miss, format_args!("operation {name} at {member}: {}", error.code));
            }
            CallResult::Refused(_) if own_doing => {}
            CallResult::NeverSent(_) | CallResult::Refused(_) => {
                self.backoff_ns = self.move_on(member, operation.name.ordinal) * MILLISECOND;
            }
        }
    }

    /// Switches from `member` to a random other member. Returns the backoff (ms).
    fn move_on(&self, member: Member, ordinal: u64) -> u64 {
        let streams = self.group.run.environment.streams;
        let mut stream = streams.open("traffic-move", self.name.entity(), ordinal);
        let pause_ms = stream.between(10, 100);
        let mut shared = self.group.shared();
        if shared.member == member {
            shared.member = another(member, self.group.run.spec.members, &mut stream);
        }
        pause_ms
    }
}
