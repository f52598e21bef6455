//! The cluster model: what the harness knows about machines, membership, epochs and impairments.
//!
//! Actions write it, and checks and workloads read it. It describes what has happened, never what the plan intends.

mod epochs;
mod excuses;
mod flags;
mod impairments;
mod machines;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::spec::RunSpec;
use mettle_checker::access::AccessHistory;
use mettle_checker::context::Epoch;
use mettle_excuses::Uses;
use mettle_plans::impairment::Impairments;
use mettle_reports::timeline::{Annotation, Topic};
use mettle_scenarios::fault::{Fault, Maintenance};
use mettle_scenarios::tape::StepName;
use mettle_world::member::Member;
use tokio::sync::Notify;

pub use excuses::id_of;
pub use flags::Flags;
pub use machines::{Listed, Machine, Role};
pub use mettle_plans::impairment::Impairment;

/// The keys of workloads whose checks depend on no other client deleting them. Random deletes avoid this range.
pub const RESERVED_KEYS: Range<&str> = "!".."\"";

/// The model of one run. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Model {
    state: Arc<Mutex<State>>,
    epoch_changed: Arc<Notify>,
}

#[derive(Debug, Default)]
struct State {
    machines: BTreeMap<Member, Machine>,
    /// Each committed set of voters, with the time at which a leader first used it (ns).
    voters: Vec<(u64, Vec<Member>)>,
    epochs: Vec<Epoch>,
    impairments: Impairments,
    has_reserved_keys: bool,
    may_have_users: bool,
    /// The target of the latest burst of requests, and the burst's end (ns).
    aimed: Option<(Member, u64)>,
    marker_prefix: Option<&'static str>,
    annotations: Vec<Annotation>,
    /// What was not checked, and for how long (ns).
    unchecked: Vec<(String, u64)>,
    /// The rules of the checks that stopped at a violation.
    ended_checks: BTreeSet<&'static str>,
    excuses: Uses,
    seen: BTreeMap<String, u64>,
    /// The operations that have begun.
    begun: BTreeSet<StepName>,
    /// The permissions and locks of the epochs that have ended.
    access: Vec<AccessHistory>,
    shared: Vec<Arc<dyn Any + Send + Sync>>,
    /// The time that fast clocks may have gained (ns).
    clock_gain_ns: u64,
}

impl Model {
    pub fn of(spec: &RunSpec) -> Model {
        let founders = spec.faults.iter().find_map(|planned| match planned.fault {
            Fault::Maintenance(Maintenance::Found { founders }) => Some(founders),
            _ => None,
        });
        let founders = founders.unwrap_or(u32::MAX).clamp(1, spec.voters());
        let model = Model::default();
        model.state().machines =
            Member::all(spec.members).map(|it| (it, Machine::new(spec, it, founders))).collect();
        model.set_voters(0, Member::all(founders).collect());
        model.begin_epoch(0);
        model.update_epoch(|first| (first.opened_ns, first.caches_ns) = (Some(0), Some(0)));
        for unused in model.machines(|it| !it.is_enabled) {
            model.impair(unused, Impairment::Stopped, 0);
        }
        model
    }

    /// Returns the run's only value of a type, through which actions or workloads share their own state.
    pub fn shared<T: Any + Send + Sync>(&self, create: impl FnOnce() -> T) -> Arc<T> {
        let known = self.state().shared.iter().find_map(|it| it.clone().downcast().ok());
        known.unwrap_or_else(|| {
            let new = Arc::new(create());
            self.state().shared.push(new.clone());
            new
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks the users and the operator to send their requests to this member for a while.
    pub fn aim_at(&self, member: Member, until_ns: u64) {
        self.state().aimed = Some((member, until_ns));
    }

    /// Returns the member that requests are aimed at now, if it serves keys.
    pub fn aimed(&self, now_ns: u64) -> Option<Member> {
        let (member, until_ns) = self.state().aimed?;
        (now_ns < until_ns && self.serving().contains(&member)).then_some(member)
    }

    /// Announces that a workload uses [`RESERVED_KEYS`]. Call it before the traffic begins.
    pub fn reserve_keys(&self) {
        self.state().has_reserved_keys = true;
    }

    pub fn has_reserved_keys(&self) -> bool {
        self.state().has_reserved_keys
    }

    /// Announces that a workload may add users from now on.
    pub fn expect_users(&self) {
        self.state().may_have_users = true;
    }

    pub fn may_have_users(&self) -> bool {
        self.state().may_have_users
    }

    pub fn set_marker_prefix(&self, prefix: &'static str) {
        self.state().marker_prefix = Some(prefix);
    }

    pub fn marker_prefix(&self) -> Option<&'static str> {
        self.state().marker_prefix
    }

    /// Adds an event to the report's page.
    pub fn annotate(&self, topic: Topic, member: Option<Member>, time: Range<u64>, text: String) {
        self.state().annotations.push(Annotation::new(topic, member.map(u32::from), time, text));
    }

    pub fn annotations(&self) -> Vec<Annotation> {
        self.state().annotations.clone()
    }

    /// Adds to a coverage counter in the verdict's `seen`.
    pub fn count_seen(&self, name: String, count: u64) {
        *self.state().seen.entry(name).or_default() += count;
    }

    pub fn seen(&self) -> BTreeMap<String, u64> {
        self.state().seen.clone()
    }

    pub fn begin_operation(&self, name: StepName) {
        self.state().begun.insert(name);
    }

    pub fn has_begun(&self, name: StepName) -> bool {
        self.state().begun.contains(&name)
    }

    /// Makes the verdict say that something was not checked, and why.
    pub fn not_checked(&self, what: String) {
        self.not_checked_for(0, what);
    }

    /// Like [`Model::not_checked`], for a gap of known length (ns). A verdict lists the longest first.
    pub fn not_checked_for(&self, length_ns: u64, what: String) {
        let unchecked = &mut self.state().unchecked;
        if unchecked.iter().all(|(known, _)| *known != what) {
            let place = unchecked.partition_point(|(_, other_ns)| *other_ns >= length_ns);
            unchecked.insert(place, (what, length_ns));
        }
    }

    /// Records that a check examines nothing more, because it has found a violation.
    pub fn end_check(&self, rule: &'static str) {
        self.state().ended_checks.insert(rule);
    }

    pub fn has_check_ended(&self, rule: &str) -> bool {
        self.state().ended_checks.contains(rule)
    }

    pub fn unchecked(&self) -> Vec<String> {
        self.state().unchecked.iter().map(|(what, _)| what.clone()).collect()
    }
}
