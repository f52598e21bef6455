//! Markers: keys that are written once and never deleted. Each response lists them all, and so shows which history a
//! member serves, even while there are two.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use mettle_checker::history::{Blob, RangeRequest, Request, RequestOp, Response, ResponseOp};
use mettle_observe::model::{Impairment, Role};
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::data_loss::Exposure;
use super::{alarms, epochs, outsiders};
use crate::client::Client;
use crate::context::RunContext;
use crate::context::firewall::INSPECTOR;
use crate::generator::build::{get, put, txn};

/// Every marker begins with this, and ends with [`DIGITS`] digits.
pub(crate) const PREFIX: &str = "!w/";
pub(super) const DIGITS: usize = 6;
/// Mean pause between a machine's requests (ns). It limits the number of keys, and so the size of the responses.
const PACE_NS: u64 = 400_000_000;
/// The usual deadline of a read (ns).
pub(super) const READ_NS: u64 = 2 * SECOND;

pub(super) fn key(number: u32) -> Blob {
    Blob::from(format!("{PREFIX}{number:0DIGITS$}"))
}

/// An acknowledged marker.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ack {
    pub(super) number: u32,
    pub(super) member: Member,
    pub(super) cluster: u64,
    /// Whether the member was part of an epoch.
    pub(super) is_inside: bool,
    /// The epoch and the index of its log entry, if they are known.
    pub(super) entry: Option<(usize, u64)>,
    pub(super) call_ns: u64,
    pub(super) return_ns: u64,
}

#[derive(Default)]
pub(in crate::action::operator) struct Markers(Mutex<State>);

#[derive(Default)]
pub(super) struct State {
    sent: u32,
    is_stopped: bool,
    /// Whether the operator's final checks have ended.
    pub(super) has_concluded: bool,
    pub(super) acks: Vec<Ack>,
    /// The call and return times of the requests that show a member to be in a working cluster (ns).
    served: BTreeMap<Member, Vec<(u64, u64)>>,
    /// When the operator last displaced each member that has not served since (ns).
    pub(super) displaced: BTreeMap<Member, u64>,
    /// The machines that may have another history or member list than the operator assumes.
    pub(super) doubtful: BTreeSet<Member>,
    /// The members to which a change has timed out, and may still apply.
    pub(super) changing: Vec<Member>,
    pub(super) exposures: Vec<Exposure>,
    /// When a member last may have got another history (ns).
    pub(super) separated_ns: u64,
    /// The members of a cluster that the operator has made beside the epoch's.
    pub(super) successor: Option<Vec<(Member, String)>>,
}

impl Markers {
    pub(in crate::action::operator) fn of(run: &RunContext) -> Arc<Markers> {
        run.model().shared(Markers::default)
    }

    /// Starts one client per machine, and the task that begins and opens epochs.
    pub(super) fn start(run: &RunContext) -> Arc<Markers> {
        run.model().reserve_keys();
        let markers = Markers::of(run);
        for member in Member::all(run.spec.members) {
            tokio::spawn(markers.clone().client(run.clone(), run.client_beside(INSPECTOR), member));
        }
        tokio::spawn(epochs::advance(run.clone(), run.client_beside(INSPECTOR), markers.clone()));
        markers
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }

    pub(super) fn has_started(&self) -> bool {
        self.state().sent > 0
    }

    pub(super) fn stop(&self) {
        self.state().is_stopped = true;
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.state().is_stopped
    }

    /// Returns the acknowledged markers, in response order.
    pub(super) fn acks(&self) -> Vec<Ack> {
        self.state().acks.clone()
    }

    /// Returns when a member first served a request that was sent at `since_ns` or later.
    pub(super) fn served_since(&self, member: Member, since_ns: u64) -> Option<u64> {
        self.state().served.get(&member)?.iter().find(|it| it.0 >= since_ns).map(|it| it.1)
    }

    /// Records that a member may refuse to run or wait, until it serves again.
    pub(in crate::action::operator) fn displace(&self, run: &RunContext, member: Member) {
        let now_ns = run.environment.now_ns();
        self.state().displaced.insert(member, now_ns);
        run.model().set_impaired(member, Impairment::Displaced, true, now_ns);
    }

    /// Suspends the predictions until the cluster is whole again.
    pub(super) fn doubt(&self, run: &RunContext) {
        self.state().doubtful = Member::all(run.spec.members).collect();
    }

    pub(super) fn has_doubts(&self) -> bool {
        !self.state().doubtful.is_empty()
    }

    /// Records that the machines in service share one history and the operator's member list.
    pub(super) fn make_whole(&self, run: &RunContext) {
        let mut state = self.state();
        state.doubtful.clear();
        state.successor = None;
        run.model().set_contested(false, run.now_ns());
        for member in state.changing.drain(..) {
            run.model().restore(member, Impairment::ChangingMembership, run.now_ns());
        }
    }

