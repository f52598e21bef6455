//! Authentication, changing permissions, locks and elections (`traffic.access`), beside the other workloads.
//!
//! Root creates users and roles, enables authentication, and keeps changing the policy. Users
//! send requests that are allowed or denied, and take turns at a lock. Their calls are in the run's history, and
//! `mettle_checker::access` checks the decisions. Each epoch has new users, roles and locks, so it does not matter
//! which ones its store has inherited.
//!
//! Those calls race, so their checks allow for every possible order. `tenant` and `contest` make one call at a time
//! instead, from the whole domain of each, and predict the exact result.

mod actor;
mod admin_calls;
mod administrator;
mod conditions;
mod contenders;
mod contest;
pub(super) mod locks;
#[cfg(madsim)]
mod races;
pub(super) mod requests;
mod tenant;
mod tokens;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use mettle_scenarios::tape::Step;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use tonic::{Code, Status};

use super::{Tasks, Workload};
use crate::client::Transport;
use crate::client::accounts::{APP, ROOT, is_stale_token};
use crate::context::RunContext;
use crate::context::script::{Miss, Script};
use crate::generator::access::{AccessAction, Operation, draw};
use actor::Actor;

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |run| run.spec.traffic.access, start };

/// The steps that a client has yet to begin.
type Queue = Mutex<VecDeque<(Step, Operation)>>;

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    run.model().reserve_keys();
    run.model().expect_users();
    // A script for the other clients leaves these to draw their own steps.
    let steps = match run.spec.tape().filter(|it| it.steps.iter().any(Step::is_access)) {
        Some(tape) => tape.steps.iter().filter(|step| step.is_access()).cloned().collect(),
        None => draw(&run.spec, run.environment.streams),
    };
    let (mut queues, mut set_up_ns) = (BTreeMap::<u16, Queue>::new(), 0);
    let (mut may_disable, mut enables_early) = (false, false);
    for step in steps {
        run.workload_recorder.called(Some(step.clone()), Member::of(step.member));
        let operation = Operation::of(&step).expect("the recorded workload was validated");
        if matches!(operation.action, AccessAction::SetUp) {
            set_up_ns = step.at_ns;
        }
        may_disable |= matches!(operation.action, AccessAction::Disable { .. });
        enables_early |= matches!(operation.action, AccessAction::InvalidEdit(_));
        let queue = queues.entry(step.name.client - Step::ACCESS_CLIENTS.start + 1).or_default();
        queue.get_mut().expect("no holder panics").push_back((step, operation));
    }
    let queues = Arc::new(queues);
    for name in [ROOT, APP] {
        tasks.background(tokens::keep_valid(run.clone(), name));
    }
    tasks.foreground(run.each_epoch_of_traffic(move |run| {
        let queues = queues.clone();
        async move {
            run.sleep_until(set_up_ns).await;
            let mut root = Actor::new(&run);
            root.may_disable = may_disable;
            if root.set_up(enables_early && root.epoch == 0).await.is_ok() {
                Script::of(run.model()).enabled_access(run.now_ns());
                let clients = queues
                    .iter()
                    .map(|(host, queue)| operate(root.on(ClientNumber::auxiliary(*host)), queue));
                let clients = clients.collect::<FuturesUnordered<_>>().count();
                #[cfg(madsim)]
                let clients = futures_util::future::join(clients, races::run_all(&root));
                clients.await;
            }
        }
    }));
}

async fn operate(mut actor: Actor, queue: &Queue) {
    let queue = || queue.lock().expect("no holder panics");
    let (mut tenant, mut contest, drawn) = (None, None, actor.client.transport());
    let is_scripted = actor.run.spec.tape().is_some_and(|it| it.steps.iter().any(Step::is_access));
    // Only the modelled operations use the drawn transport.
    actor.client = actor.client.using(Transport::Grpc);
    loop {
        let Some((step, operation)) = queue().front().cloned() else { break };
        actor.run.sleep_until(step.at_ns).await;
        if actor.is_over() {
            break;
        }
        queue().pop_front();
        actor.run.model().begin_operation(step.name);
        actor.aim(actor.run.model().aimed(actor.now_ns()).map_or(step.member, u32::from));
        (actor.user, actor.deadline_ns) = (operation.user, step.deadline_ns);
        if operation.action.is_modelled() {
            let mut actor = actor.beside();
            actor.client = actor.client.using(drawn);
            match operation.action {
                _ if !actor.run.capabilities().has_exact_access_rules => actor
                    .run
                    .model()
                    .not_checked("access operations that need the built-in server".to_owned()),
                AccessAction::LetExpire => drop(Box::pin(actor.let_expire()).await),
                AccessAction::GatewayCertificate => {
                    Box::pin(actor.use_certificate_at_gateway()).await;
                }
                AccessAction::Contest(step) => {
                    Box::pin(contest::perform(&mut contest, &actor, step)).await;
                }
                action => Box::pin(tenant::perform(&mut tenant, &actor, action)).await,
            }
            continue;
        }
        // A user whose token is rejected logs in again, and retries once.
        for _ in 0..2 {
            match Box::pin(perform(&mut actor, operation.action)).await {
                Err(status) if is_stale_token(status.message()) => actor.forget_token(),
                Err(status) if status.code() == Code::Unavailable && is_scripted => {
                    actor.run.missed(
                        Miss::Unserved,
                        format_args!("operation {}: Unavailable", step.name),
                    );
                    break;
                }
                _ => break,
            }
        }
    }
    if let Some(contest) = contest {
        contest.end().await;
    }
}

async fn perform(actor: &mut Actor, action: AccessAction) -> Result<(), Status> {
    match action {
        AccessAction::SetUp => return Ok(()),
        AccessAction::Permit { .. }
        | AccessAction::SharedRole(_)
        | AccessAction::ChangePassword
        | AccessAction::Disable { .. }
        | AccessAction::ReplaceUser
        | AccessAction::ReplaceRole => return actor.root().change(actor.user, action).await,
        AccessAction::Login(offset) => return actor.log_in(offset).await,
        _ => actor.ensure_token().await?,
    }
    match action {
        AccessAction::Lease { slot, call } => actor.use_lease(slot, call).await,
        AccessAction::MemberList { linearizable } => actor.list_members(linearizable).await,
        AccessAction::Admin(number) => actor.act_as_root(number).await,
        AccessAction::Watch { from, to, ms } => actor.watch(from, to, ms).await,
        AccessAction::Reconnect { ms } => actor.reconnect(ms).await,
        AccessAction::Lock { campaign, hold_ms, revoke_ms } => {
            actor.take_turn(campaign, hold_ms, revoke_ms).await
        }
        AccessAction::Observe { ms } => actor.observe(ms).await,
        AccessAction::GiveUp { campaign, retries } => actor.give_up(campaign, retries).await,
        _ => actor.use_keys(action).await,
    }
}
