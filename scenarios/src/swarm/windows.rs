//! Draws the faults that hold a window of the server open while a conflicting request completes.

use crate::kinds::window::{CONFLICT, HOLD_WINDOW, LEASE_SCAN_NS, WINDOW, WINDOWS};
use crate::kinds::{Domain, Parameter};

use super::fault_rules::rule;
use super::{Feature, Setup, Swarm, draw};
use crate::fault::{self, Fault, FaultRule, Group, NamedAction, Target, Trigger};
use crate::number::Number;
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};

/// Keeps the random streams of these faults apart from those of the swarm's other faults.
const FIRST_ORDINAL: u64 = 9000;

/// The time between two windows. Without a fault, a race takes a few round trips.
const STEP_NS: u64 = SECOND / 8;

/// A quarter of the windows also meet one of these.
const EVENTS: [(&str, Group); 3] =
    [("compact", Group::Struck), ("defragment", Group::Struck), ("move_leader", Group::Leader)];

/// These leave a member so far behind that it needs a snapshot.
const SNAPSHOT_CAUSES: [(&str, Group); 2] =
    [("isolate", Group::Struck), ("write_burst", Group::Leader)];

impl Swarm {
    /// Draws the `hold_window` faults of a seed with held states: one for each conflict that its workloads allow.
    /// They follow each other from `from_ns`.
    pub(super) fn windows(
        &self,
        setup: Setup<'_>,
        from_ns: u64,
        sources: &impl Sources,
    ) -> Vec<FaultRule> {
        let Setup { members, compression, .. } = setup;
        // A short run shortens neither round trips nor leases.
        let (step_ns, scan_ns) = (compression * STEP_NS, compression * LEASE_SCAN_NS);
        let allows = |word: &str| !self.without.iter().any(|it| it == word);
        if !self.adds(Feature::HeldStates, sources) || !allows(HOLD_WINDOW.name) {
            return Vec::new();
        }
        let conflicts = conflicts(setup, allows, sources);
        let (mut rules, mut at_ns) = (Vec::new(), from_ns);
        for (ordinal, (conflict, _)) in (FIRST_ORDINAL..).zip(conflicts).filter(|it| it.1.1) {
            let mut random = sources.source("swarm window", ordinal);
            let fault = action(conflict, |count| random.between(0, count as u64 - 1) as usize);
            let drawn = |word, target| {
                let (_, kind) = fault::named(word)?;
                let draw = |what: &str, most| draw(sources, kind, what, ordinal, most);
                let rule = rule(kind, members, from_ns, &[], draw)?;
                Some(FaultRule { target: Target::Group(target), ..rule })
            };
            let (lasts_ns, gap_ns) = match conflict {
                "keys" | "compaction" | "cancellation" => (2 * step_ns, step_ns),
                "expiry" => {
                    // The lease is granted this much earlier.
                    let ttl_ns = (3 * setup.election_ns / 2).next_multiple_of(compression * SECOND);
                    at_ns = at_ns.max(from_ns + ttl_ns);
                    (scan_ns + step_ns, step_ns)
                }
                "snapshot" => (4 * setup.election_ns, 4 * setup.election_ns),
                // These take several calls, and must not revoke what the next one has prepared.
                _ => (4 * step_ns, 4 * step_ns),
            };
            let target = if conflict == "snapshot" { Group::Follower } else { Group::Any };
            let name = format!("window-{}", ordinal - FIRST_ORDINAL);
            rules.extend(drawn(HOLD_WINDOW.name, target).map(|it| FaultRule {
                fault,
                name: Some(name.clone()),
                at: Draw::exactly(at_ns),
                after: None,
                lasts: Draw::exactly(lasts_ns),
                ..it
            }));
            let causes = SNAPSHOT_CAUSES.iter().filter(|_| conflict == "snapshot");
            rules.extend(causes.filter_map(|&(word, group)| drawn(word, group)).map(|cause| {
                FaultRule {
                    at: Draw::exactly(at_ns - compression),
                    after: Some(Trigger::Fault(name.clone())),
                    delay: Draw::exactly(step_ns / 2),
                    lasts: Draw::exactly(2 * setup.election_ns),
                    ..cause
                }
            }));
            let event = EVENTS.get(random.between(0, 4 * EVENTS.len() as u64 - 1) as usize);
            let event = event.filter(|it| allows(it.0)).and_then(|&(word, it)| drawn(word, it));
            rules.extend(event.filter(|it| it.fits(members)).map(|it| FaultRule {
                at: Draw::exactly(at_ns - compression),
                after: Some(Trigger::Fault(name)),
                delay: Draw::between(0, SECOND / 100),
                ..it
            }));
            at_ns += gap_ns;
        }
        rules
    }
}

/// Lists the conflicts in order, each with whether this seed has it.
fn conflicts(
    setup: Setup<'_>,
    allows: impl Fn(&str) -> bool,
    sources: &impl Sources,
) -> [(&'static str, bool); 11] {
    let Setup { members, traffic, .. } = setup;
    let has_proxy = traffic.access && traffic.calls.proxy_permille > 0;
    // It takes several election timeouts.
    let draws_snapshot = members >= 3
        && SNAPSHOT_CAUSES.iter().all(|cause| allows(cause.0))
        && sources.source("swarm window snapshot", 0).between(0, 2) == 0;
    [
        ("keys", true),
        ("keys", true),
        ("expiry", true),
        // By now the users have been added.
        ("policy", traffic.access),
        ("lock", traffic.access),
        ("proxy", has_proxy),
        ("proxy", has_proxy),
        ("compaction", true),
        ("compaction", true),
        ("cancellation", true),
        ("snapshot", draws_snapshot),
    ]
}

/// Returns a `hold_window` with this conflict, and one of the windows that it reaches.
pub(super) fn action(conflict: &str, pick: impl FnOnce(usize) -> usize) -> Fault<Draw> {
    let windows: Vec<_> = WINDOWS.iter().filter(|it| it.conflicts.contains(&conflict)).collect();
    let values =
        vec![choose(&WINDOW, windows[pick(windows.len())].name), choose(&CONFLICT, conflict)];
    NamedAction { declaration: &HOLD_WINDOW, values, steps: None }.into()
}

fn choose(parameter: &Parameter, name: &str) -> Number {
    let Domain::Choice(names) = parameter.domain else { unreachable!("it is a choice") };
    Number::One(names.iter().position(|it| *it == name).expect("it is listed") as u64)
}
