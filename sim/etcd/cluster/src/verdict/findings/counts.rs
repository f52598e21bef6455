//! Sums a run's fault counters by kind of fault.

use mettle_reports::verdict::FaultCount;
use mettle_scenarios::kinds::shipped::is_switch;

/// Sums the counters by kind, in order of first appearance in the plan. A fault that the planner dropped counts as
/// skipped and not as armed. The harness's own switches are left out.
pub(super) fn by_kind(planned: &[FaultCount], dropped: &[String]) -> Vec<FaultCount> {
    let skipped = |name| FaultCount { name, armed: 0, fired: 0, effect: 0, skipped: 1 };
    let mut kinds: Vec<FaultCount> = Vec::new();
    for fault in planned.iter().cloned().chain(dropped.iter().cloned().map(skipped)) {
        if let Some(kind) = kinds.iter_mut().find(|kind| kind.name == fault.name) {
            kind.armed += fault.armed;
            kind.fired += fault.fired;
            kind.effect += fault.effect;
            kind.skipped += fault.skipped;
        } else {
            kinds.push(fault);
        }
    }
    kinds.retain(|kind| !is_switch(&kind.name));
    kinds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_fault_is_skipped_and_a_switch_is_no_fault() {
        let count = |name: &str, armed, skipped| FaultCount {
            name: name.to_owned(),
            armed,
            fired: armed,
            effect: armed,
            skipped,
        };
        let dropped = ["rollback", "kill", "rollback"].map(str::to_owned);
        let kinds = by_kind(&["kill", "early_end", "kill"].map(|name| count(name, 1, 0)), &dropped);
        assert_eq!(kinds, [count("kill", 2, 1), count("rollback", 0, 2)]);
    }
}
