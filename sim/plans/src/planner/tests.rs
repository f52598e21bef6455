//! Tests what the shipped swarms draw.

use std::path::Path;

use mettle_scenarios::time::MILLISECOND;

use super::*;

const PROBES: &[&str] = &["log truncated"];
const SWARMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/swarm");

fn plans(path: &Path, seeds: u64) -> Vec<Plan> {
    let swarm = mettle_scenarios::load(path, PROBES).unwrap();
    (0..seeds).map(|seed| plan(&swarm, seed, &[], PROBES)).collect()
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn every_pair_of_features_meets_in_one_swarm() {
    type Has = fn(&Plan) -> bool;
    let features: [(&str, usize, Has); 10] = [
        ("arbiter", 20, |it| it.arbiter().is_some()),
        ("replicas", 12, |it| it.voters() < it.members),
        ("regions", 10, |it| it.network.round_trip_ab_ns > 0),
        ("access", 25, |it| it.traffic.access),
        ("proxy", 25, |it| it.has_target(Group::PROXY)),
        ("caches", 20, |it| it.has_target(Group::CACHE)),
        ("maintenance", 30, Plan::has_maintenance),
        ("found", 13, |it| it.faults.iter().any(|it| it.fault.word() == "found")),
        ("redb", 10, |it| it.limits.redb == 1),
        ("client faults", 28, |it| it.faults.iter().any(|it| it.target.groups()[0].is_client())),
    ];
    let plans = plans(&Path::new(SWARMS).join("everything.toml"), 600);
    for (name, percent, has) in features {
        let with = || plans.iter().filter(|plan| has(plan));
        assert!((with().count() / 6).abs_diff(percent) <= 5, "{name}: {} of 600", with().count());
        assert!(with().any(|plan| !directed_tests(plan).is_empty()), "{name}");
        for (other, _, has_other) in features {
            assert!(with().any(has_other), "{name} never meets {other}");
        }
    }
    assert!((1..=7).all(|size| plans.iter().any(|plan| plan.members == size)));
}

#[test]
fn every_swarm_draws_valid_plans_that_end_quietly() {
    let files = mettle_scenarios::catalog::below(SWARMS.as_ref()).unwrap();
    for plan in files.iter().flat_map(|file| plans(file, 4)) {
        assert_eq!(Plan::parse("p", &plan.print(), PROBES).as_ref(), Ok(&plan));
        assert!(plan.arbiter().is_none_or(|number| number >= 3 && !plan.is_replica(number)));
        assert!(plan.cluster.election_ms >= topology::least_election_ms(&plan.network));
        let recovery_ns = plan.service.recovery * plan.cluster.election_ms * MILLISECOND;
        let healed_ns = plan.duration_ns / 100 * (100 - quiet::CHECKED_PERCENT) - recovery_ns;
        for fault in &plan.faults {
            let latest_ns =
                fault.start.as_ref().map_or(fault.at_ns, |it| it.until_ns + it.delay_ns);
            assert!(latest_ns + fault.duration_ns <= healed_ns, "{}: {fault:?}", plan.scenario);
        }
    }
}

#[test]
fn each_aimed_fault_has_its_cause_before_the_random_faults() {
    let text = "title = 't'\nwhy = 'w'\ncluster.members = 3\ntraffic.duration = '20s'\n[swarm]\n\
                only = ['pause', 'move_leader']\nfaults = 0\naimed = 3\nleft_out_permille = 0\nunrest_permille = 1000";
    let probes = &["consensus leadership handed over", "snapshot sent"];
    let swarm = mettle_scenarios::parse("x", "x", text, probes).unwrap();
    let mut waiters = 0;
    for plan in (0..50).map(|seed| plan(&swarm, seed, &[], probes)) {
        let first_random = plan.faults.iter().find(|it| it.id == IDS_PER_RULE).unwrap();
        for fault in &plan.faults {
            let Some(probe) = fault.trigger().and_then(|it| it.probe()) else { continue };
            assert_eq!(probe, probes[0], "no allowed fault causes a snapshot");
            let is_cause = |it: &&PlannedFault| {
                it.fault.word() == "move_leader" && it.start.is_none() && it.at_ns > fault.at_ns
            };
            let cause = plan.faults.iter().find(is_cause).unwrap();
            assert!(cause.at_ns < first_random.at_ns, "{:?}", plan.faults);
            waiters += 1;
        }
    }
    assert!(waiters > 10, "{waiters}");
}

#[test]
fn some_plans_have_only_the_directed_tests_that_they_list() {
    for key in
        ["traffic.access = true", "fault = [{ kind = 'save_backup' }]", "service.recovery = 1"]
    {
        let text = format!("title = 't'\nwhy = 'w'\n{key}\nservice.trials = true\n[cluster]");
        let listed = plan(&mettle_scenarios::parse("x", "x", &text, &[]).unwrap(), 1, &[], &[]);
        assert_ne!(directed_tests(&listed), []);
        assert_eq!(directed_tests(&Plan { directed_tests: None, ..listed }), []);
    }
}
