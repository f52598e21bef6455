//! What the harness can see of a run, and that looking changes nothing.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::sync::OnceLock;
use std::time::Duration;

use mettle_libc::{Config, ThreadStack, World, current_host, scheduling_point};
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::trace::{Keep, RECENT, Trace};

use crate::world::{M1, M2, config, expect, idle, in_children, note, run, second, sleep_ms, start};

#[test]
fn stacks_show_where_threads_wait_and_add_no_event() {
    static STACKS: OnceLock<Vec<ThreadStack>> = OnceLock::new();
    let [plain, inspected] = in_children(|variant| {
        run(config(0), async move |world| {
            start(world, M1, || {
                sleep_ms(250);
                std::thread::Builder::new().name("flusher".into()).spawn(idle).unwrap();
                loop {
                    sleep_ms(300);
                }
            })
            .await;
            if variant == 1 {
                STACKS.set(world.stacks(M1)).unwrap();
            }
            second(world).await;
            note(world.trace.hash());
        });
        STACKS.get().into_iter().flatten().for_each(note);
    });
    let [hash, main, flusher] = &inspected[..] else { panic!("{inspected:?}") };
    assert_eq!(*hash, plain[0]);
    assert!(main.starts_with("thread \"m1\" waits in clock_nanosleep since 0.85"), "{main}");
    assert!(flusher.starts_with("thread \"flusher\" waits in futex since 0.25"), "{flusher}");
    assert!(
        matches!(flusher.lines().collect::<Vec<_>>()[..], [_, first, second] if first.contains("park") && second.contains("idle")),
        "{flusher}"
    );
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_spinning_thread_shows_its_stack() {
    fn allocate_for_ever() {
        loop {
            std::hint::black_box(vec![0u8; 5000]);
        }
    }
    let [notes] = in_children(|_| {
        let main = |world| async move { start(&world, M2, allocate_for_ever).await };
        note(World::run(config(0), Duration::from_secs(1), main).unwrap_err());
    });
    assert!(
        notes[0].starts_with("m2: a thread made no system call")
            && notes[0].contains("allocate_for_ever"),
        "{notes:?}"
    );
}

#[test]
fn a_kept_trace_moves_no_allocation() {
    let [plain, kept] = in_children(|variant| {
        let trace = Trace::new(if variant == 0 { Keep::Nothing } else { Keep::Everything });
        run(Config { trace: trace.clone(), ..config(0) }, async |world| {
            start(world, M1, || {
                for len in 1..50 {
                    std::fs::write(len.to_string(), "x").unwrap();
                    // Only the offset in the page, because a sandbox may insist on address randomization.
                    note(vec![1u8; len * 40].leak().as_ptr() as usize % 4096);
                }
            })
            .await;
        });
        if variant == 1 {
            let lines = trace.take_lines();
            assert_eq!(lines.len() as u64, trace.events());
            assert_eq!(lines[lines.len() - RECENT..], trace.recent());
        }
    });
    assert_eq!(plain, kept);
}

#[test]
fn a_kill_hits_a_scheduling_point_exactly() {
    static REACHED: OnceLock<u64> = OnceLock::new();
    scheduling_point();
    assert_eq!(current_host(), None);
    expect(&["m2"], async |world| {
        let inner = world.clone();
        world.start(M2, move || {
            scheduling_point();
            note(current_host().unwrap());
            REACHED.set(inner.now_ns()).unwrap();
            inner.notify();
            scheduling_point();
            "passed the point".to_owned()
        });
        world.wait(1_000_000, |_| REACHED.get().is_some()).await;
        assert_eq!((REACHED.get(), current_host()), (Some(&world.now_ns()), None));
        world.kill(M2);
        second(world).await;
    });
}

#[test]
fn sixty_four_nodes_have_names_addresses_and_disks() {
    let [notes] = in_children(|_| {
        run(config(0), async |world| {
            for member in Member::all(64) {
                world.start(Host::Member(member), move || {
                    let listener = TcpListener::bind((Host::Member(member).ip(), 80)).unwrap();
                    std::fs::File::create_new("own").unwrap();
                    sleep_ms(100);
                    write!(
                        TcpStream::connect((member.later(1, 64).to_string(), 80)).unwrap(),
                        "{member}"
                    )
                    .unwrap();
                    let text = std::io::read_to_string(listener.accept().unwrap().0).unwrap();
                    sleep_ms(300);
                    text
                });
            }
            second(world).await;
        });
    });
    for member in Member::all(64) {
        assert!(
            notes.contains(&format!("{} Returned: {member}", member.later(1, 64))),
            "{notes:?}"
        );
    }
}

#[test]
fn a_full_log_keeps_its_end_after_one_warning() {
    fn print_20_mib() {
        for number in 0..320 {
            let line = format!("{number}{}\n", " ".repeat(64 << 10));
            std::io::stderr().write_all(line.as_bytes()).unwrap();
        }
    }
    let [notes] = in_children(|_| {
        let main = |world| async move { start(&world, M1, print_20_mib).await };
        let (_, log) = World::run(config(0), Duration::from_secs(10), main).unwrap();
        assert!(log.iter().map(|line| line.text.len()).sum::<usize>() <= 8 << 20);
        log.iter().map(|line| &line.text[..30]).map(str::trim).for_each(note);
    });
    let (warning, kept) = notes.split_first().unwrap();
    assert!(warning.starts_with("WARN: the log passed 8 MiB") && kept.len() >= 60, "{notes:?}");
    assert_eq!(kept, (320 - kept.len()..320).map(|it| it.to_string()).collect::<Vec<_>>());
}
