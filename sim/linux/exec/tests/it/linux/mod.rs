//! Differential tests of the calls that need a process of their own. Each guest runs on the real kernel and on the
//! simulated one, and must print the same.
#![allow(
    clippy::cast_lossless,
    clippy::cast_ptr_alignment,
    clippy::wildcard_imports,
    reason = "the guests are written as in C"
)]

/// Prints an expression with its value.
macro_rules! show {
    ($($value:expr),+ $(,)?) => {{
        $(println!("{} = {:?}", stringify!($value), $value);)+
    }};
}

/// Prints a call with its result or its error.
macro_rules! call {
    ($($call:expr),+ $(,)?) => {{
        $(println!("{} = {:?}", stringify!($call), super::outcome($call as i64));)+
    }};
}

mod aio;
mod channels;
mod containers;
mod locks;
mod machine;
mod processes;
mod sharing;

use std::io;

use mettle_testing::test;

use crate::programs::command;
use crate::world::{PTRACE, World, member};

/// Runs the guest of this name, if there is one.
pub(crate) fn run(name: &str) -> bool {
    let guests = [
        aio::GUESTS,
        channels::GUESTS,
        containers::GUESTS,
        locks::GUESTS,
        machine::GUESTS,
        processes::GUESTS,
        sharing::GUESTS,
    ]
    .concat();
    let guest = guests.into_iter().find(|it| it.0 == name);
    // SAFETY: a guest has one thread, and passes only pointers to its own variables.
    guest.map(|(_, main)| unsafe { main() }).is_some()
}

type Guest = (&'static str, unsafe fn());

fn outcome(result: i64) -> Result<i64, String> {
    if result == -1 { Err(io::Error::last_os_error().to_string()) } else { Ok(result) }
}

/// Runs `main` in a new process, which exits with its result.
unsafe fn fork(main: impl FnOnce() -> i32) -> libc::pid_t {
    // SAFETY: the caller has one thread.
    unsafe {
        let child = libc::fork();
        if child == 0 {
            libc::_exit(main());
        }
        child
    }
}

/// Returns the status of a child.
fn wait(child: libc::pid_t) -> i32 {
    let mut status = 0;
    // SAFETY: the pointer is valid.
    assert_eq!(unsafe { libc::waitpid(child, &raw mut status, 0) }, child);
    status
}

/// Blocks these signals, and returns their set.
fn block(signals: &[i32]) -> libc::sigset_t {
    // SAFETY: zeroes are an empty set.
    unsafe {
        let mut set = std::mem::zeroed();
        for signal in signals {
            libc::sigaddset(&raw mut set, *signal);
        }
        libc::sigprocmask(libc::SIG_BLOCK, &raw const set, std::ptr::null_mut());
        set
    }
}

fn compare(guests: &[Guest]) {
    for (name, _) in guests {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut real = std::process::Command::new(std::env::current_exe().unwrap());
        let real = real.args(["--guest", name]).current_dir(&directory).output().unwrap();
        let expected = String::from_utf8_lossy(&real.stdout);
        assert!(real.status.success() && !expected.is_empty(), "{name}: {real:?}");
        for seed in 0..3 {
            // SAFETY: the call has no arguments.
            let mut guest = command(name).user(unsafe { libc::geteuid() });
            for path in ["/usr", "/bin", "/lib", "/lib64"] {
                guest = guest.mount(path, path);
            }
            let lines = World::new(seed).run(member(1), guest);
            let differences = lines.iter().zip(expected.lines()).filter(|(a, b)| a != b);
            let differences: Vec<_> = differences.collect();
            assert!(differences.is_empty(), "{name}, simulated and real: {differences:#?}");
            assert_eq!(lines.len(), expected.lines().count(), "{name}: {lines:#?}");
        }
    }
}

#[test(needs(PTRACE))]
fn the_machine_is_as_on_linux() {
    compare(machine::GUESTS);
}

#[test(needs(PTRACE))]
fn asynchronous_io_is_as_on_linux() {
    compare(aio::GUESTS);
}

#[test(needs(PTRACE), slow)]
fn the_calls_of_entry_points_are_as_on_linux() {
    compare(containers::GUESTS);
}

#[test(needs(PTRACE))]
fn processes_are_as_on_linux() {
    compare(processes::GUESTS);
}

#[test(needs(PTRACE))]
fn shared_memory_and_timer_signals_are_as_on_linux() {
    compare(sharing::GUESTS);
}

#[test(needs(PTRACE))]
fn futexes_and_semaphores_are_as_on_linux() {
    compare(locks::GUESTS);
}

#[test(needs(PTRACE))]
fn passed_descriptors_named_pipes_and_notifications_are_as_on_linux() {
    compare(channels::GUESTS);
}
