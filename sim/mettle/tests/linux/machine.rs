//! Ids, limits, priorities, clocks and the standard streams.

use std::io::{self, IsTerminal as _, Write as _};
use std::mem::zeroed;
use std::os::fd::AsFd as _;
use std::os::unix::thread::JoinHandleExt as _;
use std::ptr::null_mut;
use std::thread::{Builder, spawn};

use crate::driver::{checked, snippets};
use crate::world::sleep_ms;

fn clock_ms(clock: libc::clockid_t) -> Result<i64, i32> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the buffer is a live local.
    checked(unsafe { libc::clock_gettime(clock, &raw mut time) })?;
    Ok(time.tv_sec * 1000 + time.tv_nsec / 1_000_000)
}

snippets! { settings_are_as_on_linux:
    umask |_| { libc::umask(0o7027); libc::umask(0o022) }
    priority_is_inherited |_| {
        let nice = || libc::getpriority(libc::PRIO_PROCESS, 0);
        let lowered = move || (libc::setpriority(libc::PRIO_PROCESS, 0, 99), spawn(nice).join().ok());
        spawn(lowered).join().ok()
    }
    affinity |_| {
        let mut set: libc::cpu_set_t = zeroed();
        let empty = checked(libc::sched_setaffinity(0, size_of_val(&set), &raw const set));
        libc::CPU_SET(libc::sched_getcpu() as usize, &mut set);
        libc::sched_setaffinity(0, size_of_val(&set), &raw const set);
        (empty, std::thread::available_parallelism()?)
    }
    thread_name |_| {
        let read = || {
            let mut name = [0u8; 16];
            libc::prctl(libc::PR_GET_NAME, name.as_mut_ptr());
            name
        };
        Builder::new().name("a name of over 15 bytes".into()).spawn(read)?.join().ok()
    }
    descriptor_limit |_| {
        let set = |rlim_cur| checked(libc::setrlimit(libc::RLIMIT_NOFILE, &libc::rlimit { rlim_cur, rlim_max: 200 }));
        let (results, mut limit) = ([set(201), set(50)], zeroed());
        libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit);
        let files: io::Result<Vec<_>> = (0..50).map(|_| std::fs::File::open("/dev/null")).collect();
        (results, limit.rlim_cur, files.err())
    }
}

snippets! { clocks_and_streams_are_as_on_linux:
    sleeping_uses_no_cpu |_| {
        let before = clock_ms(libc::CLOCK_THREAD_CPUTIME_ID).unwrap();
        sleep_ms(100);
        clock_ms(libc::CLOCK_THREAD_CPUTIME_ID).unwrap() - before < 90
    }
    invalid_arguments |_| {
        (clock_ms(99), checked(libc::getrusage(9, &mut zeroed())), checked(libc::getrandom(null_mut(), 0, 64)))
    }
    timed_join |_| {
        let begun = clock_ms(libc::CLOCK_REALTIME).unwrap();
        let until = libc::timespec { tv_sec: begun / 1000 + 60, tv_nsec: 0 };
        libc::pthread_timedjoin_np(spawn(|| sleep_ms(5)).into_pthread_t(), null_mut(), &raw const until)
    }
    empty_input |_| { (io::stdin().is_terminal(), io::read_to_string(io::stdin())?) }
    duplicate_output |_| { std::fs::File::from(io::stderr().as_fd().try_clone_to_owned()?).write(b"text")? }
    close_input |_| { [0, 0].map(|fd| checked(libc::close(fd))) }
    print_a_backtrace |_| { std::backtrace::Backtrace::force_capture().to_string().is_empty() }
}
