//! Threads, locks, clocks and entropy.
#![allow(unsafe_code, reason = "calls libc as a C program would")]

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, mpsc};
use std::thread::{available_parallelism, scope, sleep, spawn};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::program::{failure, program, scenario};

#[test]
fn clocks_are_simulated() {
    program(1, |_| {
        let (begun, wall) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH)?);
        assert_eq!(wall.as_secs(), 1_767_225_600);
        sleep(Duration::from_secs(3));
        let (_sender, silent) = mpsc::channel::<()>();
        silent.recv_timeout(Duration::from_secs(2)).unwrap_err();
        assert_eq!(begun.elapsed().as_millis(), 5000);
        while begun.elapsed() < Duration::from_millis(5005) {}
        assert_eq!(available_parallelism()?.get(), 2);
        Ok(())
    })
    .run();
}

#[test]
fn a_clock_fault_reaches_only_its_node() {
    let fault = "[[fault]]\nkind = 'clock_offset'\ntarget = 'm2'\nat = '1s'\nfor = '5s'\nby = '100s'\nway = 'ahead'";
    program(3, |node| {
        let before = SystemTime::now();
        sleep(Duration::from_secs(2));
        assert_eq!(before.elapsed()?.as_secs(), if node.id() == 2 { 102 } else { 2 });
        Ok(())
    })
    .scenario(&scenario(3, fault))
    .run();
}

#[test]
fn the_seed_decides_the_schedule_and_the_entropy() {
    let sim = program(1, |_| {
        let order = Mutex::new(Vec::new());
        scope(|scope| {
            for number in 0..6 {
                let order = &order;
                scope.spawn(move || order.lock().unwrap().push(number));
            }
        });
        panic!("{order:?} | {}", RandomState::new().hash_one(0))
    });
    let run = |seed| failure(sim.clone().seeds(seed..seed + 1).shrink_for(Duration::ZERO)).reason;
    let reasons = [0, 1, 2, 3].map(run);
    assert_eq!(run(0), reasons[0]);
    let (orders, hashes): (BTreeSet<_>, BTreeSet<_>) =
        reasons.iter().filter_map(|it| it.split_once('|')).unzip();
    assert!(orders.len() > 1 && hashes.len() == 4, "{reasons:?}");
}

#[test]
fn the_locks_of_c_programs_work() {
    static mut LOCK: libc::pthread_mutex_t = libc::PTHREAD_MUTEX_INITIALIZER;
    static mut SIGNAL: libc::pthread_cond_t = libc::PTHREAD_COND_INITIALIZER;
    program(1, |_| {
        let (begun, now) = (Instant::now(), SystemTime::now().duration_since(UNIX_EPOCH)?);
        let after = |seconds| libc::timespec { tv_sec: now.as_secs() as i64 + seconds, tv_nsec: 0 };
        // SAFETY: the statics are initialized, and only these functions touch them.
        unsafe {
            libc::pthread_mutex_lock(&raw mut LOCK);
            let other = spawn(|| {
                libc::pthread_mutex_lock(&raw mut LOCK);
                libc::pthread_cond_signal(&raw mut SIGNAL);
                libc::pthread_mutex_unlock(&raw mut LOCK)
            });
            sleep(Duration::from_secs(1));
            assert_eq!(libc::pthread_cond_timedwait(&raw mut SIGNAL, &raw mut LOCK, &after(9)), 0);
            assert_eq!(
                libc::pthread_cond_timedwait(&raw mut SIGNAL, &raw mut LOCK, &after(4)),
                libc::ETIMEDOUT
            );
            assert_eq!(other.join().unwrap(), 0);
        }
        assert!((3999..=4000).contains(&begun.elapsed().as_millis()));
        Ok(())
    })
    .run();
}

#[test]
fn the_threads_and_descriptors_of_a_killed_node_end() {
    static STARTS: AtomicU32 = AtomicU32::new(0);
    let fault = "[[fault]]\nkind = 'kill'\nat = '1s'\nfor = '1s'";
    program(1, |node| {
        let start = STARTS.fetch_add(1, Ordering::Relaxed) + 1;
        let _ports = (
            std::net::TcpListener::bind(node.addr(80))?,
            std::net::UdpSocket::bind(node.addr(53))?,
        );
        spawn(move || {
            loop {
                assert_eq!(STARTS.load(Ordering::Relaxed), start, "a killed thread runs");
                sleep(Duration::from_millis(100));
            }
        });
        sleep(Duration::from_secs(3));
        assert_eq!(start, 2);
        Ok(())
    })
    .scenario(&scenario(1, fault))
    .run();
}

#[test]
fn a_panic_fails_the_run_even_if_it_would_be_caught() {
    let found = failure(program(1, |_| {
        spawn(|| panic!("\x1b[31mred")).join().unwrap_err();
        Ok(())
    }));
    assert!(found.check == "no_panic" && found.reason.contains("red; at "), "{found}");
    assert!(!found.to_string().contains('\x1b'));
    let log = std::fs::read_to_string(found.report.join("log.txt")).unwrap();
    assert!(log.contains("a_panic_fails_the_run"), "{log}");
}

#[test]
fn an_abort_fails_the_run() {
    assert_eq!(
        failure(program(1, |_| std::process::abort())).reason,
        "m1 panicked: the process aborted"
    );
}

#[test]
fn a_node_that_exits_or_may_panic_is_restarted() {
    static STARTS: AtomicU32 = AtomicU32::new(0);
    program(1, |_| match STARTS.fetch_add(1, Ordering::Relaxed) {
        0 | 1 => std::process::exit(3),
        2 => Err("an error".into()),
        3 => panic!("allowed"),
        _ => Ok(()),
    })
    .allow_panics()
    .allow_exits()
    .run();
}

#[test]
fn a_node_that_keeps_exiting_makes_no_progress() {
    let found = failure(program(1, |_| Err("bad header".into())));
    assert!(
        found.check == "converge" && found.reason.starts_with("m1 does not stay up: bad header"),
        "{found}"
    );
}

#[test]
fn a_node_that_stays_behind_makes_no_progress() {
    let found = failure(program(3, |node| {
        node.set_applied(if node.id() == 2 { 4 } else { 9 });
        Ok(())
    }));
    assert!(
        found.reason.starts_with("m2 does not catch up: it has applied 4, and m3 9"),
        "{found}"
    );
}

#[test]
fn a_run_starts_after_the_ordinary_threads_sleep() {
    // Stands for libtest's own threads on a busy machine. A lock that it shares with the run would lose wakeups.
    static IS_ASLEEP: AtomicU32 = AtomicU32::new(0);
    spawn(|| {
        let begun = Instant::now();
        while begun.elapsed() < Duration::from_millis(200) {}
        IS_ASLEEP.store(1, Ordering::Relaxed);
        loop {
            std::thread::park();
        }
    });
    program(1, |_| {
        assert_eq!(IS_ASLEEP.load(Ordering::Relaxed), 1);
        Ok(())
    })
    .run();
}
