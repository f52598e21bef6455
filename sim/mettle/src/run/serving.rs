//! Checks that every intact node serves after the faults are healed, and not only the one that the clients have found.
//!
//! A node that has listened on a port must do so again after its restart. After the final operations, a client also
//! reads with each node first in its list. That node must reply. Its reply may be a refusal or an error, as that of a
//! follower is, unless the run has shown that all nodes of its role serve alike.

use mettle_kernel::contacts::{listened_ns, sent_ns};
use mettle_plans::impairment::Impairment::{Recovering, Unsettled};
use mettle_world::host::Host;
use mettle_world::member::Member;
use std::collections::BTreeMap;

use super::lanes::{FINAL, Step, client_host};
use super::{Run, State};
use crate::Answer;
use crate::history::quote;
use crate::process::RETRY;
use crate::system::{Caller, TIMED_OUT};

const REMEDY: &str = "`.allow_standbys()` allows this";
const UNREACHED: &str = "whether every node serves, because no client sends requests to some";

/// What the clients have seen of one role, while no fault disturbed the cluster.
#[derive(Default)]
struct Behaviour {
    /// The node of the latest successful read, and when that began (ns).
    last_read: Option<(Member, u64)>,
    has_several_servers: bool,
    has_refused: bool,
}

#[derive(Default)]
pub(super) struct Serving {
    roles: BTreeMap<&'static str, Behaviour>,
    /// What was wrong with the latest read through the node whose turn it is.
    problem: Option<String>,
}

impl Run {
    /// Returns the complaint about a node whose process does not listen, although an earlier one did.
    pub(super) fn not_listening(&self, member: Member, started_ns: u64) -> Option<String> {
        let has_stopped = listened_ns(Host::Member(member)).is_some_and(|ns| ns < started_ns);
        (has_stopped && !self.system.rules.allows_standbys).then(|| {
            format!(
                "{member} does not serve: it has listened on no port since its restart; {REMEDY}"
            )
        })
    }

    /// Records the outcome of a call that began at `began_ns`, from a client that had `member` first in its list.
    pub(super) fn record_service(&self, member: Member, step: &Step, began_ns: u64, is_ok: bool) {
        let state = &mut *self.state();
        let is_calm_since =
            |since_ns| !state.impairments.is_any_impaired(&[Recovering, Unsettled], since_ns);
        if !is_calm_since(began_ns) {
            return;
        }
        let role = state.serving.roles.entry(self.system.role_name(member)).or_default();
        if !is_ok {
            // Until the first success, the cluster is starting.
            role.has_refused |= role.last_read.is_some();
        } else if !step.is_write {
            let previous = role.last_read.replace((member, began_ns));
            role.has_several_servers |=
                previous.is_some_and(|(other, at_ns)| other != member && is_calm_since(at_ns));
        }
    }

    /// Adds a read through each intact node to the final operations, or notes why a node goes without.
    pub(super) fn plan_probes(&self, state: &mut State) {
        if self.plan.members == 1 {
            return;
        }
        if self.system.rules.allows_standbys {
            state.not_checked.insert("whether every node serves, because the test allows standbys");
            return;
        }
        let clients: Vec<Host> = state.traffic.lanes().into_iter().map(client_host).collect();
        let has_replied = |member: Member| {
            clients.iter().any(|client| sent_ns(Host::Member(member), *client).is_some())
        };
        let members = || Member::all(self.plan.members);
        let role = |member| self.system.role_name(member);
        for member in members().filter(|it| !self.is_exempt(*it)) {
            let has_clients = members().any(|it| role(it) == role(member) && has_replied(it));
            if !has_clients {
                // The test's own code is all that can tell whether these nodes work.
                if !state.applying.contains(role(member)) && self.system.conditions.is_empty() {
                    state.not_checked.insert(UNREACHED);
                }
            } else if !state.traffic.add_probe(member) {
                state.not_checked.insert(
                    "whether every node serves, because all of the model's final operations write",
                );
            }
        }
    }

    /// Repeats a read with `member` first in the client's list, until that node serves.
    pub(super) fn probe(&self, caller: &mut dyn Caller, step: &Step, member: Member) {
        let (node, client, since_ns) =
            (Host::Member(member), client_host(FINAL), self.world.now_ns());
        let has_sent = |from, to| sent_ns(from, to).is_some_and(|at_ns| at_ns >= since_ns);
        let must_succeed = (self.state().serving.roles.get(self.system.role_name(member)))
            .is_some_and(|role| role.has_several_servers && !role.has_refused);
        loop {
            caller.disconnect(Some(member));
            let answer = self.read(caller, step);
            let (has_replied, was_asked) = (has_sent(node, client), has_sent(client, node));
            let problem = match answer {
                Answer::Unknown(error) if error == TIMED_OUT => error,
                _ if !has_replied && !was_asked => {
                    self.state().not_checked.insert(UNREACHED);
                    break;
                }
                _ if has_replied && !must_succeed => break,
                Answer::Ok(()) if has_replied => break,
                Answer::Ok(()) => "it does not reply, and another node answers".to_owned(),
                Answer::Unknown(error) => quote(&error),
                Answer::DidNotHappen => "it is rejected".to_owned(),
            };
            self.state().serving.problem = Some(problem);
            caller.sleep(RETRY);
        }
        let mut state = self.state();
        state.serving.problem = None;
        state.traffic.end_probe();
        self.world.notify();
    }

    fn read(&self, caller: &mut dyn Caller, step: &Step) -> Answer<()> {
        if let Err(error) = self.open_session(FINAL, caller, step) {
            return Answer::Unknown(error);
        }
        let (id, answer) = self.call(FINAL, caller, step);
        self.record_answer(FINAL, step, id, answer)
    }

    /// Returns the complaint about a node whose read has not succeeded.
    pub(super) fn not_serving(&self, state: &State, step: &Step, member: Member) -> String {
        let problem = state.serving.problem.as_deref().unwrap_or("no reply");
        format!("{member} does not serve: {}: {problem}; {REMEDY}", self.describe(step))
    }
}
