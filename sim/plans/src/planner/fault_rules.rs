//! Selects the fault rules of a run, and lists the randomly drawn faults that had to be dropped.

use mettle_scenarios::Scenario;
use mettle_scenarios::fault::{Fault, FaultRule, Group, ImageFault, ProcessFault, Target, Trigger};

use super::Numbers;
use crate::stream::Streams;

/// The fault rules of one run.
pub(super) struct Rules {
    /// The scenario's explicit rules, followed by those that its swarm draws.
    pub(super) kept: Vec<FaultRule>,
    /// The names of the faults that the swarm drew but that are impossible in this run.
    pub(super) dropped: Vec<String>,
    /// The time that the swarm's rounds add to the traffic.
    pub(super) rounds_ns: u64,
}

impl Rules {
    pub(super) fn draw(
        scenario: &Scenario,
        numbers: &Numbers,
        streams: Streams,
        probes: &[&str],
    ) -> Rules {
        let drawn = drawn(scenario, numbers, streams, probes);
        let (mut kept, mut left_out, is_alone) = with_witnesses(drawn);
        let setup = numbers.setup(scenario);
        let mut is_founded = scenario.faults.iter().any(|rule| rule.fault.word() == "found");
        left_out.extend(kept.extract_if(.., |rule| match rule.fault.word() {
            "found" => std::mem::replace(&mut is_founded, true),
            _ => !setup.allows(rule),
        }));
        left_out.extend(orphans(&mut kept, numbers));
        let swarm = scenario.swarm.as_ref().filter(|_| !is_alone);
        let time = (scenario.duration_ns, probes);
        let rounds_ns = swarm.map_or(0, |it| it.arrange(&mut kept, setup, time, &streams));
        let unfit = kept.iter().filter(|rule| numbers.unmet_need(rule).is_some());
        let dropped = unfit.chain(&left_out).map(|rule| rule.fault.word().to_owned()).collect();
        Rules { kept: scenario.faults.iter().cloned().chain(kept).collect(), dropped, rounds_ns }
    }
}

fn drawn(
    scenario: &Scenario,
    numbers: &Numbers,
    streams: Streams,
    probes: &[&str],
) -> Vec<FaultRule> {
    let Some(swarm) = &scenario.swarm else { return Vec::new() };
    let (members, duration_ns) = (numbers.members, scenario.duration_ns);
    let mut rules = swarm.faults(members, duration_ns, probes, &streams);
    rules.extend(swarm.aimed_faults(members, duration_ns, probes, &streams, streams.seed()));
    rules.extend(swarm.maintenance(numbers.voters(), duration_ns, &streams));
    for process in [Group::PROXY, Group::CACHE] {
        let faults = swarm.client_faults(process, duration_ns, &streams);
        rules.extend(faults.into_iter().filter(|rule| numbers.unmet_need(rule).is_none()));
    }
    rules.extend(swarm.drill(&streams));
    rules.extend(swarm.recovery_faults(members, duration_ns, &streams));
    rules.extend(swarm.kubernetes(duration_ns, &streams));
    let actions = scenario.faults.iter().chain(&rules);
    rules.extend(swarm.role_faults(actions, members, duration_ns, probes, &streams));
    rules
}

/// Removes and returns the rules that wait for a fault which this run lacks.
fn orphans(rules: &mut Vec<FaultRule>, numbers: &Numbers) -> Vec<FaultRule> {
    let possible = rules.iter().filter(|it| numbers.unmet_need(it).is_none());
    let names: Vec<_> = possible.filter_map(|it| it.name.clone()).collect();
    let is_orphan = |it: &mut FaultRule| matches!(&it.after, Some(Trigger::Fault(name)) if !names.contains(name));
    rules.extract_if(.., is_orphan).collect()
}

/// Splits the drawn rules into kept and dropped ones. Detecting a disk rollback or an altered state needs undisturbed
/// peers (`fault::witness`). So such a fault becomes the only one if it is drawn first, and is dropped otherwise.
/// Also returns whether it was first.
fn with_witnesses(mut drawn: Vec<FaultRule>) -> (Vec<FaultRule>, Vec<FaultRule>, bool) {
    let is_maintenance = |rule: &FaultRule| matches!(rule.fault, Fault::Maintenance(_));
    // The operator's checks allow for an unnoticed rollback.
    let has_operator = drawn.iter().any(is_maintenance);
    let sets_back = |rule: &FaultRule| match rule.fault {
        Fault::Image(ImageFault::Rollback { .. }) => !has_operator,
        Fault::Process(ProcessFault::AlterState { .. }) => true,
        _ => false,
    };
    let is_alone = drawn.first().is_some_and(sets_back);
    let (mut kept, left_out) = if is_alone {
        // A drill follows the run, so it disturbs no peer.
        let others: Vec<_> =
            drawn.extract_if(1.., |it| it.fault.word() != "recovery_drill").collect();
        (drawn, others)
    } else {
        drawn.into_iter().partition(|rule| !sets_back(rule))
    };
    // Triggers may never fire, so make the first fault unconditional.
    if let Some(first) = kept.first_mut().filter(|it| it.target != Target::Group(Group::Struck)) {
        first.after = None;
    }
    (kept, left_out, is_alone)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: &[&str] = &["log truncated"];

    #[test]
    fn a_drawn_rule_is_possible_or_dropped() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/swarm/damage.toml");
        let swarm = mettle_scenarios::load(path.as_ref(), NAMES).unwrap();
        let mut all = Vec::new();
        for streams in (1..80).map(Streams::new) {
            let numbers = super::super::numbers(&swarm, streams);
            let Rules { kept, dropped: words, .. } = Rules::draw(&swarm, &numbers, streams, NAMES);
            let possible = kept.iter().filter(|rule| numbers.unmet_need(rule).is_none());
            let mut listed: Vec<&str> = possible.map(|rule| rule.fault.word()).collect();
            listed.extend(words.iter().map(String::as_str));
            for rule in drawn(&swarm, &numbers, streams, NAMES) {
                let at = listed.iter().position(|word| *word == rule.fault.word());
                listed.swap_remove(at.unwrap_or_else(|| panic!("{rule:?} has vanished")));
            }
            let is_aimless =
                |it: &&FaultRule| it.target == Target::Group(Group::Struck) && it.after.is_none();
            assert_eq!(kept.iter().find(is_aimless), None);
            all.extend(words);
        }
        assert!(all.iter().any(|word| word == "rollback"));
    }
}
