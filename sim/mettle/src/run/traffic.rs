//! The clients: they issue the plan's operations, the reads after each restart, and the model's final operations.

use std::time::Duration;

use mettle_kernel::contacts;
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::stream::Streams;
use mettle_world::trace::Kind;

use super::client_program::ClientProgram;
use super::errors::{Attempt, Failed};
use super::lanes::{FINAL, Purpose, Step, client_host};
use super::{Run, State};
use crate::Answer;
use crate::history::Reply;
use crate::process::{Next, RETRY};
use crate::rules::{NO_ERROR, NO_HANG};
use crate::system::{Caller, NewClient, Shape, TIMED_OUT};

/// The interval at which a write checks whether its data has been read back.
const HOLD: Duration = Duration::from_millis(40);
/// For this long after a node's restart, the reads try that node again instead of the next (ns).
const LISTEN_NS: u64 = SECOND / 2;
/// Half of the clients get one of these as the largest further delay of a request (ns).
const DISTANCES_NS: [u64; 3] = [2 * MILLISECOND, 6 * MILLISECOND, 12 * MILLISECOND];
/// That delay is at most the deadline divided by this, because an operation may need many requests.
const DEADLINE_SHARE: u64 = 150;

impl Run {
    /// Starts a process for each client of a cluster.
    pub(super) fn start_clients(&self) {
        let Shape::Cluster { client: Some(client), .. } = &self.system.shape else { return };
        let lanes = self.state().traffic.lanes();
        for lane in lanes {
            let (run, mut nodes) = (self.clone(), self.node(Member::first()).cluster());
            let (client, mut host) = (client.clone(), client_host(lane));
            if let NewClient::Program(clients) = &client {
                nodes.retain(|node| {
                    clients
                        .role
                        .as_ref()
                        .is_none_or(|role| self.system.is_called(node.member, role))
                });
                // The program has the lane's own host.
                host = Host::Client(ClientNumber::watcher(lane));
            }
            if lane != FINAL && self.has_sessions() {
                self.place_client(lane);
            }
            let first = usize::from(lane) % nodes.len();
            nodes.rotate_left(first);
            self.world.start(host, move || {
                let mut caller = match client {
                    NewClient::Function(new) => new(nodes),
                    NewClient::Program(clients) => {
                        Box::new(ClientProgram::new(run.clone(), lane, clients, nodes))
                    }
                };
                if lane != FINAL && run.has_sessions() {
                    // Otherwise a client's first operation is late, and the shrinker has to keep an earlier one.
                    // That operation connects again if this fails.
                    let _ = caller.connect(&run.start_limit(run.plan.traffic.deadline_ns));
                }
                while run.drive(lane, &mut *caller).is_some() {}
                // Dropping a runtime can wait for ever, and the process ends anyway.
                std::mem::forget(caller);
                String::new()
            });
        }
    }

    /// Puts some clients far from the nodes. Many anomalies need one transaction that stays open while several others run.
    fn place_client(&self, lane: u16) {
        let mut stream = Streams::new(self.plan.seed).open("client distance", lane.into(), 0);
        let Some(&distance_ns) =
            DISTANCES_NS.get(stream.below(2 * DISTANCES_NS.len() as u64) as usize)
        else {
            return;
        };
        let mut latency = self.world.net.config().latency;
        latency.jitter_ns += distance_ns.min(self.plan.traffic.deadline_ns / DEADLINE_SHARE);
        for node in Member::all(self.plan.members).map(Host::Member) {
            self.world.net.set_latency(client_host(lane), node, latency);
        }
    }

    /// Returns whether the checks may depend on which operations share a connection.
    fn has_sessions(&self) -> bool {
        !self.system.workload.kind().is_sequential()
    }

    /// Returns the number of refusals after which a client connects to another node. It may try each by itself first.
    pub(super) fn refusals_max(&self) -> u32 {
        self.plan.members + 1
    }

    pub(super) fn describe(&self, step: &Step) -> String {
        self.system.workload.describe(&step.op).unwrap_or_default().0
    }

