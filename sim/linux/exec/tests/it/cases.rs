//! Small guests, each for one mechanism.

use std::io::IoSlice;
use std::task::{Poll, Waker};

use mettle_exec::{Command, Event, ExitStatus};
use mettle_testing::test;
use mettle_world::disk::{FileClass, Keep};
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::net::{Answer, Read};

use crate::programs::command;
use crate::world::{CLIENT, FAULT, PTRACE, SECOND, World, member};

const HOST: Host = member(1);
const MEMBER: Member = Member::new(1);

fn started(name: &str) -> World {
    let mut world = World::new(1);
    world.start(HOST, command(name));
    world
}

/// Returns a world in which the guest has run for a second.
fn running(name: &str) -> World {
    let mut world = started(name);
    world.run_for(SECOND);
    world
}

fn output_and_hash(name: &str, seed: u64) -> (Vec<String>, u128) {
    let mut world = World::new(seed);
    (world.run(HOST, command(name)), world.trace.hash())
}

#[test(needs(PTRACE))]
fn the_seed_orders_threads() {
    let [first, again, other] = [1, 1, 2].map(|seed| output_and_hash("threads", seed));
    assert_eq!(first, again);
    assert_ne!(first.0, other.0);
}

#[test(needs(PTRACE))]
fn loops_on_memory_and_on_the_clock_end_repeatably() {
    assert_eq!(output_and_hash("spin", 1), output_and_hash("spin", 1));
}

#[test(needs(PTRACE))]
fn a_process_has_its_own_descriptors_and_sees_only_libraries_of_the_real_machine() {
    let mut world = running("relay");
    let machine = command("machine").env("A", "b").file("/opt/given", "text");
    world.run(member(2), machine.file("/etc/app/config", "old"));
    let files = world.machines.files().unwrap();
    let find = |part| files.iter().find(|it| it.path.to_string_lossy().contains(part)).unwrap();
    assert!(files.iter().any(|it| it.path == std::env::current_exe().unwrap()));
    for file in ["/ld-", "/libc.so"].map(find) {
        let hash = twox_hash::XxHash3_128::oneshot(&std::fs::read(&file.path).unwrap());
        assert_eq!(u128::from_str_radix(&file.hash, 16), Ok(hash));
    }
}

#[test(needs(PTRACE))]
fn a_futex_does_not_wake_another_process() {
    running("futex-wait").run(member(2), command("futex-wake"));
}

#[test(needs(PTRACE))]
fn a_handler_restarts_or_interrupts_a_call() {
    let mut world = running("signals");
    for _ in 0..2 {
        world.tasks[&HOST].process.signal(libc::SIGURG);
        world.run_for(SECOND);
    }
    world.tasks[&HOST].process.terminate();
    assert_eq!(world.output(HOST), ["signal 23", "signal 23", "signal 15"]);
}

#[test(needs(PTRACE))]
fn signals_faults_and_panics_end_a_process_as_on_linux() {
    let mut world = running("sleep");
    world.tasks[&HOST].process.terminate();
    assert_eq!(world.wait(HOST), Ok(ExitStatus::Signal(libc::SIGTERM)));
    assert_eq!(started("crash").wait(HOST), Ok(ExitStatus::Signal(libc::SIGSEGV)));
    assert_eq!(started("unknown").wait(HOST), Ok(ExitStatus::Code(101)));
    // Rust's handler recognises the address, on the alternate stack, and aborts.
    let mut world = started("overflow");
    assert_eq!(world.wait(HOST), Ok(ExitStatus::Signal(libc::SIGABRT)));
    assert!(world.lines(HOST).concat().contains("has overflowed its stack"));
}

#[test(needs(PTRACE))]
fn what_is_not_simulated_is_a_named_escape() {
    let escape = started("message-queue").wait(HOST).unwrap_err().to_string();
    assert!(escape.contains("msgget: system call"), "{escape}");
    let mut world = running("futex-wait");
    world.tasks[&HOST].process.signal(libc::SIGSTOP);
    assert!(world.wait(HOST).unwrap_err().reason.starts_with("SIGSTOP"));
}

#[test(needs(PTRACE))]
fn a_bad_command_is_refused_with_its_cause() {
    let world = started("sleep");
    for (host, command, cause) in [
        (HOST, Command::new("/none"), "cannot run \"/none\""),
        (HOST, command("sleep").file("a", ""), "cannot provide \"a\""),
        (HOST, command("sleep").libraries("/none"), "cannot read /none"),
        (HOST, command("sleep"), "m1 must be booted"),
        (member(2), command("sleep"), "m2 must be booted"),
    ] {
        let error = world.machines.spawn(host, command, |_| async {}).err().unwrap().to_string();
        assert!(error.starts_with(cause), "{error}");
    }
}

