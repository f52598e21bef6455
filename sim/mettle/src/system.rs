//! The system under test with its types erased, so that the rest of the crate is compiled only once.

use std::sync::Arc;
use std::time::Duration;

use mettle_scenarios::names::RoleTarget;
use mettle_scenarios::system::{Clients, Inputs};
use mettle_world::member::Member;
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

use crate::check::typed;
use crate::condition::Condition;
use crate::engine::Open;
use crate::history::Reply;
use crate::rules::Rules;
use crate::script::{Phase, Script};
use crate::workload::Workload;
use crate::{Action, Answer, Client, Node, Role, role};

/// What performs a cluster's operations.
#[derive(Clone)]
pub(crate) enum NewClient {
    Function(fn(Vec<Node>) -> Box<dyn Caller>),
    Program(Arc<Clients>),
}

/// The error of a client's call that reached its deadline.
pub(crate) const TIMED_OUT: &str = "timed out";

#[derive(Clone)]
pub(crate) struct System {
    pub(crate) shape: Shape,
    pub(crate) workload: &'static dyn Workload,
    /// The number of the model's clients, or `None` without a model.
    pub(crate) clients: Option<u16>,
    pub(crate) scripts: Vec<Script>,
    pub(crate) conditions: Vec<Condition>,
    pub(crate) actions: Vec<Action>,
    /// The targets of the scenario that name a role.
    pub(crate) role_targets: Vec<RoleTarget>,
    /// The assertions of its programs that faults can wait for.
    pub(crate) probes: Vec<&'static str>,
    /// Whether the test has called `Sim::isolated`.
    pub(crate) demands_isolation: bool,
    pub(crate) rules: Rules,
    /// What its Compose project was read from.
    pub(crate) inputs: Inputs,
}

impl System {
    pub(crate) fn new(
        shape: Shape,
        workload: &'static dyn Workload,
        clients: Option<u16>,
    ) -> System {
        let (scripts, conditions, actions, role_targets, probes, rules) = Default::default();
        System {
            shape,
            workload,
            clients,
            scripts,
            conditions,
            actions,
            role_targets,
            probes,
            demands_isolation: false,
            rules,
            inputs: Inputs::default(),
        }
    }

    pub(crate) fn has_model(&self) -> bool {
        self.clients.is_some()
    }

    /// An engine has none.
    pub(crate) fn roles(&self) -> &[Role] {
        match &self.shape {
            Shape::Cluster { roles, .. } => roles,
            Shape::Engine { .. } => &[],
        }
    }

    pub(crate) fn role_of(&self, member: Member) -> Option<&Role> {
        self.roles()
            .iter()
            .flat_map(|role| std::iter::repeat_n(role, role.nodes as usize))
            .nth(member.index())
            // A test may run its only role at several sizes, and a child sees the first.
            .or(self.roles().last())
    }

    /// Returns the name under which verdicts show a node: that of its service or role, with a number if that has
    /// several nodes.
    pub(crate) fn node_name(&self, member: Member) -> String {
        let role = self.label(member);
        let peers = self.labelled(role);
        let number = 1 + peers.iter().take_while(|peer| **peer != member).count();
        // The name of a role must not be taken for that of another node.
        let is_like_default =
            role.strip_prefix('m').is_some_and(|rest| rest.bytes().all(|it| it.is_ascii_digit()));
        match peers.len() {
            _ if role == role::DEFAULT || is_like_default => member.to_string(),
            1 => role.to_owned(),
            _ if role.ends_with(|last: char| last.is_ascii_digit()) => format!("{role}-{number}"),
            _ => format!("{role}{number}"),
        }
    }

    /// Returns the name of a node's role.
    pub(crate) fn role_name(&self, member: Member) -> &'static str {
        self.role_of(member).map_or(role::DEFAULT, |role| role.name)
    }

    /// Returns the name of a node's service, or else that of its role.
    pub(crate) fn label(&self, member: Member) -> &str {
        self.role_of(member).map_or(role::DEFAULT, Role::label)
    }

    /// Returns the nodes with a [label](System::label).
    pub(crate) fn labelled(&self, label: &str) -> Vec<Member> {
        Member::all(self.nodes()).filter(|member| self.label(*member) == label).collect()
    }

    /// Returns whether a node's role or its service has this name.
    pub(crate) fn is_called(&self, member: Member, name: &str) -> bool {
        name == self.role_name(member) || name == self.label(member)
    }

    /// Returns the nodes that clients connect to, if only other nodes lead.
    pub(crate) fn proxies(&self) -> Vec<Member> {
        let Shape::Cluster { client: Some(NewClient::Program(clients)), .. } = &self.shape else {
            return Vec::new();
        };
        let can_lead =
            |member: &Member| self.role_of(*member).is_some_and(|it| it.leader.is_some());
        let nodes = self.members_of(clients.role.as_deref());
        let is_behind = self.members_of(None).iter().any(can_lead) && !nodes.iter().any(can_lead);
        if is_behind { nodes } else { Vec::new() }
    }

    /// Returns the nodes of a role or a service, or all.
    pub(crate) fn members_of(&self, role: Option<&str>) -> Vec<Member> {
        let has_role = |member: &Member| role.is_none_or(|role| self.is_called(*member, role));
        Member::all(self.nodes()).filter(has_role).collect()
    }

    /// Returns whether a node is a process of its own, beside which another can run.
    pub(crate) fn is_traced(&self, member: Member) -> bool {
        self.rules.is_isolated
            || self.role_of(member).is_some_and(|role| matches!(role.main, role::Main::Command(_)))
    }

    /// Returns whether a node runs the test's own code, and not a command.
    pub(crate) fn has_rust_nodes(&self) -> bool {
        self.is_engine() || self.roles().iter().any(|it| matches!(it.main, role::Main::Function(_)))
    }

    /// Returns whether nodes are threads of the run's own process.
    pub(crate) fn is_single_process(&self) -> bool {
        self.has_rust_nodes() && !self.rules.is_isolated
    }

    pub(crate) fn joins_later(&self, member: Member) -> bool {
        self.role_of(member).is_some_and(Role::joins_later)
    }

    pub(crate) fn nodes(&self) -> u32 {
        self.roles()
            .iter()
            .map(|role| role.nodes)
            .fold(self.is_engine().into(), u32::saturating_add)
    }

    /// Returns the description of the clients, if they are programs.
    pub(crate) fn client_programs(&self) -> Option<&Clients> {
        match &self.shape {
            Shape::Cluster { client: Some(NewClient::Program(clients)), .. } => Some(clients),
            _ => None,
        }
    }

    /// Returns the indexes of the scripts of one phase.
    pub(crate) fn scripts_of(&self, phase: Phase) -> impl Iterator<Item = usize> {
        (0..self.scripts.len()).filter(move |index| self.scripts[*index].phase == phase)
    }

    pub(crate) fn has_own_checks(&self) -> bool {
        !self.scripts.is_empty() || !self.conditions.is_empty()
    }

    pub(crate) fn is_engine(&self) -> bool {
        matches!(self.shape, Shape::Engine { .. })
    }
}