    /// Returns `None` at the end of the lane.
    pub(super) fn next(&self, lane: u16) -> Option<Next<Step>> {
        if self.is_engine_stopping() || self.state().exec_output.is_some() {
            return None;
        }
        let (traffic, now_ns) = (&mut self.state().traffic, self.world.now_ns());
        // After the traffic, the nodes must catch up without the help of reads. The final operations follow.
        if lane == FINAL && !self.system.is_engine() && now_ns < self.plan.duration_ns {
            return Some(traffic.read_back.next().map_or(Next::Sleep(RETRY), Next::Call));
        }
        let step = traffic.next(lane, now_ns, self.plan.duration_ns)?.clone();
        Some(match step.purpose {
            _ if now_ns < step.at_ns => Next::Sleep(Duration::from_nanos(step.at_ns - now_ns)),
            Purpose::Planned if step.is_write && traffic.read_back.holds_back(step.partition) => {
                Next::Sleep(HOLD)
            }
            Purpose::Final | Purpose::Probe(_) if !traffic.is_turn_of(lane) => Next::Sleep(RETRY),
            _ => Next::Call(step),
        })
    }

    /// Returns the round of reads and its node, if that node has only just started.
    fn just_restarted(&self) -> Option<(u32, Member)> {
        let state = self.state();
        let is_recent = |started_ns| self.world.now_ns() < started_ns + LISTEN_NS;
        state
            .traffic
            .read_back
            .round
            .filter(|(_, member)| state.nodes[member].started_ns.is_some_and(is_recent))
    }

    /// Works through a lane. Returns at its end, or with the error of an unknown outcome.
    fn drive(&self, lane: u16, caller: &mut dyn Caller) -> Option<String> {
        let (mut refusals, mut connected_for) = (0, None);
        loop {
            let step = match self.next(lane)? {
                Next::Call(step) => step,
                Next::Sleep(pause) => {
                    if lane == FINAL && !self.state().traffic.is_turn_of(lane) {
                        caller.disconnect(None);
                    }
                    caller.sleep(pause);
                    continue;
                }
            };
            if let Purpose::Probe(member) = step.purpose {
                self.probe(caller, &step, member);
                continue;
            }
            if matches!(step.purpose, Purpose::ReadBack { .. })
                && let Some((round, member)) = self.just_restarted()
                && connected_for.replace(round) != Some(round)
            {
                caller.disconnect(Some(member));
            }
            if !self.connect(lane, caller, &step) {
                connected_for = None;
                caller.sleep(RETRY);
                continue;
            }
            let pause = if lane == FINAL { RETRY } else { Duration::ZERO };
            let began_ns = self.world.now_ns();
            let (id, answer) = self.call(lane, caller, &step);
            let outcome = self.record_answer(lane, &step, id, answer);
            self.record_service(caller.first(), &step, began_ns, &outcome);
            match outcome {
                Answer::Ok(()) if step.is_write => refusals = 0,
                Answer::Ok(()) => {}
                Answer::DidNotHappen => {
                    refusals += 1;
                    if self.plan.members > 1 && refusals % self.refusals_max() == 0 {
                        caller.disconnect(None);
                    }
                    caller.sleep(pause);
                }
                Answer::Unknown(error) => {
                    if lane == FINAL {
                        caller.sleep(pause);
                    }
                    return Some(error);
                }
            }
        }
    }

    /// Returns whether the step can be called now.
    fn connect(&self, lane: u16, caller: &mut dyn Caller, step: &Step) -> bool {
        let began_ns = self.world.now_ns();
        let connected = self.open_session(lane, caller, step);
        let state = &mut *self.state();
        if let Err(error) = connected {
            state.traffic.complain(lane, format!("cannot connect: {error}"));
            self.call_failed(
                state,
                Attempt { lane, step, began_ns, record: None },
                Failed::Unreachable(&error),
            );
            return false;
        }
        // A node may have restarted meanwhile.
        !(step.purpose == Purpose::Planned
            && step.is_write
            && state.traffic.read_back.holds_back(step.partition))
    }

    /// Connects, unless the client is connected.
    pub(super) fn open_session(
        &self,
        lane: u16,
        caller: &mut dyn Caller,
        step: &Step,
    ) -> Result<(), String> {
        if self.has_sessions() && !caller.is_connected() {
            self.state().traffic.end_session(lane);
        }
        caller.connect(&self.start_limit(step.deadline_ns))
    }