    fn served(&self, run: &RunContext, member: Member, call_ns: u64) {
        let (mut state, model, now_ns) = (self.state(), run.model(), run.environment.now_ns());
        state.served.entry(member).or_default().push((call_ns, now_ns));
        let is_member = model.machine(member).is_member() && !model.is_outside(member);
        if is_member && state.displaced.get(&member).is_some_and(|ns| *ns < call_ns) {
            state.displaced.remove(&member);
            model.restore(member, Impairment::Displaced, now_ns);
            if run.budget.is_whole(member) {
                run.observer.disk_repaired(member);
            }
        }
        let is_changing = model.is_impaired(member, &[Impairment::ChangingMembership], call_ns);
        if is_member && !is_changing && model.voters().contains(&member) {
            run.observer.has_vote(member, true);
        }
    }

    /// Writes a new marker through a member. An arbiter is asked for the member list instead, and has no number.
    pub(super) async fn write(
        &self,
        run: &RunContext,
        client: &Client,
        member: Member,
    ) -> Option<Ack> {
        let (call_ns, deadline_ns) = (client.now_ns(), run.spec.traffic.deadline_ns.max(SECOND));
        let (model, inspector) = (run.model(), inspector_for(run, member));
        let client = inspector.as_ref().unwrap_or(client);
        let mut ack = Ack {
            number: 0,
            member,
            cluster: 0,
            is_inside: false,
            entry: None,
            call_ns,
            return_ns: 0,
        };
        if model.machine(member).role == Role::Arbiter {
            let list = client.member_list(member, true, deadline_ns).await.ok()?;
            ack.cluster = list.header?.cluster_id;
            // No other cluster with these ids and members can have a quorum beside the epoch's.
            if model.is_outside(member)
                && outsiders::proof(self, call_ns).is_some_and(|it| it.cluster == ack.cluster)
                && list.members.len() == model.peer_urls().len()
            {
                outsiders::admit(run, member);
            }
        } else {
            self.state().sent += 1;
            ack.number = self.state().sent;
            let write = RequestOp::Put(put(key(ack.number), key(ack.number)));
            let request = Request::Txn(txn(vec![write, RequestOp::Range(all_keys())]));
            let called = client.beside().call(member, request, deadline_ns).await;
            if let Some(error) = called.error() {
                Box::pin(alarms::disarm_again(run, client, member, &error)).await;
            }
            let header = called.response()?.header()?;
            let epoch = model.epoch_of(member);
            let entry = epoch.zip(run.observer.index_of(header.revision));
            let (cluster, is_inside) = (header.cluster_id, epoch.is_some());
            ack = Ack { cluster, is_inside, entry, return_ns: client.now_ns(), ..ack };
            if model.is_outside(member)
                && let Response::Txn(done) = called.response()?
                && let Some(ResponseOp::Range(listed)) = done.responses.last()
            {
                let keys: Vec<_> = listed.kvs.iter().map(|it| it.key.clone()).collect();
                outsiders::classify(run, self, &ack, &keys);
            }
            self.state().acks.push(ack);
        }
        self.served(run, member, call_ns);
        Some(ack)
    }

    async fn client(self: Arc<Markers>, run: RunContext, client: Client, member: Member) {
        let mut stream = run.environment.streams.open("maintenance client", member.into(), 0);
        while !self.is_stopped() {
            let machine = run.model().machine(member);
            let is_served = if !machine.is_enabled || !run.environment.is_alive(member) {
                false
            } else if machine.role != Role::Arbiter && stream.below(4) == 0 {
                read(&client, member, READ_NS).await.is_some()
            } else {
                self.write(&run, &client, member).await.is_some()
            };
            // Retry quickly after a failure, so that requests reach a member just after it starts.
            client.pause(1 + stream.below(if is_served { 2 * PACE_NS } else { PACE_NS / 3 })).await;
        }
    }
}

/// Returns a client that reaches `member`, if the others do not.
pub(super) fn inspector_for(run: &RunContext, member: Member) -> Option<Client> {
    run.model().is_outside(member).then(|| run.client_beside(INSPECTOR))
}

/// Returns the markers that a linearizable read finds.
pub(super) async fn read(client: &Client, member: Member, deadline_ns: u64) -> Option<Vec<Blob>> {
    let called = client.beside().call(member, Request::Range(all_keys()), deadline_ns).await;
    let Response::Range(range) = called.response()? else { return None };
    Some(range.kvs.iter().map(|kv| kv.key.clone()).collect())
}

fn all_keys() -> RangeRequest {
    RangeRequest { range_end: "!w0".into(), keys_only: true, ..get(PREFIX.into()) }
}
