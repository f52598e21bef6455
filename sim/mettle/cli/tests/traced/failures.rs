//! Panics, crashes, hangs and escapes of an isolated node, and their stacks.

use std::hint::black_box;

use mettle::Sim;

use crate::support::{PANIC, PTRACE, error, failure, program, sleep_ms};

const CULPRIT: &str = "culprit";

#[inline(never)]
fn culprit(main: fn()) {
    main();
    black_box(());
}

fn isolated(main: fn()) -> Sim {
    program(1, &[], move |_| {
        culprit(main);
        Ok(())
    })
}

#[test(needs(PTRACE), slow)]
fn a_caught_panic_fails_unless_it_is_allowed() {
    let sim = isolated(|| drop(std::panic::catch_unwind(|| panic!("boom"))));
    failure(sim.clone(), &[PANIC, "m1 panicked: boom; at ", CULPRIT]);
    assert_eq!(sim.allow_panics().try_run().unwrap().caught_panics, 1);
}

#[test(needs(PTRACE), slow)]
fn no_hook_hides_a_panic() {
    let sim = isolated(|| {
        std::panic::set_hook(Box::new(|_| {}));
        if std::fs::create_dir("once").is_ok() {
            drop(std::thread::spawn(|| panic!("boom")).join());
        }
    });
    failure(sim.clone(), &[PANIC, "m1 panicked: boom"]);
    assert_eq!(sim.allow_panics().allow_exits().try_run().unwrap().restarts, 1);
}

#[test(needs(PTRACE), slow)]
fn an_abort_is_a_panic() {
    failure(isolated(|| std::process::abort()), &["no_panic", "the process aborted", CULPRIT]);
}

#[test(needs(PTRACE), slow)]
fn a_stack_overflow_is_a_panic() {
    fn recurse() {
        culprit(black_box(recurse));
    }
    failure(isolated(recurse), &["no_panic", "stack overflow"]);
}

#[test(needs(PTRACE), slow)]
fn a_hang_shows_its_stack() {
    failure(isolated(|| sleep_ms(1 << 30)), &["converge", "blocked in clock_nanosleep", CULPRIT]);
}

#[test(needs(PTRACE))]
#[allow(unsafe_code, reason = "the standard library has no such call")]
fn an_escape_shows_its_stack() {
    // SAFETY: the call takes no pointer.
    error(
        isolated(|| _ = unsafe { libc::msgget(libc::IPC_PRIVATE, 0) }),
        &["msgget: system call", CULPRIT],
    );
}

#[test(needs(PTRACE), slow)]
fn an_endless_computation_shows_its_stack() {
    let sim = isolated(|| (0..u64::MAX).for_each(|turn| _ = black_box(turn)));
    error(sim, &["without making a system call", CULPRIT]);
}
