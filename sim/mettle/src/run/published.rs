//! The states that nodes publish, and the process that checks a test's conditions on them.
//!
//! A condition is the test's code, which may block or panic. So it runs on a host that no fault kills, and replays the
//! changes in their order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use mettle_checker::display::cut;
use mettle_reports::verdict::Finding;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::trace::Kind;

use super::{Run, State};
use crate::condition::{Condition, Predicate};
use crate::history::quote;
use crate::node::Harness as _;
use crate::rules::{INVARIANT, NO_HANG, violation};
use crate::script::SCRIPTS_MAX;

pub(super) const CHECKER: Host = Host::Client(ClientNumber::auxiliary(SCRIPTS_MAX));

/// The interval at which the changes are checked.
const POLL: Duration = Duration::from_millis(50);
/// Maximum size of the changes in one interval, in MiB.
const QUEUE_MIB: usize = 64;
/// How much of a state is shown, in characters.
const SHOWN_CHARS: usize = 200;

/// The JSON of each node, by key.
type States = BTreeMap<&'static str, BTreeMap<Member, Arc<str>>>;

#[derive(Default)]
pub(crate) struct Published {
    latest: States,
    /// The roles that have published each key.
    pub(crate) roles: BTreeMap<&'static str, BTreeSet<&'static str>>,
    queue: Vec<Change>,
    queued_bytes: usize,
    /// All changes before this time have been checked (ns).
    checked_ns: u64,
    /// Why an `eventually` did not hold at that time.
    pub(super) unmet: Option<String>,
    /// The index of the condition that was called last.
    current: usize,
}

struct Change {
    at_ns: u64,
    member: Member,
    key: &'static str,
    /// `None` at the end of the process.
    json: Option<Arc<str>>,
}

impl Published {
    pub(super) fn latest(&self, key: &str) -> Vec<(u64, Arc<str>)> {
        let states = self.latest.get(key).into_iter().flatten();
        states.map(|(member, json)| ((*member).into(), Arc::clone(json))).collect()
    }

    pub(super) fn withdraw(&mut self, member: Member, at_ns: u64) {
        for (key, states) in &mut self.latest {
            self.queue.extend(states.remove(&member).map(|_| Change {
                at_ns,
                member,
                key,
                json: None,
            }));
        }
    }
}

