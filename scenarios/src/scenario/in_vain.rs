//! Written faults that the rest of the file keeps from happening, whatever the seed.
//!
//! What a swarm draws is not looked at: a run counts it as skipped. Nothing is reported where the floor
//! says `faults_fired = 0`, as in every scenario that `shrink` writes.

use std::collections::BTreeSet;

use super::Scenario;
use crate::error::LoadError;
use crate::fault::{ClientFault, Fault, FaultRule, Group, Target, Trigger};
use crate::reader::Section;

/// What is wrong, and what to do.
type Lack = (&'static str, &'static str);

/// Reports a fault that finds nobody to strike, no copy to damage, or waits for what never comes.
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

/// What a fault of watching clients lacks.
fn watchers(scenario: &Scenario, rule: &FaultRule) -> Option<Lack> {
    let Scenario { traffic, swarm, members, .. } = scenario;
    // A swarm draws `evidence` anew.
    let unwatched = !traffic.evidence && traffic.watchers.most() == 0 && swarm.is_none();
    match rule.fault {
        Fault::Client(ClientFault::SlowWatcher | ClientFault::ReconnectElsewhere) if unwatched => {
            Some((
                "this fault strikes watching clients, and nobody watches",
                "raise `watchers` in [traffic], or remove the fault",
            ))
        }
        Fault::Client(ClientFault::ReconnectElsewhere) if members.most() == 1 => Some((
            "watchers are to go on at another member, and there is only one",
            "raise `members` in [cluster], or remove the fault",
        )),
        _ => None,
    }
}

/// Why the probe that a fault waits for is never reached. The trials of a run reach some of them, but
/// only after the traffic, when no fault begins.
fn trigger(scenario: &Scenario, rule: &FaultRule) -> Option<Lack> {
    let Scenario { traffic, cluster, swarm, faults, members, .. } = scenario;
    let may_come = |word: &str| {
        // One that waits for the same is never the first.
        let brings = |step: &FaultRule| step.fault.word() == word && step.after != rule.after;
        faults.iter().flat_map(FaultRule::steps).any(brings)
            || swarm.as_ref().is_some_and(|swarm| swarm.draws(word))
    };
    let compacts = traffic.compact_every_ns.max_ns > 0 || cluster.retention_s.most() > 0;
    match rule.after.as_ref().and_then(Trigger::probe)? {
        "snapshot sent" if members.most() == 1 => Some((
            "the fault waits for a snapshot to be sent, and there is only one member",
            "raise `members` in [cluster], or wait for something else",
        )),
        "compaction applied" if !compacts && !may_come("compact") => Some((
            "the fault waits for a compaction, and nothing compacts",
            "raise `compact_every` in [traffic], or add a fault `compact`",
        )),
        "member added" if !may_come("replace_member") && !may_come("retire_member") => Some((
            "the fault waits for a new member, and no fault adds one",
            "add a fault `replace_member` or `retire_member`",
        )),
        "state defragmented" if !may_come("defragment") => Some((
            "the fault waits for a defragmentation, and no fault asks for one",
            "add a fault `defragment`",
        )),
        _ => None,
    }
}

/// Reports faults that together damage too many copies. A repair frees a copy, so only faults whose
/// times overlap count together. Only those count that name their member and wait for nothing.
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
                "the faults would damage {} of {members} copies, and {most} may be damaged at a \
                 time: one of them would never happen",
                damaged.len()
            );
            return Err(section
                .complain("target", problem)
                .remedy("leave time for a repair between them, or say `unrestricted = true` above all tables")
                .into());
        }
    }
    Ok(())
}
