//! The `stop` fault.

use mettle::{Cluster, Sim};
use tokio::signal::unix::{SignalKind, signal};

use crate::systems::{Cache, fails, idle, ms, short};

const STOP: &str = "{ kind = 'stop', target = 'm1', at = '900ms', every = '1s', for = '10ms' }";

fn stopped(cluster: Cluster, nodes: u32) -> Sim {
    short(cluster.without_model().blocking_final_check(|_| Ok(())), nodes, STOP)
}

#[test]
fn an_engine_is_dropped_after_its_last_call() {
    let sim = Sim::engine::<Cache>(3).keys(2).blocking_script("beside", |context| {
        while !context.time_is_up() {
            context.with_engine(|_: &Cache| std::thread::sleep(ms(130)));
        }
        Ok(())
    });
    let summary = short(sim.clone(), 1, STOP).twice().try_run().unwrap();
    assert!(summary.stops == 2 && summary.unknown == 0 && summary.operations > 30, "{summary}");
    fails(short(sim, 1, &STOP.replace("stop", "kill")), "linearizability", &[]);
}

#[test]
fn several_nodes_stop_without_a_signal() {
    let cluster = Sim::cluster(2, async |node| Ok(tokio::spawn(node.stopping()).await?));
    assert_eq!(stopped(cluster, 2).try_run().unwrap().stops, 2);
}

#[test]
fn one_node_handles_sigterm() {
    let cluster = Sim::cluster(1, async |_| {
        signal(SignalKind::terminate())?.recv().await.ok_or("closed".into())
    });
    assert_eq!(stopped(cluster, 1).try_run().unwrap().stops, 2);
}

#[test]
fn a_stop_without_a_handler_checks_nothing() {
    let summary = stopped(Sim::processes(2, |_| idle()), 2).try_run().unwrap();
    assert!(summary.stops == 0 && summary.to_string().contains("neither SIGTERM"), "{summary}");
}

#[test]
fn a_stop_must_end_in_time() {
    let sim = stopped(
        Sim::processes(1, |node| {
            node.wait_for_stop();
            idle()
        }),
        1,
    )
    .stop_within(ms(4000));
    fails(sim.clone(), "graceful_stop", &["m1 does not stop", "after 4 s", "idle"]);
    assert_eq!(sim.clone().allow_hangs().try_run().unwrap().waived, 1);
    let paused = short(sim, 1, &format!("{STOP}, {{ kind = 'pause', at = '1s' }}"));
    let summary = paused.try_run().unwrap().to_string();
    assert!(summary.contains("another fault disturbed it") && summary.contains("delayed_stop ×"));
}

#[test]
fn a_stop_must_not_fail() {
    let cluster = Sim::processes(2, |node| {
        node.wait_for_stop();
        Err("cannot drain".into())
    });
    fails(stopped(cluster, 2), "graceful_stop", &["cannot drain"]);
}

#[test]
fn a_fault_explains_only_a_stop_that_times_out() {
    let cluster = Sim::processes(2, |node| {
        node.wait_for_stop();
        Err(if node.id() == 1 { "the handover timed out" } else { "cannot drain" }.into())
    });
    let sim = stopped(cluster, 2);
    fails(sim.clone(), "graceful_stop", &["timed out"]);
    let disturbed = |stop: &str| {
        let pause = "{ kind = 'pause', target = 'all', at = '500ms', for = '100ms' }";
        short(sim.clone(), 2, &format!("{pause}, {stop}"))
    };
    assert!(disturbed(STOP).try_run().unwrap().to_string().contains("exit_stop_timeout"));
    fails(disturbed(&STOP.replace("m1", "m2")), "graceful_stop", &["cannot drain"]);
}
