//! Adapts a plan to a scripted workload: adds the clients that it needs, and lowers the run's required activity.

use mettle_checker::CHECKERS;
use mettle_scenarios::settings::{Floor, FloorRule, Traffic};
use mettle_scenarios::tape::{Step, Tape};

/// Raises the numbers of clients, concurrent calls per client and watchers to what the script `tape` needs.
pub(super) fn cover(traffic: &mut Traffic, tape: &Tape) {
    for step in tape.steps.iter().filter(|step| step.is_of_keys()) {
        traffic.clients = traffic.clients.max(u64::from(step.name.client));
        // An open loop creates lanes on demand.
        if traffic.rate == 0 {
            traffic.depth = traffic.depth.max(u64::from(step.name.lane) + 1);
        }
    }
    for step in tape.steps.iter().filter(|step| step.is_cache()) {
        let index = step.name.client.saturating_sub(Step::CACHE_CLIENTS.start);
        traffic.cache_clients = traffic.cache_clients.max(u64::from(index) + 1);
    }
    for watch in &tape.watches {
        traffic.watchers = traffic.watchers.max(u64::from(watch.watcher) + 1);
    }
}

/// Returns the minimum activity of a plan in which `faults` faults must fire. A scripted workload can be arbitrarily
/// short, so only the scenario's explicit minimums apply to it.
pub(super) fn floor(rule: &FloorRule, faults: usize) -> Floor {
    let mut floor = rule.of(faults, false);
    floor.ok_operations = rule.ok_operations.unwrap_or(0);
    if floor.not_examined.is_empty() {
        floor.not_examined = CHECKERS.map(str::to_owned).into();
    }
    floor
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::{Plan, parse};

    use super::*;

    fn plan(floor: &str) -> Plan {
        let text = format!(
            "title = 't'\nwhy = 'w'\n[cluster]\n[[fault]]\nkind = 'kill'\n\
             [[operation]]\nat = '2s'\nname = '7l2.1'\nput = {{ key = 'a' }}\n\
             [[watch]]\nat = '1s'\nwatcher = 5\nwatch = {{ request = {{ key = 'a' }} }}\n{floor}"
        );
        super::super::plan(&parse("x", "x", &text, &[]).unwrap(), 1, &[], &[])
    }

    #[test]
    fn the_plan_has_every_client_that_a_script_uses() {
        let Plan { traffic, tape, .. } = plan("");
        assert_eq!((traffic.clients, traffic.depth, traffic.watchers), (7, 3, 6));
        assert_eq!(tape.map(|tape| (tape.steps.len(), tape.watches.len())), Some((1, 1)));
    }

    #[test]
    fn a_script_requires_only_its_faults_and_explicit_minimums() {
        let default = plan("").floor;
        assert_eq!((default.ok_operations, default.faults_fired, default.watch_events), (0, 1, 0));
        assert_eq!(default.not_examined, CHECKERS);
        let own =
            plan("[floor]\nok_operations = 1\nwatch_events = 2\nnot_examined = ['header']").floor;
        assert_eq!((own.ok_operations, own.watch_events), (1, 2));
        assert_eq!(own.not_examined, ["header"]);
    }
}
