//! Guests that share memory, and that get signals from timers and through descriptors.
#![allow(unsafe_op_in_unsafe_fn, reason = "nearly every line is a system call")]

use std::fs::File;
use std::mem::zeroed;
use std::os::fd::AsRawFd;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicI32, Ordering::SeqCst};

use libc::*;

use super::{Guest, block, fork, wait};

pub(super) const GUESTS: &[Guest] =
    &[("mappings", mappings), ("segments", segments), ("timers", timers), ("signalfd", descriptor)];

/// Lets a child change a shared word and wake this process.
unsafe fn exchange(address: *mut c_void) -> i32 {
    let word = AtomicI32::from_ptr(address.cast());
    let child = fork(|| {
        usleep(1000);
        word.store(5, SeqCst);
        syscall(SYS_futex, word, FUTEX_WAKE, 1);
        0
    });
    while word.load(SeqCst) == 0 {
        syscall(SYS_futex, word, FUTEX_WAIT, 0, 0);
    }
    wait(child) + word.load(SeqCst)
}

unsafe fn mappings() {
    let map = |flags, fd| mmap(null_mut(), 4096, PROT_READ | PROT_WRITE, MAP_SHARED | flags, fd, 0);
    show!(exchange(map(MAP_ANONYMOUS, -1)));
    let file = File::create_new("file").unwrap();
    for fd in [file.as_raw_fd(), memfd_create(c"name".as_ptr(), 0)] {
        let mut stored = 0;
        call!(ftruncate(fd, 4096), exchange(map(0, fd)), pread(fd, (&raw mut stored).cast(), 4, 0));
        show!(stored, *map(0, fd).cast::<i32>());
    }
    call!(memfd_create(c"name".as_ptr(), 0x4000));
}

unsafe fn segments() {
    call!(shmget(IPC_PRIVATE, 0, IPC_CREAT | 0o600), shmat(-1, null(), 0));
    let (id, mut status) = (shmget(IPC_PRIVATE, 100, IPC_CREAT | 0o600), zeroed::<shmid_ds>());
    let address = shmat(id, null(), 0);
    call!(exchange(address), shmctl(id, IPC_STAT, &raw mut status));
    show!(status.shm_segsz, status.shm_nattch, status.shm_cpid == getpid());
    wait(fork(|| {
        shmctl(id, IPC_STAT, &raw mut status);
        show!(status.shm_nattch);
        0
    }));
    call!(shmctl(id, IPC_RMID, null_mut()), *address.cast::<i32>(), shmdt(address));
    call!(shmdt(address), shmctl(id, IPC_STAT, &raw mut status));
}

unsafe fn timers() {
    let (set, mut info) = (block(&[SIGALRM, SIGUSR1]), zeroed::<siginfo_t>());
    call!(alarm(100), alarm(0), alarm(0));
    let mut interval = zeroed::<itimerval>();
    (interval.it_value.tv_usec, interval.it_interval.tv_sec) = (1000, 50);
    call!(syscall(SYS_setitimer, 9, &interval, 0), syscall(SYS_setitimer, 0, &interval, 0));
    call!(sigwaitinfo(&raw const set, &raw mut info), syscall(SYS_getitimer, 0, &mut interval));
    show!(info.si_code, interval.it_interval.tv_sec, interval.it_value.tv_sec > 0);

    let (mut event, mut timer, mut time) = (zeroed::<sigevent>(), zeroed(), zeroed::<itimerspec>());
    (event.sigev_signo, event.sigev_value.sival_ptr) = (SIGUSR1, 9 as *mut c_void);
    call!(timer_create(99, &raw mut event, &raw mut timer));
    call!(timer_create(CLOCK_MONOTONIC, &raw mut event, &raw mut timer));
    for nanoseconds in [-1, 1_000_000] {
        time.it_value.tv_nsec = nanoseconds;
        call!(timer_settime(timer, 0, &raw const time, null_mut()));
    }
    call!(sigwaitinfo(&raw const set, &raw mut info), timer_gettime(timer, &raw mut time));
    show!(info.si_code, info.si_value().sival_ptr, time.it_value.tv_nsec);
    call!(timer_getoverrun(timer), timer_delete(timer), syscall(SYS_timer_delete, timer));
}

unsafe fn descriptor() {
    let (set, mut info) = (block(&[SIGUSR1, SIGUSR2]), zeroed::<signalfd_siginfo>());
    call!(signalfd(-1, &raw const set, 1), signalfd(1, &raw const set, 0));
    let fd = signalfd(-1, &raw const set, SFD_NONBLOCK);
    let (buffer, parent) = ((&raw mut info).cast(), getpid());
    let mut entry = pollfd { fd, events: POLLIN, revents: 0 };
    call!(read(fd, buffer, 128), read(fd, buffer, 1), poll(&raw mut entry, 1, 0));
    let child = fork(|| kill(parent, SIGUSR2) + kill(parent, SIGUSR2) + kill(parent, SIGUSR1));
    call!(poll(&raw mut entry, 1, -1), wait(child));
    for _ in 0..3 {
        call!(read(fd, buffer, 128));
        show!(info.ssi_signo, info.ssi_code, info.ssi_pid == child as u32);
    }
}
