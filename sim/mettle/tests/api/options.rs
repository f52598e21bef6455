//! The builder's settings, `METTLE_SEEDS`, caught panics, and the quiet period.

use std::process::Command;

use mettle::Sim;

use crate::systems::{Cache, Remote, fails, idle, ms, prints, rejects, serve, short};

#[test]
fn methods_replace_the_keys_of_a_scenario() {
    let scenario =
        "title = 't'\nwhy = 'w'\n[cluster]\nmembers = 1\n[traffic]\nduration = '1s'\npace = '1ms'";
    let sim = Sim::engine::<Cache>(1)
        .duration(ms(5000))
        .pace(ms(500))
        .keys(1)
        .scenario(scenario)
        .seeds(0..1);
    let summary = sim.clone().try_run().unwrap();
    assert!(summary.seconds > 5.0 && (8..20).contains(&summary.operations), "{summary}");
    rejects(sim.clone().keys(0), "the methods of this test");
    rejects(sim.clone().duration(std::time::Duration::MAX), "traffic.duration");
    rejects(sim.pace(ms(0)), "raise `pace`");
}

#[test]
fn an_engine_passes_without_faults() {
    short(Sim::engine::<Cache>(1), 1, "").run();
}

#[test]
fn the_environment_replaces_the_seeds() {
    for (seeds, expected) in
        [("2", "2 runs passed"), ("7..=7", "METTLE_SEEDS=7..8"), ("x", "expected a count")]
    {
        let mut test = Command::new(std::env::current_exe().unwrap());
        prints(test.arg("an_engine_passes_without_faults").env("METTLE_SEEDS", seeds), expected);
    }
}

#[test]
fn a_caught_panic_is_counted_if_it_is_allowed() {
    let main = |_| std::panic::catch_unwind(|| panic!("bad request")).unwrap_or_else(|_| idle());
    let sim =
        short(Sim::processes(1, main).without_model().blocking_final_check(|_| Ok(())), 1, "");
    let summary = sim.clone().allow_panics().try_run().unwrap();
    assert_eq!((summary.caught_panics, summary.restarts), (1, 0));
    fails(sim, "no_panic", &["bad request", "the stack of the panic"]);
}

#[test]
fn a_swarm_leaves_a_cluster_time_to_be_steady() {
    let sim = Sim::cluster(2, serve).clients::<Remote>(1).faults("pause").without_buggify();
    let summary = sim.duration(ms(4000)).pace(ms(600)).keys(1).seeds(2..4).try_run().unwrap();
    assert!(summary.faults > 2 && !summary.to_string().contains("not checked"), "{summary}");
}
