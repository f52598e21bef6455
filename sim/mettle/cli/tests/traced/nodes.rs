//! Isolated nodes of a cluster, and what goes wrong in a single process.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex, mpsc};
use std::time::Instant;

use mettle::Sim;
use tokio::signal::unix::{SignalKind, signal};

use crate::support::{PTRACE, assert_has, brief, error, failure, program, sleep_ms};

const KILL: &str = "kind = 'kill'\nat = '300ms'\nfor = '100ms'";

#[test(needs(PTRACE))]
fn each_start_has_fresh_statics() {
    static STARTS: AtomicU32 = AtomicU32::new(0);
    let sim = program(2, &[KILL], |_| {
        mettle::always!(STARTS.fetch_add(1, Relaxed) == 0);
        Ok(())
    });
    assert_eq!(sim.clone().twice().try_run().unwrap().restarts, 1);
    sim.isolated().allow_shared_wakeups().run();
}

#[test(needs(PTRACE))]
fn a_global_pool_needs_isolation() {
    static POOL: LazyLock<mpsc::Sender<String>> = LazyLock::new(|| {
        let (sender, names) = mpsc::channel();
        std::thread::spawn(move || names.iter().try_for_each(|name| fs::write(name, "")));
        sender
    });
    let sim = program(2, &[], |node| {
        sleep_ms(100 * node.id());
        POOL.send(node.to_string())?;
        sleep_ms(100);
        node.publish("has its file", fs::exists(node.to_string())?);
        Ok(())
    })
    .invariant("has its file", |all: &BTreeMap<u64, bool>| all.values().all(|it| *it));
    failure(
        sim.clone().single_process(),
        &["false on m2", "warning: the nodes share", "remove `.single_process()`"],
    );
    sim.run();
}

#[test(needs(PTRACE))]
fn a_c11_thread_needs_isolation() {
    let sim = program(1, &[], |node| {
        node.publish("result", c11_thread_result());
        Ok(())
    })
    .invariant("result", |all: &BTreeMap<u64, i32>| all.values().all(|result| *result == 7));
    error(sim.clone().single_process(), &["`pthread_create` did not start needs a node without"]);
    sim.twice().run();
}

#[allow(unsafe_code, reason = "calls libc")]
fn c11_thread_result() -> i32 {
    unsafe extern "C" {
        fn thrd_create(thread: &mut libc::pthread_t, main: Main, argument: usize) -> i32;
        fn thrd_join(thread: libc::pthread_t, result: &mut i32) -> i32;
    }
    type Main = extern "C" fn(usize) -> i32;
    extern "C" fn main(argument: usize) -> i32 {
        argument as i32
    }
    let mut thread = 0;
    let mut result = 0;
    // SAFETY: the signatures are those of C11, and only a thread that has started is joined.
    unsafe {
        assert_eq!(thrd_create(&mut thread, main, 7), 0);
        assert_eq!(thrd_join(thread, &mut result), 0);
    }
    result
}

#[test]
fn a_shared_channel_passes_with_a_warning() {
    let (sender, receiver) = mpsc::channel();
    let receiver = Mutex::new(receiver);
    let sim = program(2, &[], move |node| {
        if node.id() == 1 {
            return Ok(receiver.lock().unwrap().recv()?);
        }
        sleep_ms(100);
        Ok(sender.send(())?)
    });
    let warned = sim.clone().single_process().try_run().unwrap();
    assert_has(&warned.to_string(), &["warning: the nodes share", "remove `.single_process()`"]);
    let allowed = sim.allow_shared_wakeups().try_run().unwrap();
    assert!(!allowed.to_string().contains("the nodes share"), "{allowed}");
    assert_eq!(allowed.hash, warned.hash);
}

#[test]
fn shared_nodes_may_wait_for_the_same_lock() {
    static ONCE: LazyLock<()> = LazyLock::new(|| sleep_ms(10));
    static LOCK: Mutex<()> = Mutex::new(());
    let sim = program(3, &[], |_| {
        LazyLock::force(&ONCE);
        let _guard = LOCK.lock();
        sleep_ms(10);
        Ok(())
    });
    let summary = sim.single_process().try_run().unwrap();
    assert!(!summary.to_string().contains("the nodes share"), "{summary}");
}

#[test(needs(PTRACE))]
fn a_paused_node_answers_late() {
    program(2, &["kind = 'pause'\ntarget = 'm1'\nat = '100ms'\nfor = '500ms'"], |node| {
        if node.id() == 1 {
            return Ok(TcpListener::bind(node.addr(80))?.accept()?.0.write_all(b"x")?);
        }
        sleep_ms(200);
        let begun = Instant::now();
        TcpStream::connect("m1:80")?.read_exact(&mut [0])?;
        assert!((390..450).contains(&begun.elapsed().as_millis()));
        Ok(())
    })
    .run();
}

#[test(needs(PTRACE))]
fn a_stop_reaches_only_its_node() {
    let cluster = Sim::cluster(3, async |node| {
        node.set_leader(node.id() == 2);
        node.set_applied(7);
        match node.id() {
            1 => node.stopping().await,
            _ => _ = signal(SignalKind::terminate())?.recv().await,
        }
        Ok(())
    });
    let faults = [
        "kind = 'stop'\ntarget = 'm1'\nat = '100ms'\nfor = '100ms'",
        "kind = 'stop'\ntarget = 'leader'\nat = '500ms'\nfor = '100ms'",
    ];
    let summary = brief(cluster.without_model(), 3, &faults).try_run().unwrap();
    assert_eq!((summary.stops, summary.restarts), (2, 2));
}

#[test(needs(PTRACE))]
fn a_fault_starts_at_a_probe() {
    program(1, &["kind = 'kill'\nafter = 'probe:between'\nfor = '100ms'"], |_| {
        if fs::create_dir("before").is_ok() {
            mettle::probe!("between");
            fs::create_dir("after")?;
        }
        assert!(!fs::exists("after")?);
        Ok(())
    })
    .run();
}

#[test(needs(PTRACE))]
fn a_node_has_only_the_given_variables_and_files() {
    const MANIFEST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    for level in ["info", "debug"] {
        let sim = program(1, &[], move |_| {
            assert!(std::env::var("LEVEL")? == level && std::env::var("PATH").is_err());
            assert!(fs::read_to_string(MANIFEST)?.starts_with("[package]"));
            Ok(())
        });
        sim.env("LEVEL", level).allow_reading(MANIFEST).run();
    }
    error(program(1, &[], |_| Ok(())).single_process().env("LEVEL", "info"), &["`.env()` is for"]);
}

#[test(needs(PTRACE))]
fn a_failure_before_the_simulation_is_not_the_systems() {
    fs::read("Cargo.toml").expect("a fixture");
    error(program(1, &[], |_| Ok(())), &["did not reach its simulation", "a fixture"]);
}

#[test(needs(PTRACE))]
fn a_misuse_has_no_verdict() {
    let sim = program(1, &[], |_| Err(mettle::buggify!("odd", f64::NAN).to_string().into()));
    error(sim, &["the probability is NaN"]);
}
