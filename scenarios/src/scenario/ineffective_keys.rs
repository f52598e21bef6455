//! Warns of keys that the scenario's other settings leave without effect for every seed.

use super::Scenario;
use crate::error::LoadError;
use crate::reader::Section;
use crate::swarm::Feature;

/// Whether a condition holds, the keys that it leaves without effect, and the condition in words.
type Rule = (bool, &'static str, &'static str);

/// Warns of each such key in the scenario's own file. Inherited keys serve other scenarios too.
pub(super) fn check(root: &Section<'_>, scenario: &Scenario) -> Result<(), LoadError> {
    // `shrink` copies the settings of the original run next to its recorded workload.
    if scenario.is_shrunk() {
        return Ok(());
    }
    for (holds, paths, reason) in
        [of_workload(scenario), of_script(scenario), of_cluster(scenario)].concat()
    {
        for path in paths.split_whitespace().filter(|_| holds) {
            warn(root, path, reason)?;
        }
    }
    Ok(())
}

fn warn(section: &Section<'_>, path: &str, reason: &str) -> Result<(), LoadError> {
    if let Some((table, rest)) = path.split_once('.') {
        return section.section(table, table)?.map_or(Ok(()), |inner| warn(&inner, rest, reason));
    }
    if section.sets(path) {
        section.warn(
            section
                .complain(path, format!("`{path}` has no effect, because {reason}"))
                .remedy(format!("change that setting, so that `{path}` takes effect")),
        );
    }
    Ok(())
}

fn of_workload(Scenario { traffic, swarm, tape, .. }: &Scenario) -> Vec<Rule> {
    let unwatched =
        traffic.watchers.most() == 0 && tape.as_ref().is_none_or(|it| it.watches.is_empty());
    let has_access =
        traffic.access || swarm.as_ref().is_some_and(|it| it.permille(Feature::Access) > 0);
    vec![
        (
            traffic.weights.lease == 0,
            "traffic.calls.holders_permille traffic.longest_ttl_s",
            "the weight of `lease` is 0",
        ),
        (
            traffic.rate.least() > 0 && unwatched,
            "traffic.calls.racing_permille",
            "`rate` selects an open loop and `watchers` is 0",
        ),
        (unwatched, "traffic.watch traffic.watch_for", "`watchers` is 0"),
        (
            traffic.key_space.hot_permille.most() == 0,
            "traffic.key_space.hot_keys",
            "`hot_permille` is 0",
        ),
        (
            traffic.calls.json_permille.least() == 1000,
            "traffic.calls.gzip_permille",
            "every client uses JSON",
        ),
        (!has_access, "limits.signed_tokens limits.token_ttl_s", "`access` is off"),
        (swarm.is_some(), "traffic.evidence traffic.compact_ahead", "a swarm draws it"),
    ]
}

fn of_script(Scenario { traffic, tape, .. }: &Scenario) -> Vec<Rule> {
    let reason = "the workload is not drawn";
    let is_all_scripted = tape.is_some() && traffic.cache_clients.most() == 0 && !traffic.access;
    let generator = "traffic.key_space traffic.values traffic.watch traffic.watch_for traffic.together \
                     traffic.longest_ttl_s traffic.calls.hurried_permille traffic.calls.abandoned_permille \
                     traffic.calls.readers_permille traffic.calls.holders_permille";
    vec![
        (tape.is_some(), generator, reason),
        // A weight for leases also selects the final checks of leases.
        (tape.is_some() && traffic.weights.lease == 0, "traffic.weights", reason),
        (is_all_scripted, "traffic.keys", reason),
        (is_all_scripted && traffic.calls.racing_permille.most() == 0, "traffic.pace", reason),
    ]
}

fn of_cluster(Scenario { members, cluster, limits, network, traffic, .. }: &Scenario) -> Vec<Rule> {
    vec![
        (
            cluster.retention_s.least() > 0 && traffic.compact_every_ns.max_ns > 0,
            "traffic.compact_every",
            "`retention` makes the members compact",
        ),
        (
            limits.wal_batch_bytes.most() < limits.append_bytes.least(),
            "limits.wal_batch_bytes",
            "a batch may always hold `append_bytes`",
        ),
        (members.most() < 2, "network.round_trip_ab", "no member is in region B"),
        (
            members.most() < 3,
            "network.round_trip_ac network.round_trip_bc",
            "no member is in region C",
        ),
        (network.latency.tail_permille.most() == 0, "network.tail", "`tail_permille` is 0"),
    ]
}
