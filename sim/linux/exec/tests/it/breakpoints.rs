//! Functions by name, and breakpoints at them.

use std::cell::Cell;
use std::rc::Rc;

use mettle_exec::{Function, find_functions};
use mettle_testing::needs::which;
use mettle_testing::test;
use mettle_world::host::Host;
use mettle_world::member::Member;

use crate::etcd::{etcdctl, start_cluster};
use crate::programs::command;
use crate::world::{PTRACE, SECOND, World, member};

const HOST: Host = member(1);

fn own(names: &[&str]) -> Vec<Function> {
    find_functions(&std::env::current_exe().unwrap(), names).unwrap()
}

fn count_hits(world: &mut World, functions: &[Function]) -> Rc<Cell<usize>> {
    let hits = Rc::new(Cell::new(0));
    let count = hits.clone();
    world.process(HOST).set_breakpoints(functions, move |_| count.update(|it| it + 1)).unwrap();
    hits
}

fn workers() -> World {
    let mut world = World::new(1);
    world.start(HOST, command("workers"));
    world
}

#[test]
fn a_name_matches_whole_parts_at_the_end_of_a_symbol() {
    let names =
        ["_start", "it::programs::say", "process::Process::poll", "world::World::run_until"];
    assert_eq!(own(&names).iter().map(Function::name).collect::<Vec<_>>(), names);
    assert!(own(&["", "grams::say", "it::programs", "malloc"]).is_empty());
    for (path, cause) in [("src", "not a regular file"), ("Cargo.toml", "ELF file")] {
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
        assert!(find_functions(&path, &names).unwrap_err().to_string().ends_with(cause));
    }
}

#[test(needs(PTRACE))]
fn a_thread_freezes_at_its_breakpoint_and_each_call_hits_once() {
    let mut world = workers();
    let hits = count_hits(&mut world, &own(&["programs::say"]));
    while hits.get() < 5 {
        world.run_for(9_000);
    }
    let freeze = world.process(HOST).freeze_thread(|| {});
    world.run_for(SECOND / 200);
    assert_eq!(world.distinct_lines(HOST, SECOND / 10).len(), 1);
    assert_eq!(hits.get(), world.lines(HOST).len() + 1);
    drop(freeze);
    world.run_for(SECOND / 1000);
    assert_eq!(hits.get(), world.lines(HOST).len());
}

#[test(needs(PTRACE))]
fn a_process_that_is_killed_at_a_breakpoint_does_nothing_more() {
    let mut world = workers();
    let (net, disk) = (world.net.clone(), world.disk.clone());
    let kill = move |name: &str| {
        assert_eq!(name, "programs::say");
        disk.kill(Member::new(1));
        net.kill(HOST);
    };
    world.process(HOST).set_breakpoints(&own(&["programs::say"]), kill).unwrap();
    assert_eq!(world.distinct_lines(HOST, SECOND), "");
}

#[test(needs(PTRACE, ETCD, ETCDCTL), slow)]
fn a_stripped_go_program_stops_at_a_method() {
    let world = &mut World::new(1);
    start_cluster(world);
    let error = world.process(HOST).set_breakpoints(&own(&["_start", "programs::say"]), |_| {});
    assert!(error.unwrap_err().to_string().ends_with("from a different executable"));
    let names = ["mvcc.(*storeTxnWrite).put", "vcc.(*storeTxnWrite).put"];
    let hits = count_hits(world, &find_functions(&which("etcd").unwrap(), &names).unwrap());
    for count in 1..=2 {
        etcdctl(world, "--endpoints=m1:2379 put a 1");
        assert_eq!(hits.get(), count);
    }
}