#[test(needs(PTRACE))]
fn output_arrives_as_bounded_lines() {
    let lines = started("lines").output(HOST);
    assert_eq!(lines.iter().map(String::len).collect::<Vec<_>>(), [1, 0, 16_384, 3_616]);
}

#[test(needs(PTRACE))]
fn a_sleep_follows_a_suspension_and_a_drift() {
    let mut world = running("sleep");
    let paused = world.tasks.remove(&HOST).unwrap();
    world.run_for(20 * SECOND);
    world.clocks.rewind(HOST, SECOND);
    world.tasks.insert(HOST, paused);
    world.run_for(SECOND);
    world.clocks.set_drift(HOST, 1_000_000);
    world.output(HOST);
    assert_eq!(world.clocks.now_ns() / SECOND, 1 + 20 + 1 + 8 / 2);
}

#[test(needs(PTRACE))]
fn dropping_the_future_ends_the_real_and_the_simulated_process() {
    // SAFETY: the call only asks whether this thread has a child.
    let has_child = || unsafe {
        libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG | libc::__WNOTHREAD) != -1
    };
    let mut world = running("sleep");
    assert!(has_child());
    world.tasks.clear();
    assert!(!has_child() && !world.disk.is_running(MEMBER));
}

#[test(needs(PTRACE))]
fn a_process_that_is_killed_at_an_event_does_nothing_more() {
    let mut world = World::new(1);
    let (net, disk) = (world.net.clone(), world.disk.clone());
    let kill = move |event| {
        if event == Event::SyncStarted {
            disk.kill(MEMBER);
            net.kill(HOST);
        }
    };
    world.start(HOST, command("store").on_event(kill));
    world.run_for(20 * SECOND);
    assert_eq!(mapped_start(&world), ".....");
}

#[test(needs(PTRACE))]
fn only_a_power_loss_clears_temporary_files() {
    let mut world = started("temporary");
    assert_eq!(world.output(HOST), ["true"]);
    assert_eq!(world.run(HOST, command("temporary")), ["false"]);
    world.power_loss(HOST, Keep::Everything);
    assert_eq!(world.run(HOST, command("temporary")), ["true"]);
}

#[test(needs(PTRACE))]
fn a_host_without_the_kernel_connects_and_is_connected_to() {
    let mut world = running("relay");
    let (client, waker) = (world.net.boot(CLIENT), Waker::noop());
    world.net.with(|net, now_ns| {
        net.listen(now_ns, client, 2).unwrap();
        let Ok(Answer::Accepted(end, _)) = net.answer(now_ns, client, HOST, 1) else {
            panic!("refused")
        };
        net.write(now_ns, end, &[IoSlice::new(b"x")], waker);
    });
    world.run_for(SECOND);
    world.net.with(|net, now_ns| {
        let Poll::Ready(Ok((end, _))) = net.accept(client, 2, waker) else { panic!("no dial") };
        assert!(matches!(net.read(now_ns, end, 9, waker), Read::Bytes(bytes) if bytes == "x"));
        assert!(matches!(net.answer(now_ns, client, HOST, 1), Ok(Answer::Refused(_))));
    });
}

fn mapped_start(world: &World) -> String {
    String::from_utf8_lossy(&world.disk.copy(MEMBER).files().next().unwrap().1[..5]).into_owned()
}

#[test(needs(PTRACE))]
fn a_store_to_a_mapping_is_an_unsynced_write() {
    for (keep, left) in
        [(None, "abcde"), (Some(Keep::Everything), "abcde"), (Some(Keep::Nothing), "abcd.")]
    {
        let world = running("store");
        keep.map_or_else(|| world.kill(HOST), |keep| world.power_loss(HOST, keep));
        assert_eq!(mapped_start(&world), left, "{keep:?}");
    }
}

#[test(needs(PTRACE))]
fn a_mapping_shows_bit_rot() {
    let mut world = running("rot");
    world.disk.rot(FAULT, MEMBER, FileClass::Any, 1);
    assert_eq!(world.output(HOST), ["1"]);
    assert_eq!(world.disk.effect(FAULT).damaged_reads, 1);
}

#[test(needs(PTRACE))]
fn a_prepared_answer_has_the_result_of_the_call() {
    assert_eq!(output_and_hash("event-loop", 1), output_and_hash("event-loop", 1));
}

#[test(needs(PTRACE))]
fn only_repeated_short_sleeps_get_more_slack() {
    assert_eq!(started("short-sleeps").output(HOST), ["work"]);
}