#[derive(Clone)]
pub(crate) enum Shape {
    Cluster { roles: Vec<Role>, client: Option<NewClient> },
    Engine { open: Open },
}

/// Returns the time until a call's deadline, which holds of threads move.
pub(crate) type TimeLeft<'a> = &'a dyn Fn() -> Duration;

/// One client's access to the system.
pub(crate) trait Caller {
    fn sleep(&mut self, duration: Duration);
    /// Connects, unless it is connected.
    fn connect(&mut self, time_left: TimeLeft<'_>) -> Result<(), String>;
    fn is_connected(&self) -> bool;
    /// Drops the connection. The next one begins with the node `next`, or else with another node.
    fn disconnect(&mut self, next: Option<Member>);
    /// Returns the node that was first in the list of the latest connection.
    fn first(&self) -> Member;
    fn call(&mut self, op: &Value, time_left: TimeLeft<'_>) -> Answer<Reply>;
    /// Returns why the latest call did not happen, if the client has given a reason.
    fn take_refusal(&mut self) -> Option<String> {
        None
    }
}

/// The nodes that a client connects to. Each connection begins with another one.
pub(crate) struct Rotation(pub(crate) Vec<Node>);

impl Rotation {
    /// Returns the nodes of the next connection.
    pub(crate) fn advance(&mut self) -> Vec<Node> {
        self.0.rotate_left(1);
        while !self.0[0].has_joined() {
            self.0.rotate_left(1);
        }
        self.0.iter().filter(|node| node.has_joined()).cloned().collect()
    }

    /// Makes the next connection begin with `next`.
    pub(crate) fn prefer(&mut self, next: Option<Member>) {
        if let Some(place) = self.0.iter().position(|node| Some(node.member) == next) {
            self.0.rotate_left(place);
            self.0.rotate_right(1);
        }
    }

    pub(crate) fn first(&self) -> Member {
        self.0[0].member
    }
}

struct Remote<C> {
    runtime: Runtime,
    nodes: Rotation,
    client: Option<C>,
}

pub(crate) fn remote<C: Client>(nodes: Vec<Node>) -> Box<dyn Caller> {
    let runtime =
        Builder::new_current_thread().enable_all().build().expect("a simulated runtime starts");
    Box::new(Remote::<C> { runtime, nodes: Rotation(nodes), client: None })
}

/// Returns the result of `work`, unless the time runs out first.
async fn within<T>(time_left: TimeLeft<'_>, work: impl Future<Output = T>) -> Option<T> {
    let mut work = std::pin::pin!(work);
    loop {
        let time = Some(time_left()).filter(|time| !time.is_zero())?;
        if let Ok(result) = tokio::time::timeout(time, &mut work).await {
            return Some(result);
        }
    }
}

impl<C: Client> Caller for Remote<C> {
    fn sleep(&mut self, duration: Duration) {
        // The client's background tasks run meanwhile.
        self.runtime.block_on(async { tokio::time::sleep(duration).await });
    }

    fn connect(&mut self, time_left: TimeLeft<'_>) -> Result<(), String> {
        if self.client.is_none() {
            let nodes = self.nodes.advance();
            let connected = self.runtime.block_on(within(time_left, C::connect(&nodes)));
            self.client = Some(connected.ok_or(TIMED_OUT)?.map_err(|error| error.to_string())?);
        }
        Ok(())
    }

    fn is_connected(&self) -> bool {
        self.client.is_some()
    }

    fn disconnect(&mut self, next: Option<Member>) {
        if let Some(client) = self.client.take() {
            self.runtime.block_on(async { drop(client) });
        }
        self.nodes.prefer(next);
    }

    fn first(&self) -> Member {
        self.nodes.first()
    }

    fn call(&mut self, op: &Value, time_left: TimeLeft<'_>) -> Answer<Reply> {
        self.runtime.block_on(async {
            let Some(client) = &mut self.client else { return Answer::DidNotHappen };
            let answer = within(time_left, client.call(typed::<C::Model>(op))).await;
            let answer = answer.unwrap_or_else(|| Answer::unknown(TIMED_OUT));
            if matches!(answer, Answer::Unknown(_)) {
                self.client = None;
            }
            answer.map(Reply::new)
        })
    }
}