    /// Performs a step. Returns the id of its record, and the answer that is still to be recorded.
    pub(super) fn call(
        &self,
        lane: u16,
        caller: &mut dyn Caller,
        step: &Step,
    ) -> (usize, Answer<Reply>) {
        let id = self.record_call(lane, step);
        self.state().traffic.history[id].node = Some(caller.first());
        let answer = caller.call(&step.op, &self.start_limit(step.deadline_ns));
        let record = &mut self.state().traffic.history[id];
        record.refusal = caller.take_refusal();
        record.server = self.server_of(lane, record.call.at_ns, matches!(answer, Answer::Ok(_)));
        (id, answer)
    }

    /// Returns the node of a cluster that has answered a client last, or else the one that it has asked last.
    fn server_of(&self, lane: u16, since_ns: u64, has_reply: bool) -> Option<Member> {
        let contacts =
            Member::all(self.plan.members).filter(|_| self.plan.members > 1).filter_map(|member| {
                let (node, client) = (Host::Member(member), client_host(lane));
                let sent_ns = if has_reply {
                    contacts::sent_ns(node, client)
                } else {
                    contacts::sent_ns(client, node)
                };
                Some((sent_ns.filter(|sent_ns| since_ns <= *sent_ns)?, member))
            });
        contacts.max().map(|(_, member)| member)
    }

    /// Returns the id of the new record.
    pub(super) fn record_call(&self, lane: u16, step: &Step) -> usize {
        let (trace, op, began_ns) = (&self.world.trace, &*step.op, self.world.now_ns());
        let id = self.state().traffic.begin(lane, step, began_ns);
        self.state().pending.begin(lane, Some((step.clone(), id)), began_ns);
        trace.record(began_ns, None, Kind::Client, format_args!("#{id} calls {op}"));
        id
    }

    pub(super) fn record_answer(
        &self,
        lane: u16,
        step: &Step,
        id: usize,
        answer: Answer<Reply>,
    ) -> Answer<()> {
        let (trace, began_ns) = (&self.world.trace, self.state().traffic.history[id].call.at_ns);
        let (outcome, text) = match &answer {
            Answer::Ok(reply) => (Answer::Ok(()), reply.text.as_str()),
            Answer::DidNotHappen => (Answer::DidNotHappen, "did not happen"),
            // An error's text may contain a real path or an address, so it is not hashed.
            Answer::Unknown(error) => (Answer::Unknown(error.clone()), "unknown"),
        };
        trace.record(self.world.now_ns(), None, Kind::Client, format_args!("#{id} returns {text}"));
        let (state, now_ns) = (&mut *self.state(), self.world.now_ns());
        state.pending.end(lane, now_ns);
        state.traffic.end(lane, id, step.purpose, answer, now_ns);
        if !matches!(step.purpose, Purpose::Probe(_)) {
            self.check_outcome(state, Attempt { lane, step, began_ns, record: Some(id) }, &outcome);
        }
        if step.purpose == Purpose::Final {
            state.traffic.settle(lane, id, now_ns);
            self.world.notify();
        }
        outcome
    }

    fn check_outcome(&self, state: &mut State, attempt: Attempt<'_>, outcome: &Answer<()>) {
        let (failed, check) = match outcome {
            Answer::Ok(()) => return self.call_succeeded(state, attempt),
            Answer::DidNotHappen => (Failed::Refused, NO_ERROR),
            Answer::Unknown(error) if self.system.is_engine() => {
                state.node(Member::first()).has_failed_call = true;
                (Failed::Error(error), NO_ERROR)
            }
            Answer::Unknown(error) if error == TIMED_OUT => (Failed::Timeout, NO_HANG),
            Answer::Unknown(error) => (Failed::Error(error), NO_ERROR),
        };
        self.call_failed(state, attempt, failed);
        let Purpose::ReadBack { round, index } = attempt.step.purpose else { return };
        let may_persist =
            self.system.rules.waived.contains(check) || self.any_explains_errors(state);
        if may_persist
            && self.is_steady(state, attempt.began_ns)
            && state.traffic.read_back.gives_up()
        {
            state.traffic.read_back.complete(round, index);
            state.not_checked.insert("some data after a restart, because its read failed");
        }
    }
}