fn predicate(condition: &Condition) -> MutexGuard<'_, dyn Predicate + 'static> {
    condition.predicate.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Lists the states, with the nodes that share one. The rare ones come first.
fn listing(states: &BTreeMap<Member, Arc<str>>) -> String {
    let mut nodes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (member, json) in states {
        nodes.entry(json).or_default().push(member.to_string());
    }
    let mut nodes = Vec::from_iter(nodes);
    nodes.sort_by_key(|(_, nodes)| nodes.len());
    let each = nodes
        .iter()
        .map(|(json, nodes)| format!("{} on {}", cut(json, SHOWN_CHARS), nodes.join(" ")));
    quote(&each.collect::<Vec<_>>().join(", "))
}

impl Run {
    pub(super) fn record_state(&self, member: Member, key: &'static str, json: Arc<str>) {
        let (mut state, at_ns) = (self.state(), self.world.now_ns());
        let published = &mut state.published;
        if published.latest.entry(key).or_default().insert(member, Arc::clone(&json)).as_ref()
            == Some(&json)
        {
            return;
        }
        published.roles.entry(key).or_default().insert(self.role(member));
        let shown = cut(&json, SHOWN_CHARS);
        if self.system.conditions.iter().any(|it| it.key == key) {
            published.queued_bytes += size_of::<Change>() + json.len();
            published.queue.push(Change { at_ns, member, key, json: Some(json) });
        }
        let is_full = published.queued_bytes > QUEUE_MIB << 20;
        drop(state);
        if is_full {
            self.record_misuse(format!("the nodes publish more than {QUEUE_MIB} MiB in {POLL:?}: publish less under {key:?}"));
        }
        self.world.trace.record(
            at_ns,
            Some(member),
            Kind::Process,
            format_args!("{member} publishes {key:?}: {shown}"),
        );
    }

    pub(super) fn start_checker(&self) {
        if self.system.conditions.is_empty() {
            return;
        }
        let run = self.clone();
        self.world.start(CHECKER, move || {
            let mut states = States::new();
            loop {
                std::thread::sleep(POLL);
                run.check_changes(&mut states);
            }
        });
    }

    fn check_changes(&self, states: &mut States) {
        let (mut state, now_ns) = (self.state(), self.world.now_ns());
        let (changes, is_healed) =
            (std::mem::take(&mut state.published.queue), self.is_healed(&state));
        state.published.queued_bytes = 0;
        drop(state);
        for change in changes {
            self.apply(states.entry(change.key).or_default(), &change);
        }
        let mut eventual = self
            .system
            .conditions
            .iter()
            .enumerate()
            .filter(|(_, it)| is_healed && !it.is_invariant);
        let unmet =
            eventual.find_map(|(index, it)| self.unmet(index, states.entry(it.key).or_default()));
        let published = &mut self.state().published;
        (published.checked_ns, published.unmet) = (now_ns, unmet);
        if is_healed {
            self.world.notify();
        }
    }

    fn apply(&self, states: &mut BTreeMap<Member, Arc<str>>, change: &Change) {
        let Change { at_ns, member, key, ref json } = *change;
        let conditions = self.system.conditions.iter().enumerate().filter(|(_, it)| it.key == key);
        let Some(json) = json else {
            states.remove(&member);
            return conditions.for_each(|(_, it)| predicate(it).remove(member.into()));
        };
        states.insert(member, Arc::clone(json));
        for (index, condition @ Condition { site, .. }) in conditions {
            self.state().published.current = index;
            if let Err(error) = predicate(condition).insert(member.into(), json) {
                self.misuse(format!(
                    "the condition at {site} cannot read the {key:?} of {member}: {}",
                    quote(&error.to_string())
                ));
            }
            if !condition.is_invariant {
                continue;
            }
            self.state().count_check(INVARIANT);
            if !predicate(condition).holds() {
                let reason = format!(
                    "the invariant on {key:?} is false after a change on {member}: {}; it is at {site}",
                    listing(states)
                );
                self.report(&mut self.state(), violation(INVARIANT, at_ns, None, reason));
            }
        }
    }

    fn unmet(&self, index: usize, states: &BTreeMap<Member, Arc<str>>) -> Option<String> {
        let condition @ Condition { key, site, .. } = &self.system.conditions[index];
        self.state().published.current = index;
        let Some(roles) = self.state().published.roles.get(key).cloned() else {
            return Some(format!("no node has published {key:?}"));
        };
        for member in Member::all(self.plan.members).filter(|it| roles.contains(self.role(*it))) {
            if self.is_exempt(member) {
                predicate(condition).remove(member.into());
            } else if !states.contains_key(&member) {
                return Some(format!("{member} has not published {key:?} since its start"));
            }
        }
        let holds = predicate(condition).holds();
        (!holds).then(|| {
            format!("the condition on {key:?} stays false: {}; it is at {site}", listing(states))
        })
    }

    /// Returns the finding for a condition that has panicked.
    pub(super) fn condition_failure(&self, state: &State, error: &str) -> Finding {
        let key = self.system.conditions[state.published.current].key;
        violation(
            INVARIANT,
            self.world.now_ns(),
            None,
            format!("the condition on {key:?} {}", quote(error)),
        )
    }

    /// Waits until everything that has been published so far is checked.
    pub(super) async fn await_conditions(&self) {
        let now_ns = self.world.now_ns();
        let is_checked = |state: &State| {
            self.system.conditions.is_empty() || now_ns < state.published.checked_ns
        };
        let deadline_ns = now_ns + POLL.as_nanos() as u64 + self.plan.converge_ns;
        if !self.until(deadline_ns, is_checked).await && self.state().findings.is_empty() {
            let mut state = self.state();
            let finding = self.condition_failure(&state, "does not return");
            state.findings.push(Finding { checker: NO_HANG.to_owned(), ..finding });
            state.hung = vec![CHECKER];
        }
    }
}
