//! The cluster model: what the harness knows about machines, membership, epochs and impairments.
//!
//! Actions write it, and checks and workloads read it. It describes what has happened, never what the plan intends.

// Real processes report no membership, and no operator changes their machines.
#![cfg_attr(not(madsim), allow(dead_code))]

mod epochs;
mod impairments;
mod machines;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_reports::timeline::{Annotation, Topic};
use mettle_scenarios::plan::Plan;
use tokio::sync::Notify;

use crate::member::Member;
pub(crate) use epochs::Epoch;
pub(crate) use impairments::Impairment;
pub(crate) use machines::{Listed, Machine, Role};

/// The keys of workloads whose checks depend on nobody else deleting them. Random deletes avoid this range.
pub(crate) const RESERVED_KEYS: Range<&str> = "!".."\"";

/// The model of one run. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    state: Arc<Mutex<State>>,
    epoch_changed: Arc<Notify>,
}

#[derive(Debug, Default)]
struct State {
    machines: BTreeMap<Member, Machine>,
    /// Each committed set of voters, with the time at which a leader first used it (ns).
    voters: Vec<(u64, Vec<Member>)>,
    epochs: Vec<Epoch>,
    impairments: Vec<impairments::Period>,
    has_reserved_keys: bool,
    annotations: Vec<Annotation>,
    unchecked: Vec<String>,
}

impl Model {
    pub(crate) fn of(plan: &Plan) -> Model {
        let machines = Member::all(plan.members).map(|it| (it, Machine::new(plan, it))).collect();
        let voters = vec![(0, Member::all(plan.voters()).collect())];
        let state = State { machines, voters, epochs: vec![Epoch::first()], ..State::default() };
        Model { state: Arc::new(Mutex::new(state)), ..Model::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Announces that a workload uses [`RESERVED_KEYS`]. Call it before the traffic begins.
    pub(crate) fn reserve_keys(&self) {
        self.state().has_reserved_keys = true;
    }

    pub(crate) fn has_reserved_keys(&self) -> bool {
        self.state().has_reserved_keys
    }

    /// Adds an event to the report's page.
    pub(crate) fn annotate(
        &self,
        topic: Topic,
        member: Option<Member>,
        time: Range<u64>,
        text: String,
    ) {
        self.state().annotations.push(Annotation::new(topic, member.map(u32::from), time, text));
    }

    pub(crate) fn annotations(&self) -> Vec<Annotation> {
        self.state().annotations.clone()
    }

    /// Makes the verdict say that something was not checked, and why.
    pub(crate) fn not_checked(&self, what: String) {
        let unchecked = &mut self.state().unchecked;
        if !unchecked.contains(&what) {
            unchecked.push(what);
        }
    }

    pub(crate) fn unchecked(&self) -> Vec<String> {
        self.state().unchecked.clone()
    }
}
