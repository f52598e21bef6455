//! Exit statuses, and signals from the harness.

use std::process::exit;

use mettle_world::host::{ClientNumber, Host};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use crate::signals::{count, handled, mask};
use crate::world::{M1, M2, expect, idle, note, second, sleep_ms, start};

async fn terminate(world: &mettle_libc::World, host: Host) {
    assert!(world.terminate(host));
    second(world).await;
}

fn with_tokio() {
    let listen = async { signal(SignalKind::terminate()).unwrap().recv().await };
    let runtime = Runtime::new().unwrap();
    runtime.block_on(runtime.spawn(listen)).unwrap();
}

fn with_a_static_flag() {
    count(libc::SIGTERM, 0).unwrap();
    while handled() == 0 {
        sleep_ms(100);
    }
}

#[test]
fn every_exit_has_its_code() {
    expect(&["m1 Code(3)", "m1 Code(0)", "m1 Code(255)"], async |world| {
        for main in [|| exit(3), || exit(0), || exit(-1)] as [fn(); 3] {
            start(world, M1, main).await;
        }
    });
}

#[test]
fn the_default_action_ends_one_process_once_it_runs() {
    expect(&["resumed", "m1 Signal(15): terminated by SIGTERM"], async |world| {
        start(world, M1, idle).await;
        start(world, M2, idle).await;
        world.set_paused(M1, true);
        terminate(world, M1).await;
        note("resumed");
        world.set_paused(M1, false);
        second(world).await;
        assert!(!world.terminate(M1));
    });
}

#[test]
fn sigwait_works_on_several_nodes() {
    expect(&["m2 Code(15)"], async |world| {
        // SAFETY: the information is optional.
        let main = || {
            exit(unsafe {
                libc::sigwaitinfo(&mask(libc::SIG_BLOCK, libc::SIGTERM), std::ptr::null_mut())
            })
        };
        start(world, M1, main).await;
        start(world, M2, main).await;
        terminate(world, M2).await;
    });
}

fn stop_tokio_repeatedly() {
    expect(&["m1 Returned"; 4], async |world| {
        start(world, Host::Client(ClientNumber::traffic(1)), || {
            Runtime::new().unwrap().block_on(std::future::pending::<()>());
        })
        .await;
        for _ in 0..4 {
            start(world, M1, with_tokio).await;
            terminate(world, M1).await;
            start(world, M1, with_tokio).await;
            world.kill(M1);
        }
    });
}

#[test]
fn tokio_stops_gracefully_after_restarts() {
    stop_tokio_repeatedly();
}

#[test]
fn the_test_may_have_its_own_runtime() {
    Runtime::new().unwrap().block_on(async { stop_tokio_repeatedly() });
}

fn stop_one_of_two(main: fn(), expected: &str) {
    expect(&[expected], async move |world| {
        start(world, M1, main).await;
        start(world, M2, main).await;
        terminate(world, M1).await;
    });
}

#[test]
fn listeners_of_two_nodes_are_an_escape() {
    stop_one_of_two(with_tokio, "escape: SIGTERM could also reach m2");
}

#[test]
fn a_flag_of_two_nodes_is_an_escape() {
    stop_one_of_two(with_a_static_flag, "escape: SIGTERM also reaches m2");
}

#[test]
fn a_flag_that_survives_a_restart_is_an_escape() {
    expect(&["m1 Returned", "escape: the process exits while a static"], async |world| {
        start(world, M1, with_a_static_flag).await;
        terminate(world, M1).await;
        start(world, M1, with_a_static_flag).await;
    });
}

#[test]
fn a_signal_that_an_inherited_handler_loses_is_an_escape() {
    expect(&["escape: the process has not stopped"], async |world| {
        start(world, M1, with_tokio).await;
        world.kill(M1);
        start(world, M1, idle).await;
        terminate(world, M1).await;
    });
}
