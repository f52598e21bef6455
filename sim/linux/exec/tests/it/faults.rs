//! Frozen threads, and connections that catch up.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::IoSlice;
use std::rc::Rc;
use std::task::Waker;

use mettle_testing::test;
use mettle_world::host::Host;
use mettle_world::net::Answer;

use crate::programs::command;
use crate::world::{PTRACE, SECOND, World, member};

const HOST: Host = member(1);

fn running(name: &str, seed: u64) -> World {
    let mut world = World::new(seed);
    world.start(HOST, command(name));
    world.run_for(SECOND / 10);
    world
}

fn freeze_and_thaw(seed: u64) -> (String, u128) {
    let (mut world, is_frozen) = (running("workers", seed), Rc::new(Cell::new(false)));
    let flag = is_frozen.clone();
    let freeze = world.process(HOST).freeze_thread(move || flag.set(true));
    world.run_for(SECOND);
    assert!(is_frozen.get());
    let other = world.distinct_lines(HOST, SECOND / 10);
    drop(freeze);
    assert_eq!(world.distinct_lines(HOST, SECOND / 10), "ab");
    (other, world.trace.hash())
}

#[test(needs(PTRACE))]
fn the_seed_freezes_one_thread_and_the_other_goes_on() {
    let others: BTreeSet<_> = (1..=8).map(|seed| freeze_and_thaw(seed).0).collect();
    assert_eq!(Vec::from_iter(others), ["a", "b"]);
    assert_eq!(freeze_and_thaw(1), freeze_and_thaw(1));
}

#[test(needs(PTRACE))]
fn a_freeze_can_be_cancelled_wakes_an_idle_process_and_may_outlive_it() {
    let mut world = running("workers", 1);
    drop(world.process(HOST).freeze_thread(|| panic!("it was cancelled")));
    let [first, second] = [(); 2].map(|()| {
        let freeze: Box<dyn Send> = Box::new(world.process(HOST).freeze_thread(|| {}));
        world.run_for(SECOND);
        freeze
    });
    assert_eq!(world.distinct_lines(HOST, SECOND), "");
    drop(first);
    assert_eq!(world.distinct_lines(HOST, SECOND / 10).len(), 1);
    drop((world, second));
}

/// Returns the reads of two connections that carried `abc` and `xyz`, and were closed, during a pause.
fn catch_up(seed: u64) -> Vec<String> {
    let mut world = running("readers", seed);
    // Any running process lets the kernel fill the paused one's sockets.
    if seed.is_multiple_of(2) {
        world.start(member(3), command("workers"));
    }
    let peer = world.net.boot(member(2));
    let ends = [(); 2].map(|()| match world.net.with(|net, now| net.answer(now, peer, HOST, 1)) {
        Ok(Answer::Accepted(end, _)) => end,
        _ => panic!("refused"),
    });
    world.run_for(SECOND / 10);
    let mut paused = world.tasks.remove(&HOST).unwrap();
    for (end, text) in ends.into_iter().zip([b"abc", b"xyz"]) {
        for byte in text.chunks(1) {
            world.net.with(|net, now| net.write(now, end, &[IoSlice::new(byte)], Waker::noop()));
            world.run_for(SECOND / 100);
        }
        world.net.with(|net, now| net.shut(now, end));
    }
    world.run_for(SECOND / 10);
    paused.process.catch_up_unevenly(SECOND);
    paused.process.catch_up_unevenly(SECOND / 20);
    world.tasks.insert(HOST, paused);
    let begun_ns = world.clocks.now_ns();
    let reads = world.output(HOST);
    assert!(world.clocks.now_ns() - begun_ns < SECOND / 10);
    reads
}

#[test(needs(PTRACE))]
fn connections_catch_up_gradually_completely_and_in_a_seeded_order() {
    let mut orders = BTreeSet::new();
    for mut reads in (1..=8).map(catch_up) {
        orders.insert(reads.concat());
        reads.sort_by_key(|it| it.as_str() >= "x");
        assert_eq!(reads, ["a", "b", "c", "x", "y", "z"]);
    }
    assert!(orders.contains("abcxyz") && orders.contains("xyzabc"), "{orders:?}");
}
