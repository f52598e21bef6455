//! Selects the fault rules of a run, and lists the randomly drawn faults that had to be dropped.

use mettle_scenarios::Scenario;
use mettle_scenarios::fault::{Fault, FaultRule, Group, ImageFault, ProcessFault, Target};

use crate::stream::Streams;

/// Returns the scenario's explicit fault rules, followed by those that its swarm draws.
pub(super) fn rules(
    scenario: &Scenario,
    members: u32,
    streams: Streams,
    probes: &[&str],
) -> Vec<FaultRule> {
    let (kept, _) = with_witnesses(drawn(scenario, members, streams, probes));
    scenario.faults.iter().cloned().chain(kept).collect()
}

/// Returns the names of the faults that the swarm drew but that are impossible in this run.
pub(super) fn dropped(
    scenario: &Scenario,
    members: u32,
    streams: Streams,
    probes: &[&str],
) -> Vec<String> {
    let (kept, left_out) = with_witnesses(drawn(scenario, members, streams, probes));
    let unfit = kept.iter().filter(|rule| !rule.fits(members));
    unfit.chain(&left_out).map(|rule| rule.fault.word().to_owned()).collect()
}

fn drawn(scenario: &Scenario, members: u32, streams: Streams, probes: &[&str]) -> Vec<FaultRule> {
    let Some(swarm) = &scenario.swarm else { return Vec::new() };
    let mut rules = swarm.faults(members, scenario.duration_ns, probes, &streams);
    rules.extend(swarm.aimed_faults(
        members,
        scenario.duration_ns,
        probes,
        &streams,
        streams.seed(),
    ));
    rules
}

/// Splits the drawn rules into kept and dropped ones. Detecting a disk rollback or an altered state needs undisturbed
/// peers (`fault::witness`). So such a fault becomes the only one if it is drawn first, and is dropped otherwise.
fn with_witnesses(mut drawn: Vec<FaultRule>) -> (Vec<FaultRule>, Vec<FaultRule>) {
    let sets_back = |rule: &FaultRule| {
        matches!(
            rule.fault,
            Fault::Image(ImageFault::Rollback { .. })
                | Fault::Process(ProcessFault::AlterState { .. })
        )
    };
    let (mut kept, left_out) = if drawn.first().is_some_and(sets_back) {
        let others = drawn.split_off(1);
        (drawn, others)
    } else {
        drawn.into_iter().partition(|rule| !sets_back(rule))
    };
    // Triggers may never fire, so make the first fault unconditional.
    if let Some(first) = kept.first_mut().filter(|it| it.target != Target::Group(Group::Struck)) {
        first.after = None;
    }
    (kept, left_out)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: &[&str] = &["log cut"];

    #[test]
    fn a_drawn_rule_is_possible_or_dropped() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/swarm/damage.toml");
        let swarm = mettle_scenarios::load(path.as_ref(), NAMES).unwrap();
        let mut all = Vec::new();
        for streams in (1..200).map(Streams::new) {
            let possible =
                rules(&swarm, 3, streams, NAMES).iter().filter(|rule| rule.fits(3)).count();
            let words = dropped(&swarm, 3, streams, NAMES);
            let wanted = swarm.faults.len() + drawn(&swarm, 3, streams, NAMES).len();
            assert_eq!(possible + words.len(), wanted);
            all.extend(words);
        }
        assert!(all.iter().any(|word| word == "rollback"));
    }
}
