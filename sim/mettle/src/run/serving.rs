//! Checks that every intact node serves after the faults are healed, and not only the one that the clients have found.
//!
//! A node that has listened on a port must do so again after its restart. Among the final operations, a client also
//! reads and writes with each node first in its list. That node must reply. Its reply may be a refusal or an error, as
//! that of a follower is, unless the run has shown that all nodes of its role serve such operations alike.

use std::collections::{BTreeMap, BTreeSet};

use mettle_kernel::contacts::{listened_ns, sent_ns};
use mettle_workloads::Model;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::errors::DISTURBED;
use super::lanes::{FINAL, Step, client_host};
use super::{Run, State};
use crate::Answer;
use crate::history::quote;
use crate::system::{Caller, TIMED_OUT};

const UNREACHED: &str = "whether every node serves, because no client sends requests to some";

/// How one role has treated the reads, or the writes, while no fault disturbed the cluster.
#[derive(Default)]
struct Behaviour {
    /// The node of the latest success, and when that began (ns).
    last_success: Option<(Member, u64)>,
    has_several_servers: bool,
    has_failed: bool,
    /// The nodes that have served, and those that have aborted a transaction, as any node may.
    servers: BTreeSet<Member>,
    refusers: BTreeSet<Member>,
}

impl Behaviour {
    fn is_uniform(&self) -> bool {
        self.has_several_servers && !self.has_failed && self.refusers.is_subset(&self.servers)
    }
}

#[derive(Default)]
pub(super) struct Serving {
    /// By role, and by whether the operations write.
    roles: BTreeMap<(&'static str, bool), Behaviour>,
    /// The node whose turn it is, and since when (ns).
    turn: Option<(Member, u64)>,
}

impl Run {
    /// Returns the complaint about a node whose process does not listen, although an earlier one did.
    pub(super) fn not_listening(&self, member: Member, started_ns: u64) -> Option<String> {
        let has_stopped = listened_ns(Host::Member(member)).is_some_and(|ns| ns < started_ns);
        (has_stopped && !self.system.rules.allows_standbys).then(|| {
            format!(
                "{member} does not serve: it has listened on no port since its restart; {} allows this", self.system.rules.allowing("standbys")
            )
        })
    }

    /// Records the answer to a call that began at `began_ns`, from a client that had `member` first in its list.
    pub(super) fn record_service(
        &self,
        member: Member,
        step: &Step,
        began_ns: u64,
        answer: &Answer<()>,
    ) {
        let state = &mut *self.state();
        let is_calm_since = |since_ns| !state.impairments.is_any_impaired(DISTURBED, since_ns);
        // A client may answer the release of a lock that it does not hold by itself.
        if !is_calm_since(began_ns) || *step.op == "release" {
            return;
        }
        let key = (self.system.role_name(member), step.is_write);
        let role = state.serving.roles.entry(key).or_default();
        let may_abort = self.system.workload.kind().standard().is_some_and(Model::is_transactional);
        match answer {
            Answer::Ok(()) => {
                let previous = role.last_success.replace((member, began_ns));
                role.has_several_servers |=
                    previous.is_some_and(|(other, at_ns)| other != member && is_calm_since(at_ns));
                role.servers.insert(member);
            }
            // Until the first success, the cluster is starting.
            _ if role.last_success.is_none() => {}
            Answer::DidNotHappen if may_abort => _ = role.refusers.insert(member),
            _ => role.has_failed = true,
        }
    }

    /// Adds operations through each intact node to the final ones, or notes why a node goes without.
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
            if state.nodes[&member].has_completed {
                continue;
            }
            let has_clients = members().any(|it| role(it) == role(member) && has_replied(it));
            if !has_clients {
                // The test's own code is all that can tell whether these nodes work.
                if !state.applying.contains(role(member)) && self.system.conditions.is_empty() {
                    state.not_checked.insert(UNREACHED);
                }
            } else if !state.traffic.add_probe(member) {
                state
                    .not_checked
                    .insert("whether every node serves, because the model has no final operations");
            }
        }
    }

    /// Makes one attempt at an operation, with `member` first in the client's list.
    pub(super) fn probe(&self, caller: &mut dyn Caller, step: &Step, member: Member) {
        // The operations for one node share a connection, because that is a consumer, or the owner of a lock.
        let turn =
            self.state().serving.turn.filter(|(node, _)| *node == member && caller.is_connected());
        let (_, since_ns) = turn.unwrap_or_else(|| {
            caller.disconnect(Some(member));
            (member, self.world.now_ns())
        });
        let called =
            self.open_session(FINAL, caller, step).map(|()| self.call(FINAL, caller, step));
        let id = called.as_ref().ok().map(|(id, _)| *id);
        let answer =
            called.map_or_else(Answer::Unknown, |(id, it)| self.record_answer(FINAL, step, id, it));
        let (node, client) = (Host::Member(member), client_host(FINAL));
        let has_sent = |from, to| sent_ns(from, to).is_some_and(|at_ns| at_ns >= since_ns);
        let (has_replied, was_asked) = (has_sent(node, client), has_sent(client, node));
        let (state, now_ns) = (&mut *self.state(), self.world.now_ns());
        let [reads, writes] = [false, true].map(|is_write| {
            let behaviour = state.serving.roles.get(&(self.system.role_name(member), is_write));
            behaviour.is_some_and(Behaviour::is_uniform)
        });
        let must_succeed = if step.is_write { writes } else { reads };
        state.serving.turn = has_replied.then_some((member, since_ns));
        match (answer, id) {
            (Answer::Unknown(error), _) if error == TIMED_OUT => {
                state.traffic.repeat(FINAL, error, now_ns);
            }
            _ if !has_replied && !was_asked => {
                state.not_checked.insert(UNREACHED);
                state.serving.turn = Some((member, since_ns));
                state.traffic.finish(FINAL, now_ns);
            }
            _ if has_replied && !must_succeed => state.traffic.finish(FINAL, now_ns),
            // A consumer cannot wait for new records on a node that need not take them.
            (Answer::Ok(()), _) if has_replied && !writes => state.traffic.finish(FINAL, now_ns),
            (Answer::Unknown(error), _) => state.traffic.repeat(FINAL, quote(&error), now_ns),
            (_, Some(id)) if has_replied => state.traffic.settle(FINAL, id, now_ns),
            _ => {
                let complaint = "it does not reply, and another node answers".to_owned();
                state.traffic.repeat(FINAL, complaint, now_ns);
            }
        }
        self.world.notify();
    }
}
