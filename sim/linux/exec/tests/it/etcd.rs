//! A cluster of the etcd on `PATH`, with its own client.

use mettle_exec::{Command, ExitStatus};
use mettle_testing::needs::which;
use mettle_testing::test;
use mettle_world::disk::{FileClass, Image, Keep};
use mettle_world::host::Host;
use mettle_world::member::Member;

use crate::world::{CLIENT, PTRACE, SECOND, World, member};

const MEMBERS: [Host; 3] = [member(1), member(2), member(3)];

pub(crate) fn start_cluster(world: &mut World) {
    let cluster = MEMBERS.map(|it| format!("{it}=http://{}:2380", it.ip())).join(",");
    for (host, ip) in MEMBERS.map(|it| (it, it.ip())) {
        let flags = format!(
            "--name={host} --data-dir=/data --initial-cluster={cluster} --logger=zap \
             --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://{ip}:2379 \
             --listen-peer-urls=http://{ip}:2380 --initial-advertise-peer-urls=http://{ip}:2380"
        );
        world.start(host, Command::new(which("etcd").unwrap()).args(flags.split(' ')));
    }
}

pub(crate) fn etcdctl(world: &mut World, args: &str) -> Vec<String> {
    let args = args.split(' ').chain(["--dial-timeout=20s", "--command-timeout=20s"]);
    world.run(CLIENT, Command::new(which("etcdctl").unwrap()).args(args))
}

/// Returns the hash of the trace.
fn put_crash_and_stop(seed: u64) -> u128 {
    let world = &mut World::new(seed);
    start_cluster(world);
    assert_eq!(etcdctl(world, "--endpoints=m1:2379 put a 1"), ["OK"]);
    for host in MEMBERS {
        world.kill(host);
    }
    start_cluster(world);
    assert_eq!(etcdctl(world, "--endpoints=m2:2379 put b 2"), ["OK"]);
    for host in MEMBERS {
        world.power_loss(host, Keep::Nothing);
    }
    start_cluster(world);
    assert_eq!(etcdctl(world, "--endpoints=m3:2379 get a c"), ["a", "1", "b", "2"]);

    world.tasks[&member(3)].process.terminate();
    // After it has stopped, etcd restores the default action and raises the signal again.
    assert_eq!(world.wait(member(3)), Ok(ExitStatus::Signal(libc::SIGTERM)));
    assert!(world.lines(member(3)).iter().any(|line| line.contains("closed etcd server")));

    let state = Image::default().with_files_of(FileClass::State, &world.disk.copy(Member::new(3)));
    assert_eq!(state.files().map(|(path, _)| path).collect::<Vec<_>>(), ["member/snap/db"]);
    world.trace.hash()
}

#[test(needs(PTRACE, ETCD, ETCDCTL), slow)]
fn puts_survive_a_kill_and_a_power_loss_and_the_run_repeats() {
    assert_eq!(put_crash_and_stop(1), put_crash_and_stop(1));
}

/// Time it to measure the speed.
#[test(needs(PTRACE, ETCD, ETCDCTL), slow)]
fn a_cluster_serves_35_puts_a_second_for_a_minute() {
    let world = &mut World::new(1);
    start_cluster(world);
    world.run_for(3 * SECOND);
    world.start(CLIENT, crate::programs::command("etcd-puts"));
    world.run_for(59 * SECOND);
    assert!(world.output(CLIENT)[0].contains(r#""revision":"2101""#));
    println!("{} ns, {:?}", world.clocks.now_ns(), world.machines.totals());
}
