//! Guests that make the calls of entry points, of `tini` and of HAProxy.
#![allow(unsafe_op_in_unsafe_fn, reason = "nearly every line is a system call")]

use std::fs;
use std::ptr::{null, null_mut};

use libc::*;

use super::{Guest, block, wait};

pub(super) const GUESTS: &[Guest] = &[
    ("subreaper", subreaper),
    ("chroot", change_root),
    ("process-limit", process_limit),
    ("cpu-timers", cpu_timers),
    ("other-descriptors", other_descriptors),
    ("unlinked-events", unlinked_events),
];

unsafe fn subreaper() {
    let mut is_set = 0;
    call!(prctl(PR_SET_CHILD_SUBREAPER, 1_u64), prctl(PR_GET_CHILD_SUBREAPER, &raw mut is_set));
    let own = getpid();
    let child = super::fork(|| {
        super::fork(|| {
            while getppid() != own {
                usleep(1000);
            }
            7
        });
        3
    });
    let mut status = 0;
    show!(is_set, wait(child), libc::wait(&raw mut status) > 0, status);
    call!(libc::wait(null_mut()));
}

/// Without root, it compares the error.
unsafe fn change_root() {
    fs::create_dir_all("jail/inner").unwrap();
    fs::write("jail/file", "inside").unwrap();
    call!(chroot(c"/".as_ptr()), chroot(c"jail/file".as_ptr()), chroot(c"missing".as_ptr()));
    if chroot(c"jail".as_ptr()) == 0 {
        call!(chdir(c"/../inner".as_ptr()), access(c"/usr".as_ptr(), F_OK));
        show!(std::env::current_dir(), fs::read_to_string("../../file"));
        show!(wait(super::fork(|| i32::from(fs::exists("/file").unwrap()))));
    }
}

unsafe fn process_limit() {
    let forks = || match libc::fork() {
        0 => _exit(0),
        -1 => super::outcome(-1),
        child => Ok(wait(child).into()),
    };
    call!(setrlimit(RLIMIT_NPROC, &rlimit { rlim_cur: 0, rlim_max: 0 }));
    show!(forks());
    call!(setuid(4321), setfsuid(4321) == getuid() as i32);
    show!(forks());
}

unsafe fn cpu_timers() {
    let signals = block(&[SIGALRM, SIGPROF]);
    let take = || sigtimedwait(&raw const signals, null_mut(), &timespec { tv_sec: 0, tv_nsec: 0 });
    let spin = || std::iter::repeat_with(take).find(|signal| *signal > 0);
    let mut timer = null_mut();
    let mut setting: itimerspec = std::mem::zeroed();
    setting.it_value.tv_nsec = 20_000_000;
    call!(timer_create(CLOCK_THREAD_CPUTIME_ID, null_mut(), &raw mut timer));
    call!(timer_settime(timer, 0, &raw const setting, null_mut()), usleep(100_000), take());
    show!(spin());
    let mut profile: itimerval = std::mem::zeroed();
    profile.it_value.tv_usec = 1000;
    call!(syscall(SYS_setitimer, ITIMER_PROF, &raw const profile, null::<itimerval>()));
    show!(spin());
}

unsafe fn other_descriptors() {
    let mut ends = [0; 2];
    pipe(ends.as_mut_ptr());
    let path = format!("/proc/{}/fd/{}", getpid(), ends[1]);
    let status = wait(super::fork(|| {
        close(ends[1]);
        i32::from(fs::write(&path, "relayed").is_err())
    }));
    let mut bytes = [0_u8; 7];
    show!(status, read(ends[0], bytes.as_mut_ptr().cast(), bytes.len()), bytes);
}

unsafe fn unlinked_events() {
    for mask in [IN_CLOSE_WRITE, IN_CLOSE_WRITE | IN_EXCL_UNLINK] {
        let (events, file) = (inotify_init1(IN_NONBLOCK), fs::File::create("gone").unwrap());
        call!(inotify_add_watch(events, c".".as_ptr(), mask), unlink(c"gone".as_ptr()));
        drop(file);
        let mut bytes = [0_u8; 64];
        call!(read(events, bytes.as_mut_ptr().cast(), bytes.len()));
        show!(&bytes[4..21]);
    }
}
