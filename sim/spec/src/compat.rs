//! Converts between the released [`Plan`] and a [`RunSpec`].

use std::collections::BTreeMap;
use std::sync::Arc;

use mettle_kinds::Declaration;
use mettle_plans::inject::start::{self, Events};
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Fault, Group};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Traffic;
use mettle_scenarios::tape::Tape;
use mettle_world::member::Member;
use serde_json::{Value, json};

use crate::{Action, Arguments, PlannedAction, RunSpec, limits};

impl From<Arc<Plan>> for RunSpec {
    fn from(plan: Arc<Plan>) -> RunSpec {
        let (traffic, edge_cases) = split_edge_cases(&plan.traffic);
        let spec = RunSpec {
            seed: plan.seed,
            // Each swarm draws this time from a wide range. Plans from before the edge cases keep their schedules.
            salt: if edge_cases { plan.disk.event_ns } else { 0 },
            members: plan.members,
            duration_ns: plan.duration_ns,
            converge_ns: plan.converge_ns,
            unrestricted: plan.unrestricted,
            plants: plan.plants.clone(),
            cluster: plan.cluster.clone(),
            limits: plan.limits.clone(),
            lowered_limits: BTreeMap::new(),
            network: plan.network.clone(),
            disk: plan.disk.clone(),
            traffic,
            edge_cases,
            actions: plan.faults.iter().map(PlannedAction::from).collect(),
            directed_tests: mettle_plans::planner::directed_tests(&plan),
            service: plan.service.clone(),
            floor: plan.floor.clone(),
            plan,
        };
        // A plan does not store them, so they are drawn again from its seed.
        RunSpec { lowered_limits: limits::draw(&spec), ..spec }
    }
}

impl From<&Plan> for RunSpec {
    fn from(plan: &Plan) -> RunSpec {
        Arc::new(plan.clone()).into()
    }
}

/// Returns a plan's traffic with plain weights, and whether they stored `edge_cases`.
pub fn split_edge_cases(traffic: &Traffic) -> (Traffic, bool) {
    let weights = traffic.weights.clone().with_edge_cases(false);
    (Traffic { weights, ..traffic.clone() }, traffic.weights.has_edge_cases())
}

impl RunSpec {
    /// Returns the stored form, for reports and for the released interfaces that take one.
    pub fn plan(&self) -> &Arc<Plan> {
        &self.plan
    }

    /// Returns the same run with its workload recorded.
    #[must_use]
    pub fn with_tape(&self, tape: Tape) -> RunSpec {
        let plan = Arc::new(Plan { tape: Some(tape), ..Plan::clone(&self.plan) });
        RunSpec { plan, ..self.clone() }
    }

    /// See [`Plan::arbiter`].
    pub fn arbiter(&self) -> Option<u32> {
        self.plan.arbiter()
    }

    /// See [`Plan::serving_members`].
    pub fn serving_members(&self) -> u32 {
        self.plan.serving_members()
    }

    /// See [`Plan::voters`].
    pub fn voters(&self) -> u32 {
        self.plan.voters()
    }

    /// See [`Plan::is_replica`].
    pub fn is_replica(&self, number: u32) -> bool {
        self.plan.is_replica(number)
    }

    /// See [`Plan::has_target`].
    pub fn has_target(&self, group: Group) -> bool {
        self.plan.has_target(group)
    }

    /// See [`Plan::has_roles`].
    pub fn has_roles(&self) -> bool {
        self.plan.has_roles()
    }

    /// See [`Plan::has_maintenance`].
    pub fn has_maintenance(&self) -> bool {
        self.plan.has_maintenance()
    }

    /// See [`Plan::replaces_members`].
    pub fn replaces_members(&self) -> bool {
        self.plan.replaces_members()
    }

    /// See [`Plan::holds_up_members`].
    pub fn holds_up_members(&self) -> bool {
        self.plan.holds_up_members()
    }
}

impl From<&Fault> for Action {
    fn from(fault: &Fault) -> Action {
        let Some(declaration) = fault.registered().and_then(|it| Declaration::named(it.word))
        else {
            return Action::Fault(fault.clone());
        };
        let Value::Object(fields) = json!(fault) else { unreachable!("a fault is an object") };
        Action::Named(declaration, Arguments(fields))
    }
}

impl From<&PlannedFault> for PlannedAction {
    fn from(planned: &PlannedFault) -> PlannedAction {
        let PlannedFault { id, fault, target, at_ns, duration_ns, name, start } = planned.clone();
        PlannedAction { id, action: (&fault).into(), target, at_ns, duration_ns, name, start }
    }
}

impl PlannedAction {
    /// Returns the form that the released injectors take, if the action has a variant in the released enums.
    pub fn released(&self) -> Option<PlannedFault> {
        self.action.fault().map(|_| self.stored())
    }

    /// See [`start::due`], which reads only the schedule and the target.
    pub async fn due(&self, run: &impl Events) -> Option<u64> {
        start::due(run, &self.stored()).await
    }

    /// See [`start::involved`], which reads only the schedule.
    pub fn involved(&self, run: &impl Events) -> Vec<Member> {
        start::involved(run, &self.stored())
    }

    /// Not public, because the result may be a disguise.
    pub(crate) fn stored(&self) -> PlannedFault {
        let PlannedAction { id, action, target, at_ns, duration_ns, name, start } = self.clone();
        let fault = match action {
            Action::Fault(fault) => fault,
            Action::Named(_, Arguments(fields)) => {
                serde_json::from_value(fields.into()).expect("they are a fault's fields")
            }
        };
        PlannedFault { id, fault, target, at_ns, duration_ns, name, start }
    }
}
