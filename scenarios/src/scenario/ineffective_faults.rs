//! Detects explicit faults that can never fire, for any seed, because of the scenario's other settings.
//!
//! Swarm faults are not checked; a run reports those as skipped. Nothing is reported if `[floor]` sets
//! `faults_fired = 0`, as every scenario that `shrink` writes does.

use std::collections::BTreeSet;

use super::Scenario;
use crate::error::LoadError;
use crate::fault::{ClientFault, Fault, FaultRule, Group, Target, Trigger};
use crate::reader::Section;

/// A problem and its remedy.
type Problem = (&'static str, &'static str);

/// Reports a fault that has no clients to affect, exceeds the fault budget, or waits for an impossible trigger.
pub(super) fn check(root: &Section<'_>, scenario: &Scenario) -> Result<(), LoadError> {
    if scenario.floor.faults_fired == Some(0) {
        return Ok(());
    }
    let sections = root.sections("fault")?;
    for (section, rule) in sections.iter().zip(&scenario.faults) {
        let steps = section.sections("then")?;
        for (section, rule) in std::iter::once(section).chain(&steps).zip(rule.steps()) {
            let lacks = [("kind", watchers(scenario, rule)), ("after", trigger(scenario, rule))];
            for (key, lack) in lacks {
                if let Some((problem, remedy)) = lack {
                    return Err(section.complain(key, problem).remedy(remedy).into());
                }
            }
        }
    }
    copies(&sections, scenario)
}

/// Reports a watch client fault that lacks watchers, or lacks a second member to reconnect to.
fn watchers(scenario: &Scenario, rule: &FaultRule) -> Option<Problem> {
    let Scenario { traffic, swarm, members, .. } = scenario;
    // `[swarm]` redraws the `evidence` setting, which may add a permanent watcher on each member.
    let unwatched = !traffic.evidence && traffic.watchers.most() == 0 && swarm.is_none();
    match rule.fault {
        Fault::Client(ClientFault::SlowWatcher | ClientFault::ReconnectElsewhere) if unwatched => {
            Some((
                "this fault affects watch clients, but the scenario has no watchers",
                "raise `watchers` in [traffic], or remove the fault",
            ))
        }
        Fault::Client(ClientFault::ReconnectElsewhere) if members.most() == 1 => Some((
            "this fault moves watchers to another member, but there is only one",
            "raise `members` in [cluster], or remove the fault",
        )),
        _ => None,
    }
}

/// Reports a fault that waits for a probe that is never reached during the traffic. Directed tests reach some of these
/// probes, but they run after the traffic, when no fault can start.
fn trigger(scenario: &Scenario, rule: &FaultRule) -> Option<Problem> {
    let Scenario { traffic, cluster, swarm, faults, members, .. } = scenario;
    let may_come = |word: &str| {
        // A fault that waits for the same trigger cannot be the one that causes it.
        let brings = |step: &FaultRule| step.fault.word() == word && step.after != rule.after;
        faults.iter().flat_map(FaultRule::steps).any(brings)
            || swarm.as_ref().is_some_and(|swarm| swarm.draws(word))
    };
    let compacts = traffic.compact_every_ns.max_ns > 0
        || cluster.retention_s.most() > 0
        || scenario.tape.iter().flat_map(|it| &it.steps).any(|it| it.op == "compact");
    match rule.after.as_ref().and_then(Trigger::probe)? {
        "snapshot sent" if members.most() == 1 => Some((
            "the fault waits for a snapshot to be sent, but there is only one member",
            "raise `members` in [cluster], or use another trigger",
        )),
        "compaction applied" if !compacts && !may_come("compact") => Some((
            "the fault waits for a compaction, but compaction is disabled",
            "raise `compact_every` in [traffic], or add a `compact` fault",
        )),
        "member added"
            if !["replace_member", "retire_member", "add_member"].into_iter().any(may_come) =>
        {
            Some((
                "the fault waits for a new member, but no fault adds one",
                "add a `replace_member` or `retire_member` fault",
            ))
        }
        "state defragmented" if !may_come("defragment") => Some((
            "the fault waits for a defragmentation, but no fault starts one",
            "add a `defragment` fault",
        )),
        _ => None,
    }
}

/// Reports faults that together exceed the fault budget. A repair frees budget, so only overlapping faults add up.
/// Only faults with a specific member as target and without a trigger are considered.
fn copies(sections: &[Section<'_>], scenario: &Scenario) -> Result<(), LoadError> {
    if scenario.unrestricted {
        return Ok(());
    }
    let members = scenario.members.most();
    let most = (members - 1) / 2;
    let mut earlier = Vec::new();
    for (section, rule) in sections.iter().zip(&scenario.faults) {
        let Target::Group(Group::Member(number)) = rule.target else { continue };
        if !rule.fault.kind().damages || rule.after.is_some() {
            continue;
        }
        let (from_ns, until_ns) =
            (rule.at.min_ns, rule.at.max_ns.saturating_add(rule.lasts.max_ns));
        earlier.push((number, from_ns, until_ns));
        let overlapping =
            earlier.iter().filter(|(_, from, until)| *from <= until_ns && from_ns <= *until);
        let damaged: BTreeSet<_> = overlapping.map(|(number, ..)| *number).collect();
        if damaged.len() as u64 > most {
            let problem = format!(
                "these faults would damage the data of {} of {members} members, but the limit is {most} at a \
                 time, so one of them would be skipped",
                damaged.len()
            );
            return Err(section
                .complain("target", problem)
                .remedy("leave time for a repair between them, or set `unrestricted = true` at the top level")
                .into());
        }
    }
    Ok(())
}
