//! Draws the server's limits that have no scenario key, and lists the limits that a sweep never reached.

mod table;

use mettle_checker::ClusterSettings;
use mettle_scenarios::Plan;
use mettle_server::config::Config;
use mettle_server::flags::visit_bounds;

use crate::executable::is_in_process;
use crate::stream::Streams;
pub(crate) use table::FAULT_WRITES_MAX;
use table::{Drawn, LIMITS, PROBES};

/// Begins the name of each probe that the server's `at_limit!` reports.
const PROBE_PREFIX: &str = "limit ";

/// Returns the value of the limit `name`, if the run lowers it. All members have the same one.
pub(crate) fn lowered(plan: &Plan, name: &str) -> Option<usize> {
    let (_, Drawn::Within(range)) = LIMITS.iter().find(|(it, _)| *it == name)? else { return None };
    let mut stream =
        Streams::new(plan.seed).open(&format!("limit {name}"), crate::salt::of(plan), 0);
    let is_lowered = is_in_process()
        && plan.traffic.weights.has_edge_cases()
        && stream.below(1000) < plan.limits.thresholds_permille;
    let (least, most) = range(plan).filter(|_| is_lowered)?;
    Some(mettle_scenarios::settings::wide(least, most, |low, high| stream.between(low, high))
        as usize)
}

/// Applies the run's lowered limits to a member's configuration.
pub(crate) fn lower(plan: &Plan, config: &mut Config) {
    visit_bounds(&mut config.limits, |flag, accepted, field| {
        if let Some(value) = lowered(plan, flag) {
            *field = value.clamp(*accepted.start(), *accepted.end());
        }
    });
    let requests = of_requests(plan);
    config.max_txn_ops = requests.max_txn_ops;
    config.max_request_bytes = requests.max_request_bytes as usize;
}

/// Returns settings with the limits that Mettle puts on a request.
pub(crate) fn of_requests(plan: &Plan) -> ClusterSettings {
    let lowered = |name| lowered(plan, name);
    let defaults = ClusterSettings::default();
    ClusterSettings {
        max_txn_ops: lowered("max-txn-ops").unwrap_or(defaults.max_txn_ops),
        max_request_bytes: lowered("max-request-bytes")
            .map_or(defaults.max_request_bytes, |it| it as u64),
        ..defaults
    }
}

/// Returns whether a probe serves only a sweep's coverage, so that no fault or request is aimed at it.
#[cfg(madsim)]
pub(crate) fn is_only_counted(probe: &str) -> bool {
    probe.starts_with(PROBE_PREFIX)
        || mettle_server::api::access_refusal_probes().any(|it| it == probe)
}

/// Names the limits that no member reported as reached, given which probes were. A limit that is never drawn comes
/// with the reason.
pub fn unreached(has_probe: impl Fn(&str) -> bool) -> Vec<String> {
    let is_reached = |name| match PROBES.iter().find(|(limit, _)| *limit == name) {
        Some((_, probe)) => has_probe(probe),
        None => has_probe(&format!("{PROBE_PREFIX}{name}")),
    };
    let describe = |(name, drawn): &(&str, Drawn)| match drawn {
        Drawn::Never(reason) => format!("{name} (not drawn: {reason})"),
        _ => (*name).to_owned(),
    };
    LIMITS.iter().filter(|(name, _)| !is_reached(*name)).map(describe).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use mettle_server::limits::Limits;

    use super::*;
    use crate::system::{config, test_plan};

    #[test]
    fn every_limit_of_the_server_is_drawn_or_has_a_reason() {
        let constants = include_str!("../../../../server/src/limits.rs")
            .lines()
            .filter(|it| it.starts_with("pub"));
        let constants =
            constants.filter_map(|line| line.split_once(" const ")?.1.split(':').next());
        let mut all: BTreeSet<&str> = constants.collect();
        all.extend(["max-txn-ops", "max-request-bytes", "max-concurrent-streams"]);
        visit_bounds(&mut Limits::default(), |flag, _, _| {
            all.insert(flag);
        });
        let listed: BTreeSet<&str> = LIMITS.iter().map(|(name, _)| *name).collect();
        assert_eq!(&all ^ &listed, BTreeSet::new(), "update `LIMITS`");
    }

    #[test]
    fn each_key_sets_its_limit_and_the_swarms_draw_it() {
        let swarm = include_str!("../../../../scenarios/swarm/everything.toml");
        for (name, drawn) in LIMITS {
            let Drawn::Key(key) = drawn else { continue };
            assert!(swarm.contains(&format!("\n{key} = [")), "{key}");
            let values = [String::new(), format!("[limits]\n{key} = 100")].map(|text| {
                let (mut config, mut value) =
                    (config(&test_plan(&text), crate::member::Member::first(), 1), 0);
                visit_bounds(&mut config.limits, |flag, _, field| {
                    if flag == *name {
                        value = *field;
                    }
                });
                value
            });
            assert_ne!(values[0], values[1], "{name}");
        }
    }

    #[test]
    fn the_calls_of_a_fault_fit_among_the_waiting_reads() {
        let limit = LIMITS.iter().find(|(name, _)| *name == "bound-waiting-reads");
        let Some((_, Drawn::Within(range))) = limit else { panic!("the limit has no range") };
        let least = |text: &str| range(&test_plan(text)).unwrap().0;
        for (kind, calls) in [("write_burst", 256), ("overload", 256), ("request_burst", 96)] {
            let fault = format!("[[fault]]\nkind = '{kind}'\nat = '1s'");
            assert_eq!(least(&fault), least("") + calls, "{kind}");
        }
    }

    #[test]
    fn the_probes_exist() {
        for (_, probe) in PROBES {
            let is_refusal = mettle_server::api::refusal_probes().any(|it| it == *probe);
            assert!(is_refusal || mettle_server::probe::is_known(probe), "{probe}");
        }
    }
}
