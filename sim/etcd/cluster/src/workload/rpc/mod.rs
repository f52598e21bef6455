//! Sends a scenario's `rpc` calls, compares their results with the expected ones, and keeps the run's models current.
//!
//! The client records a call in the history or in the model of membership and alarms. `cluster` follows what a call
//! does to the members, `policy` what it does to users and roles, and `locks` which keys it may write.

mod cluster;
mod locks;
mod login;
mod policy;

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use futures_util::future::{join_all, select_ok};
use mettle_platform::transport::never_sent;
use mettle_reports::timeline::Topic;
use mettle_scenarios::checks;
use mettle_scenarios::tape::Step;
use mettle_world::host::{ClientNumber, peer_url};
use mettle_world::member::Member;
use prost_reflect::DynamicMessage;
use serde_json::Value;
use tonic::{Code, Status};

use super::{Tasks, Workload};
use crate::action::operator::change::is_on;
use crate::client::Client;
use crate::context::RunContext;
use crate::context::script::Miss;
use crate::generator::rpc::{Call, Expected, json};
use crate::show::fields;
use crate::target::executable::with_tls;

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: RunContext::has_scripted_rpcs, start };

/// The longest quotation of a request or a response in a message, in characters.
const QUOTED_MAX: usize = 300;

type Reply = Result<DynamicMessage, Status>;

/// The calls of a run.
struct Calls {
    run: RunContext,
    /// A client with root's credentials.
    operator: Client,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The responses that `save` has named.
    saved: BTreeMap<String, DynamicMessage>,
    /// Whether a call was not sent, so that the later ones do not meet the state that the scenario expects.
    has_skipped: bool,
    logins: login::Logins,
    policy: policy::Policy,
    cluster: cluster::Changes,
}

fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    let operator = run.client_beside(ClientNumber::auxiliary(0));
    let calls = std::sync::Arc::new(Calls { run: run.clone(), operator, state: Mutex::default() });
    // With `access`, that workload has its own users, and logs root in.
    if !run.spec.traffic.access {
        let calls = calls.clone();
        tasks.background(async move { calls.keep_root_logged_in().await });
    }
    tasks.foreground(async move {
        let mut lanes: BTreeMap<(u16, u16), Vec<&Step>> = BTreeMap::new();
        let steps = calls.run.spec.tape().into_iter().flat_map(|tape| &tape.steps);
        for step in steps.filter(|step| step.is_rpc()) {
            lanes.entry((step.name.client, step.name.lane)).or_default().push(step);
        }
        join_all(lanes.into_values().map(|steps| calls.run_lane(steps))).await;
        calls.conclude().await;
    });
}

