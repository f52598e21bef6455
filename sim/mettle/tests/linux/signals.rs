//! Actions, masks and interrupted calls.

use std::io::{self, Read as _, Write as _};
use std::mem::zeroed;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

use libc::{SA_RESTART, SIG_BLOCK, SIG_UNBLOCK, SIGUSR1};

use crate::driver::{checked, snippets};
use crate::world::sleep_ms;

static HANDLED: AtomicU32 = AtomicU32::new(0);

pub(crate) fn handled() -> u32 {
    HANDLED.load(SeqCst)
}

/// Installs a handler that counts in a static.
pub(crate) fn count(signal: i32, sa_flags: i32) -> Result<i32, i32> {
    extern "C" fn handler(_: i32) {
        HANDLED.fetch_add(1, SeqCst);
    }
    // SAFETY: the handler only changes an atomic.
    unsafe {
        let action =
            libc::sigaction { sa_sigaction: handler as *const () as usize, sa_flags, ..zeroed() };
        checked(libc::sigaction(signal, &raw const action, null_mut()))
    }
}

/// Blocks or unblocks a signal, and returns the set that contains it.
pub(crate) fn mask(how: i32, signal: i32) -> libc::sigset_t {
    // SAFETY: the set is a live local.
    unsafe {
        let mut set = zeroed();
        libc::sigaddset(&raw mut set, signal);
        libc::pthread_sigmask(how, &raw const set, null_mut());
        set
    }
}

/// Sends signals to the caller while it makes a call.
fn interrupted<T>(flags: i32, call: impl FnOnce() -> T) -> T {
    count(SIGUSR1, flags).unwrap();
    let is_done = AtomicBool::new(false);
    // SAFETY: the caller outlives the scope.
    std::thread::scope(|scope| unsafe {
        let (caller, is_done) = (libc::pthread_self(), &is_done);
        scope.spawn(move || {
            while !is_done.load(SeqCst) {
                libc::pthread_kill(caller, SIGUSR1);
                sleep_ms(2);
            }
        });
        let result = call();
        is_done.store(true, SeqCst);
        result
    })
}

snippets! { actions_and_masks_are_as_on_linux:
    invalid |_| { (count(libc::SIGKILL, 0), checked(libc::kill(libc::getpid(), 65))) }
    harmless |_| { [0, libc::SIGWINCH, libc::SIGPIPE].map(|signal| libc::kill(libc::getpid(), signal)) }
    one_shot |_| {
        (count(SIGUSR1, libc::SA_RESETHAND), libc::raise(SIGUSR1), handled(), libc::signal(SIGUSR1, libc::SIG_IGN))
    }
    blocked_signals_merge |_| {
        let (_, _, mut pending) = (count(SIGUSR1, 0), mask(SIG_BLOCK, SIGUSR1), zeroed());
        let blocked = (libc::raise(SIGUSR1), libc::raise(SIGUSR1), libc::sigpending(&raw mut pending), handled());
        mask(SIG_UNBLOCK, SIGUSR1);
        (blocked, libc::sigismember(&raw const pending, SIGUSR1), handled())
    }
    the_mask_is_inherited |_| {
        mask(SIG_BLOCK, SIGUSR1);
        (std::thread::spawn(|| libc::raise(SIGUSR1)).join().ok(), handled())
    }
    suspend |_| { (libc::raise(SIGUSR1), checked(libc::sigsuspend(&zeroed())), libc::raise(SIGUSR1), handled()) }
    mask_of_a_poll |_| { (checked(libc::ppoll(null_mut(), 0, null(), &zeroed())), handled()) }
    wait |_| {
        let wait = || checked(libc::sigtimedwait(&mask(SIG_BLOCK, SIGUSR1), null_mut(), &zeroed()));
        (libc::raise(SIGUSR1), wait(), wait(), handled())
    }
    broken_pipe |_| {
        let mut writer = io::pipe()?.1;
        (count(libc::SIGPIPE, 0), writer.write(b"x"), handled())
    }
}

snippets! { interruptions_are_as_on_linux:
    sleep |_| {
        let (time, mut left) = (libc::timespec { tv_sec: 100, tv_nsec: 0 }, zeroed());
        (interrupted(SA_RESTART, || checked(libc::nanosleep(&raw const time, &raw mut left))), left.tv_sec > 50)
    }
    pause |_| { interrupted(SA_RESTART, || checked(libc::pause())) }
    poll |_| { interrupted(SA_RESTART, || checked(libc::poll(null_mut(), 0, -1))) }
    epoll |_| { interrupted(SA_RESTART, || checked(libc::epoll_wait(libc::epoll_create1(0), &mut zeroed(), 1, -1))) }
    futex |_| { interrupted(0, || checked(libc::syscall(libc::SYS_futex, &0, libc::FUTEX_WAIT, 0, 0usize))) }
    read |_| {
        let (mut reader, mut writer) = io::pipe()?;
        let first = interrupted(0, || reader.read(&mut [0]));
        std::thread::spawn(move || (sleep_ms(20), writer.write(b"x")));
        (first, interrupted(SA_RESTART, || reader.read(&mut [0])))
    }
    read_with_a_timeout |_| {
        let (mut reader, _writer) = std::os::unix::net::UnixStream::pair()?;
        reader.set_read_timeout(Some(std::time::Duration::from_secs(100)))?;
        interrupted(SA_RESTART, || reader.read(&mut [0]))
    }
}
