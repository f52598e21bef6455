//! The rules of faults that a run has, and those that its swarm drew in vain.

use mettle_scenarios::Scenario;
use mettle_scenarios::fault::{Fault, FaultRule, ImageFault};

use super::moments::MOMENTS;
use crate::stream::Streams;

/// The faults that are written, and those that the swarm draws.
pub(super) fn rules(scenario: &Scenario, members: u32, streams: Streams) -> Vec<FaultRule> {
    let (kept, _) = with_witnesses(drawn(scenario, members, streams));
    scenario.faults.iter().cloned().chain(kept).collect()
}

/// The words of the faults that the swarm draws and that are impossible in this run.
pub(super) fn dropped(scenario: &Scenario, members: u32, streams: Streams) -> Vec<String> {
    let (kept, left_out) = with_witnesses(drawn(scenario, members, streams));
    let unfit = kept.iter().filter(|rule| !rule.fits(members));
    unfit.chain(&left_out).map(|rule| rule.fault.word().to_owned()).collect()
}

fn drawn(scenario: &Scenario, members: u32, streams: Streams) -> Vec<FaultRule> {
    let Some(swarm) = &scenario.swarm else { return Vec::new() };
    swarm.faults(members, scenario.duration_ns, MOMENTS, &streams)
}

/// A disk that is set back is found out by peers that remember, so nothing else may strike them (`fault/witness`).
/// Where a seed drew such a fault first, that is the run's only one; elsewhere it could not happen, and is left out.
/// Answers the rules that are kept, and those that are left out.
fn with_witnesses(mut drawn: Vec<FaultRule>) -> (Vec<FaultRule>, Vec<FaultRule>) {
    let sets_back =
        |rule: &FaultRule| matches!(rule.fault, Fault::Image(ImageFault::Rollback { .. }));
    let (mut kept, left_out) = if drawn.first().is_some_and(sets_back) {
        let others = drawn.split_off(1);
        (drawn, others)
    } else {
        drawn.into_iter().partition(|rule| !sets_back(rule))
    };
    // What the others wait for need not happen.
    if let Some(first) = kept.first_mut() {
        first.after = None;
    }
    (kept, left_out)
}

#[cfg(test)]
mod tests {
    use mettle_server::probe::NAMES;

    use super::*;

    #[test]
    fn a_drawn_rule_is_possible_or_dropped() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/swarm/damage.toml");
        let swarm = mettle_scenarios::load(path.as_ref(), NAMES).unwrap();
        let mut all = Vec::new();
        for streams in (1..200).map(Streams::new) {
            let possible = rules(&swarm, 3, streams).iter().filter(|rule| rule.fits(3)).count();
            let words = dropped(&swarm, 3, streams);
            let wanted = swarm.faults.len() + drawn(&swarm, 3, streams).len();
            assert_eq!(possible + words.len(), wanted);
            all.extend(words);
        }
        assert!(all.iter().any(|word| word == "rollback"));
    }
}