impl Calls {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }

    async fn run_lane(&self, mut steps: Vec<&Step>) {
        steps.sort_by_key(|step| step.name);
        for step in steps {
            self.run.sleep_until(step.at_ns).await;
            if self.run.now_ns() >= self.run.spec.duration_ns {
                return;
            }
            self.run.model().begin_operation(step.name);
            let call = Call::of(step).expect("the recorded workload was validated");
            if let Err(why) = Box::pin(self.perform(step, &call)).await {
                let what = format_args!("operation {} ({}): {why}", step.name, call.method.name());
                self.run.missed(Miss::Undecided, what);
            }
        }
    }

    /// Fails if the call cannot be sent, or has no result to compare with the expected one.
    async fn perform(&self, step: &Step, call: &Call) -> Result<(), String> {
        let mut values = BTreeMap::new();
        for reference in call.references() {
            let value = self.look_up(&reference, step.deadline_ns).await;
            self.state().has_skipped |= value.is_none();
            values.insert(reference.clone(), value.ok_or(format!("${reference} has no value"))?);
        }
        let resolve = |reference: &str| Ok(values[reference].clone());
        let request = call.request(&resolve).inspect_err(|_| self.state().has_skipped = true)?;
        let at = Member::of(step.member);
        let call_ns = self.run.now_ns();
        let reply = self.send_as(step, call, &request, &resolve).await;
        let asked = quoted(&format!("{} {}", call.method.name(), fields(&request)));
        let result = match &reply {
            Ok(response) => quoted(&format!("succeeded: {}", fields(response))),
            Err(status) => format!("failed with {}", error_text(status)),
        };
        let what = format!("{asked} by {} at {at} {result}", login::name(&call.caller));
        self.operator.list(at, format_args!("{what}"));
        self.run.model().annotate(Topic::Call, Some(at), call_ns..self.run.now_ns(), what.clone());
        if let (Some(name), Ok(response)) = (&call.save, &reply) {
            self.state().saved.insert(name.clone(), response.clone());
        }
        let defect = match (&call.expected, &reply) {
            (Some(Expected::Error(text)), Err(status)) if error_text(status).contains(text) => None,
            (Some(_), Err(status)) if is_indefinite(status) => return Err(result),
            (None, Err(status)) if is_indefinite(status) => {
                let what = format_args!("operation {} at {at}: {:?}", step.name, status.code());
                self.run.missed(Miss::Unserved, what);
                return Ok(());
            }
            (None, _) => return Ok(()),
            (Some(Expected::Error(text)), _) => Some(format!("it must fail with {text:?}")),
            (Some(Expected::Response(_)), Err(_)) => Some("it must succeed".to_owned()),
            (Some(Expected::Response(wanted)), Ok(response)) => {
                json::difference(wanted, response, &resolve)?
            }
        };
        if defect.is_some() && self.state().has_skipped {
            return Err(format!("it {result}, after an earlier call was not sent"));
        }
        let reason = format!("{what}, but {}", defect.as_deref().unwrap_or(""));
        self.run.verify(checks::RPC_EXPECTED, [], defect.is_none(), reason);
        Ok(())
    }

    /// Sends a request once, and tells the models.
    async fn send(
        &self,
        client: &mut Client,
        step: &Step,
        call: &Call,
        request: &DynamicMessage,
    ) -> Reply {
        let at = Member::of(step.member);
        let method = call.method.name();
        let change = self.begin_change(at, method, request, step.deadline_ns).await;
        let attempt = self.begin_attempt(call, request);
        let implied = locks::imply(client, at, method, request);
        let reply = client.call_method(at, &call.method, request, step.deadline_ns).await;
        implied(&reply);
        self.end_attempt(attempt, at, request, &reply);
        self.end_change(change, &reply);
        reply
    }

    /// Returns the value of `mN`, `mN.peer_url`, or a path into a saved response.
    async fn look_up(&self, reference: &str, deadline_ns: u64) -> Option<Value> {
        let (name, path) = reference.split_once('.').unwrap_or((reference, ""));
        let machine = Member::all(self.run.spec.members).find(|member| member.to_string() == name);
        match (machine, path) {
            (Some(machine), "") => self.member_id(machine, deadline_ns).await.map(Value::from),
            (Some(machine), "peer_url") => {
                Some(with_tls(&peer_url(machine), self.run.capabilities().has_peer_tls).into())
            }
            (Some(_), _) => None,
            (None, _) => json::at_path(self.state().saved.get(name)?, path),
        }
    }

    /// Returns the id that the first member to list a machine gives it. The others may be behind, or stalled.
    async fn member_id(&self, machine: Member, deadline_ns: u64) -> Option<u64> {
        let lookups = self.run.model().endpoints().into_iter().map(|at| {
            Box::pin(async move {
                let list = self.operator.member_list(at, false, deadline_ns).await.map_err(drop)?;
                list.members
                    .iter()
                    .find(|listed| is_on(listed, machine))
                    .map(|listed| listed.id)
                    .ok_or(())
            })
        });
        select_ok(lookups).await.ok().map(|(id, _)| id)
    }
}

fn error_text(status: &Status) -> String {
    format!("{:?}: {}", status.code(), status.message())
}

fn quoted(text: &str) -> String {
    mettle_checker::display::fitted(text.trim_end_matches([' ', ':']), QUOTED_MAX)
}

/// Returns whether an error says only that the cluster did not decide the call in time. It may still take effect.
fn is_indefinite(status: &Status) -> bool {
    let message = status.message();
    never_sent(status)
        || matches!(status.code(), Code::DeadlineExceeded | Code::Cancelled)
        || status.code() == Code::Unavailable && !message.contains("unhealthy cluster")
        || message.starts_with("context ")
}
