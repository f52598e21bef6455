//! Panics and crashes end their process, and the run goes on.

use std::hint::black_box;
use std::os::fd::AsRawFd as _;
use std::panic::{catch_unwind, resume_unwind, set_hook, take_hook};
use std::thread::spawn;

use mettle_libc::Exit;

use crate::world::{
    EXITS, M1, config, expect, idle, in_children, note, run, second, sleep_ms, start,
};

fn panic_in_a_task() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(runtime.spawn(async { panic!("task {}", black_box(1)) })).unwrap_err();
}

#[test]
fn no_hook_hides_a_panic() {
    let expected = [
        "m1 Panicked: task 1; at ",
        "m1 Panicked: task 1",
        "m1 Panicked: task 1",
        "m1 Panicked: logged",
    ];
    expect(&expected, async |world| {
        let hooks: [fn(); 4] = [
            || {
                let earlier = take_hook();
                set_hook(Box::new(move |panic| earlier(panic)));
            },
            || set_hook(Box::new(|_| ())),
            || drop(take_hook()),
            || {
                set_hook(Box::new(|_| {
                    eprintln!("logged");
                    idle();
                }));
            },
        ];
        for install in hooks {
            install();
            start(world, M1, panic_in_a_task).await;
        }
    });
}

#[test]
fn a_hook_that_exits_is_a_panic() {
    expect(&["m1 Panicked"], async |world| {
        world.unwind_panics();
        start(world, M1, || {
            set_hook(Box::new(|_| std::process::exit(0)));
            panic_in_a_task();
        })
        .await;
    });
}

#[test]
fn a_hook_that_never_lets_a_panic_unwind_is_an_escape() {
    expect(&["escape: a thread has panicked"], async |world| {
        world.unwind_panics();
        set_hook(Box::new(|_| idle()));
        start(world, M1, panic_in_a_task).await;
        second(world).await;
    });
}

#[test]
fn unwinding_without_a_panic_is_control_flow() {
    expect(&["m1 Returned"], async |world| {
        start(world, M1, || drop(catch_unwind(|| resume_unwind(Box::new(()))))).await;
    });
}

#[test]
fn only_caught_panics_may_unwind() {
    struct Slow;
    impl Drop for Slow {
        fn drop(&mut self) {
            sleep_ms(1);
            note("dropped");
        }
    }
    fn fail() {
        let _slow = Slow;
        panic!("failed");
    }
    let expected = [
        "dropped",
        "m1 Returned",
        "m1 Returned",
        "m1 Panicked: failed",
        "m1 Panicked: failed",
        "2",
    ];
    expect(&expected, async |world| {
        world.unwind_panics();
        for main in
            [|| drop(catch_unwind(fail)), panic_in_a_task, || drop(spawn(fail).join()), fail]
        {
            start(world, M1, main).await;
        }
        note(world.caught_panics());
    });
}

fn recurse(work: fn()) {
    work();
    if black_box(true) {
        recurse(work);
    }
    black_box(());
}

#[test]
fn a_stack_overflow_has_a_stack_wherever_it_happens() {
    let [notes] = in_children(|_| {
        run(config(0), async |world| {
            // SAFETY: the memory is not used.
            let allocate = || _ = black_box(unsafe { libc::calloc(1, 8) });
            for work in [|| (), allocate, || _ = std::time::Instant::now()] {
                world.start(M1, move || {
                    let thread =
                        std::thread::Builder::new().name("deep".into()).stack_size(1 << 16);
                    format!("{:?}", thread.spawn(move || recurse(work)).unwrap().join())
                });
                second(world).await;
            }
        });
        for exit in EXITS.lock().unwrap().iter() {
            let Exit::Panicked(_, stack) = exit else { panic!("{exit:?}") };
            assert!(
                mettle_libc::frames(stack).concat().contains("recurse")
                    && stack.to_string().lines().count() < 400,
                "{stack}"
            );
        }
    });
    assert_eq!(notes, ["m1 Panicked: stack overflow in thread \"deep\""; 3]);
}

fn read_an_empty_file(protection: i32) {
    std::fs::write("empty", "").unwrap();
    let file = std::fs::File::open("empty").unwrap();
    // SAFETY: the read faults, and so never returns.
    unsafe {
        libc::mmap(std::ptr::null_mut(), 1, protection, libc::MAP_PRIVATE, file.as_raw_fd(), 0)
            .cast::<u8>()
            .read_volatile();
    }
}

#[test]
fn an_invalid_access_is_a_crash() {
    expect(&["m1 Panicked: SIGSEGV", "m1 Panicked: SIGBUS"], async |world| {
        start(world, M1, || read_an_empty_file(libc::PROT_NONE)).await;
        start(world, M1, || read_an_empty_file(libc::PROT_READ)).await;
    });
}

#[test]
#[cfg(target_arch = "x86_64")]
fn an_invalid_instruction_is_a_crash() {
    // SAFETY: both instructions fault, and so never return.
    expect(&["m1 Panicked: SIGILL", "m1 Panicked: SIGFPE"], async |world| unsafe {
        start(world, M1, || std::arch::asm!("ud2", options(noreturn))).await;
        start(world, M1, || std::arch::asm!("div {}", in(reg) 0u64, options(noreturn))).await;
    });
}
