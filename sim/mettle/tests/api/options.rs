//! The builder's settings, `METTLE_SEEDS`, caught panics, and the quiet period.

use std::process::Command;

use mettle::Sim;

use crate::systems::{Cache, Remote, fails, idle, ms, prints, rejects, serve, short, tool};

#[test]
fn methods_replace_the_keys_of_a_scenario() {
    let scenario =
        "title = 't'\nwhy = 'w'\n[cluster]\nmembers = 1\n[traffic]\nduration = '1s'\npace = '1ms'";
    let sim = Sim::engine::<Cache>(1)
        .single_process()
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
fn each_simulation_of_a_test_has_its_own_captured_values() {
    let sim = |size: u32| {
        let open = move |_: &_| if size < 3 { Ok(()) } else { Err("too large".into()) };
        short(Sim::engine_without_model(open), 1, "").blocking_final_check(|_| Ok(()))
    };
    sim(1).run();
    sim(2).run();
    let found = fails(sim(3), "no_error", &["too large"]);
    tool("replay", &found, "the same as recorded");
}

#[test]
fn the_final_operations_may_take_long_while_they_advance() {
    let summary = short(Sim::engine::<Cache>(1), 1, "").keys(100).try_run().unwrap();
    assert!(summary.seconds > 10.0, "{summary}");
}

#[test]
fn a_written_fault_that_never_fires_does_not_pass() {
    let faults = "{ kind = 'pause', at = '1s', for = '10ms' }, { kind = 'kill', after = 'probe:sync started' }";
    let sim = short(Sim::engine::<Cache>(1), 1, faults);
    rejects(sim, "step 1 of [[fault]] 2 (`kill`) worked in no run");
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
    let sim = Sim::cluster(2, serve)
        .clients::<Remote>(1)
        .single_process()
        .faults("pause")
        .without_buggify();
    let summary = sim.duration(ms(4000)).pace(ms(600)).keys(1).seeds(2..4).try_run().unwrap();
    assert!(summary.faults > 2 && !summary.to_string().contains("not checked"), "{summary}");
}
