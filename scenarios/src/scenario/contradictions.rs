//! Detects settings in different tables that contradict each other, so that no run can pass.

use super::Scenario;
use crate::error::{Diagnostic, LoadError};
use crate::reader::Section;
use crate::settings::Count;
use crate::time::{MILLISECOND, written};

/// Reports the first requirement that no seed can meet.
pub(super) fn check(root: &Section<'_>, scenario: &Scenario) -> Result<(), LoadError> {
    let Scenario { cluster, network, traffic, floor, swarm, duration_ns, .. } = scenario;
    let complain = |table: &str, key: &str, problem: String| -> Result<Diagnostic, LoadError> {
        Ok(match root.section(table, table)? {
            Some(section) => section.complain(key, problem),
            None => root.complain(table, problem),
        })
    };
    let election_ns = cluster.election_ms.least() * MILLISECOND;
    // A scripted workload can pass without a leader, because by default none of its operations has to succeed.
    if election_ns >= *duration_ns && scenario.tape.is_none() {
        let (election, whole) = (written(election_ns), written(*duration_ns));
        let problem = format!(
            "no leader can be elected before {election}, but the traffic lasts only {whole}"
        );
        return Err(complain("cluster", "election", problem)?
            .remedy("lower `election`, or raise `duration` in [traffic]")
            .into());
    }
    let round_trip_ns = 2 * network.latency.base_ns.min_ns;
    if round_trip_ns >= traffic.deadline_ns.max_ns {
        let (round_trip, deadline) = (written(round_trip_ns), traffic.deadline_ns);
        let problem =
            format!("a round trip takes at least {round_trip}, but the deadline is {deadline}");
        return Err(complain("network", "base", problem)?
            .remedy("lower `base`, or raise `deadline` in [traffic]")
            .into());
    }
    // A fault that is possible in a small cluster is also possible in a larger one, so check only the largest.
    let members = scenario.members.most() as u32;
    if let Some(swarm) = swarm.as_ref().filter(|swarm| swarm.has_no_possible_fault(members)) {
        let key = if swarm.only.is_empty() { "without" } else { "only" };
        let problem = format!("[swarm] allows no fault that is possible at cluster size {members}");
        return Err(complain("swarm", key, problem)?
            .remedy("raise `members` in [cluster], or allow more faults in [swarm]")
            .into());
    }
    let most_faults = most_faults(scenario);
    if let Some(wanted) = floor.faults_fired.filter(|wanted| *wanted > most_faults) {
        let problem =
            format!("`faults_fired` is {wanted}, but at most {most_faults} faults can fire");
        return Err(complain("floor", "faults_fired", problem)?
            .remedy("lower `faults_fired`, or add faults")
            .into());
    }
    let unwatched = !traffic.evidence && traffic.watchers.most() == 0 && swarm.is_none();
    if unwatched && floor.watch_events.is_some_and(|wanted| wanted > 0) {
        let problem = "`watch_events` requires events, but the scenario has no watchers".to_owned();
        return Err(complain("floor", "watch_events", problem)?
            .remedy("write `watch_events = 0`, or raise `watchers` in [traffic]")
            .into());
    }
    let wanted = |count: &Count| floor.traffic.contains_key(count.word());
    let idle = |count: Count| Some((count, count.lacks(traffic)?));
    if let Some((count, key)) = Count::ALL.into_iter().filter(wanted).find_map(idle) {
        let problem = format!("`{}` stays at 0 because `{key}` is 0", count.word());
        return Err(complain("floor", "traffic", problem)?
            .remedy(format!("raise `{key}` in [traffic], or remove this minimum"))
            .into());
    }
    Ok(())
}

/// Rejects a name in `not_examined` that is not one of the `known` checks.
pub(super) fn guarantees(root: &Section<'_>, known: &[&str]) -> Result<(), LoadError> {
    let Some(floor) = root.section("floor", "[floor]")? else { return Ok(()) };
    let names = floor.strings("not_examined")?.unwrap_or_default();
    match names.iter().find(|name| !known.contains(&name.value)) {
        Some(name) => Err(floor.unknown_word("check", name, known)),
        None => Ok(()),
    }
}

/// Returns the maximum number of faults that can fire in a run.
fn most_faults(scenario: &Scenario) -> u64 {
    let written = scenario.faults.iter().map(|rule| {
        let repeats = rule.every.map_or(1, |every| scenario.duration_ns / every.min_ns.max(1) + 1);
        rule.steps().count() as u64 * repeats.min(rule.times.unwrap_or(u64::MAX))
    });
    let drawn = scenario.swarm.as_ref().map_or(0, |swarm| swarm.faults.most());
    written.sum::<u64>() + drawn
}
