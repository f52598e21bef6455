//! Sends one member requests of each kind, usually while a stalled task holds it in a rare state.
//!
//! Most requests depend on a write that another member has just acknowledged, so a stale response shows in the history.

use futures_util::future::{join, join_all};
use mettle_checker::history::{LeaseGrantRequest, Request};
use mettle_excuses::table::REPLACED_DATA;
use mettle_observe::model::Impairment;
use mettle_scenarios::kinds::shipped::REQUEST_BURST;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::Stream;

use crate::action::admin_calls::{CallTarget, Caller, Case, MemberKind};
use crate::action::registry::register;
use crate::client::{Act, Client, Credentials, TimedAct, WatchSession};
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::generator::leased_key::{DELETES, LeasedKey, READS, Template, WRITES};

register!(REQUEST_BURST => burst);

/// The requests, in groups that share a key. Those of a group are concurrent.
const REQUESTS: [&[Template]; 3] = [READS, WRITES, DELETES];

struct Burst<'a> {
    run: &'a RunContext,
    planned: &'a PlannedFault,
    client: Client,
    member: Member,
    /// Another member that serves keys, if there is one.
    other: Member,
}

async fn burst(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    if !run.capabilities().has_maintenance_api {
        return run
            .model()
            .not_checked("`request_burst`, which needs all of etcd's API".to_owned());
    }
    let mut stream = run.environment.streams.open("burst", planned.id.into(), 0);
    let member = group[stream.below(group.len() as u64) as usize];
    let mut others = run.model().serving();
    others.retain(|it| *it != member && run.environment.is_alive(*it));
    let other = *others.get(stream.below(others.len().max(1) as u64) as usize).unwrap_or(&member);
    run.ledger.effect(planned.id, Effect::Served { member, since_ns: run.now_ns() });
    run.model().aim_at(member, planned.at_ns + planned.duration_ns);
    let burst =
        Burst { run, planned, client: run.client_beside(ClientNumber::OPERATOR), member, other };
    join(join_all((0..REQUESTS.len()).map(|group| burst.use_key(group))), burst.administer(stream))
        .await;
}

impl Burst<'_> {
    /// Draws a time within the burst. Half are at its start, because a state may end before its stall does.
    fn moment_ns(&self, stream: &mut Stream) -> u64 {
        self.planned.at_ns + stream.below(2) * stream.below(self.planned.duration_ns + 1)
    }

    fn is_over(&self) -> bool {
        self.run.now_ns() >= self.run.spec.duration_ns
    }

    async fn use_key(&self, group: usize) {
        let Burst { run, planned, member, other, .. } = *self;
        let mut stream = run.environment.streams.open("burst key", planned.id.into(), group as u64);
        let (deadline_ns, end_ns) =
            (run.spec.traffic.deadline_ns, planned.at_ns + planned.duration_ns);
        let id = 1 + stream.below(1 << 62) as i64;
        let mut written = LeasedKey::new("burst", id);
        let (mut client, put) = (self.client.beside(), written.put("first"));
        let (done, revision) = tokio::sync::oneshot::channel();
        let write = async move {
            let ttl = run.spec.traffic.longest_ttl_s as i64;
            client
                .call(other, Request::LeaseGrant(LeaseGrantRequest { id, ttl }), deadline_ns)
                .await
                .response()?;
            (!self.is_over()).then_some(())?;
            let called = client.call(other, Request::Put(put), deadline_ns).await;
            done.send(called.response()?.header()?.revision).ok()
        };
        let requests = async {
            // The state may block the write too.
            written.revision = tokio::select! {
                biased;
                revision = revision => revision.unwrap_or(0),
                () = run.sleep_until(planned.at_ns + planned.duration_ns / 3) => 0,
            };
            let calls = join_all(REQUESTS[group].iter().map(|request| {
                let (mut client, at_ns, request) =
                    (self.client.beside(), self.moment_ns(&mut stream), request(&written));
                if stream.below(2) == 0 {
                    client.set_credentials(Credentials::App);
                }
                async move {
                    run.sleep_until(at_ns).await;
                    if !self.is_over() {
                        client.call(member, request, deadline_ns).await;
                    }
                }
            }));
            join(calls, self.watch(&written, end_ns + run.election_ns())).await
        };
        join(write, requests).await;
    }

    /// Watches from a revision that the member may not have applied, and asks for its progress.
    async fn watch(&self, written: &LeasedKey, until_ns: u64) {
        let spec = &self.run.spec;
        let mut session = WatchSession::of(
            self.member,
            written.watch(),
            until_ns.min(spec.duration_ns),
            spec.traffic.deadline_ns,
        );
        session.acts.push(TimedAct { at_ns: self.run.now_ns(), act: Act::Progress });
        self.client.beside().listen(session, |_| {}).await;
    }

    /// Makes a third of the administrative calls. Membership changes also go through the other member, because a
    /// leader that applies nothing holds back those of its own clients.
    async fn administer(&self, mut stream: Stream) {
        let Burst { run, planned, member, other, ref client } = *self;
        let (model, caller) = (run.model(), &Caller { run, client, is_calm: false });
        let epoch = model.open_epoch();
        let targets = self.targets(false, planned.duration_ns / 4 + 1).await;
        let mut cases = Case::all(member, &targets);
        cases.extend(Case::all(other, &targets).into_iter().filter(Case::is_change));
        cases.retain(|_| stream.below(3) == 0);
        let calls = join_all(cases.into_iter().map(|case| {
            let at_ns = self.moment_ns(&mut stream);
            async move {
                run.sleep_until(at_ns).await;
                if self.is_over() { None } else { caller.call(case).await }
            }
        }));
        let ended = calls.await;
        // Ids are not reused and voters are not demoted, so a target that is listed as before has not changed.
        let steady = self.targets(true, run.spec.traffic.deadline_ns).await;
        let is_apart = |it| {
            let kinds = [Impairment::Displaced, Impairment::Maintained];
            run.excuses(
                &REPLACED_DATA,
                &kinds,
                (it, planned.at_ns),
                mettle_scenarios::checks::ADMIN_RESULT,
            )
        };
        for ended in ended.into_iter().flatten() {
            let Case { at, ref target, .. } = ended.case;
            let is_steady =
                target.kind == MemberKind::Unknown || !is_apart(other) && steady.contains(target);
            if is_steady && !is_apart(at) && model.open_epoch() == epoch {
                caller.check(&ended, false);
            } else {
                model.not_checked(
                    "administrative calls whose receiver or target may have changed meanwhile"
                        .to_owned(),
                );
            }
        }
    }

    async fn targets(&self, linearizable: bool, deadline_ns: u64) -> Vec<CallTarget> {
        let listed = self.client.member_list(self.other, linearizable, deadline_ns).await;
        CallTarget::all(self.run, &listed.unwrap_or_default().members)
    }
}
