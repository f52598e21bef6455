//! Parks a thread in a way that lets a fork of the process revive it.
//!
//! `fork` copies every thread's stack and thread-local storage, but only the calling thread. A parked thread has left
//! its registers on its stack, so a new thread that takes over both continues as if it were that thread.

use std::ffi::{c_int, c_void};
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use super::{fault, filter, gate};

/// Where glibc keeps a thread's id, which Linux must clear at its end for `pthread_join` to return. A revived thread keeps
/// its old id there, because that also marks the mutexes that it holds.
const ID_OFFSET: usize = 0x2d0;

/// A word on which one thread at a time can wait.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Parking {
    pub(super) order: AtomicU32,
    /// The stack pointer of the parked thread, or 0.
    stack: AtomicUsize,
    /// Its pointer to its thread-local storage.
    storage: AtomicUsize,
}

std::arch::global_asm!(
    ".globl mettle_park, mettle_unpark",
    ".hidden mettle_park, mettle_unpark",
    "mettle_park:",
    ".cfi_startproc",
    ".irp register, rbx, rbp, r12, r13, r14, r15",
    "push \\register",
    ".cfi_adjust_cfa_offset 8",
    ".endr",
    // The arguments of `futex`, and a word that keeps the stack aligned.
    ".irp value, 0, 0, 0, 0, 0, {wait}, rdi",
    "push \\value",
    ".cfi_adjust_cfa_offset 8",
    ".endr",
    "mov rax, fs:0",
    "mov [rdi + 16], rax",
    "mov [rdi + 8], rsp",
    "2:",
    "mov rbx, [rsp]",
    "cmp dword ptr [rbx], 0",
    "jne 3f",
    "mov edi, {futex}",
    "mov rsi, rsp",
    "call mettle_gate",
    "jmp 2b",
    "3:",
    "mov qword ptr [rbx + 8], 0",
    "add rsp, 56",
    ".cfi_adjust_cfa_offset -56",
    ".irp register, r15, r14, r13, r12, rbp, rbx",
    "pop \\register",
    ".cfi_adjust_cfa_offset -8",
    ".endr",
    "ret",
    ".cfi_endproc",
    "mettle_unpark:",
    "mov rsp, [rdi + 8]",
    "jmp 2b",
    wait = const libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG,
    futex = const libc::SYS_futex,
);

unsafe extern "C" {
    /// Returns once the order is not zero. Until then, it changes nothing above the saved stack pointer.
    fn mettle_park(parking: &Parking);
    /// Continues within the call of `mettle_park` that has saved its stack pointer there.
    fn mettle_unpark(parking: &Parking) -> !;
}

/// What a revived thread needs.
struct Revival<'a> {
    parking: &'a Parking,
    filter: Option<&'a filter::Program>,
    /// Is 1 once the thread no longer needs this value, and 2 if it has failed.
    state: AtomicU32,
}

impl Parking {
    pub(super) const fn new() -> Parking {
        Parking {
            order: AtomicU32::new(0),
            stack: AtomicUsize::new(0),
            storage: AtomicUsize::new(0),
        }
    }

    /// Blocks until the order is not zero.
    pub(super) fn park(&self) {
        // SAFETY: the function follows the C ABI, and writes only to `self` and to its own frame.
        unsafe { mettle_park(self) }
    }

    /// Returns whether a thread is parked, and stays so.
    pub(super) fn is_parked(&self) -> bool {
        self.order.load(Ordering::Acquire) == 0 && self.stack.load(Ordering::Acquire) != 0
    }

    /// Starts a thread in place of the one that was parked when the process was forked.
    pub(super) fn revive(&'static self, is_simulated: bool) -> io::Result<()> {
        const FLAGS: c_int = libc::CLONE_VM
            | libc::CLONE_FS
            | libc::CLONE_FILES
            | libc::CLONE_SIGHAND
            | libc::CLONE_THREAD
            | libc::CLONE_SYSVSEM
            | libc::CLONE_SETTLS
            | libc::CLONE_CHILD_CLEARTID;
        assert!(self.is_parked(), "only a parked thread can be revived");
        let filter = is_simulated.then(filter::Program::new);
        let revival = Revival { parking: self, filter: filter.as_ref(), state: AtomicU32::new(0) };
        let (stack, storage) =
            (self.stack.load(Ordering::Relaxed), self.storage.load(Ordering::Relaxed));
        let (argument, none) =
            ((&raw const revival).cast_mut().cast(), std::ptr::null_mut::<c_int>());
        // SAFETY: the parked thread does not exist in this process, so nothing uses its storage, or its stack below the
        // saved pointer. `revival` lives until the new thread has done with it.
        if unsafe {
            libc::clone(
                resume,
                (stack - 64) as _,
                FLAGS,
                argument,
                none,
                storage,
                storage + ID_OFFSET,
            )
        } < 0
        {
            return Err(io::Error::last_os_error());
        }
        loop {
            match revival.state.load(Ordering::Acquire) {
                0 => std::thread::yield_now(),
                1 => return Ok(()),
                _ => return Err(io::Error::other("cannot install a seccomp filter")),
            }
        }
    }
}

extern "C" fn resume(revival: *mut c_void) -> c_int {
    // SAFETY: `revive` passes a `Revival`, and keeps it until its state changes. The parking is static.
    unsafe {
        let Revival { parking, filter, state } = &*revival.cast::<Revival<'static>>();
        let parking = *parking;
        if let Some(filter) = filter {
            fault::use_signal_stack();
            if filter.install().is_err() {
                state.store(2, Ordering::Release);
                gate::die();
            }
        }
        state.store(1, Ordering::Release);
        mettle_unpark(parking)
    }
}

/// Fails unless glibc describes a thread as [`Parking::revive`] expects.
pub(crate) fn check_revival() -> io::Result<()> {
    // In a copy, the id is that of the original thread.
    static IS_AS_EXPECTED: OnceLock<bool> = OnceLock::new();
    // SAFETY: a thread's descriptor is larger than that offset in every release of glibc.
    let own_id = || unsafe { *((libc::pthread_self() as usize + ID_OFFSET) as *const u32) };
    let is_as_expected =
        *IS_AS_EXPECTED.get_or_init(|| own_id() as usize == gate::real_thread_id());
    is_as_expected.then_some(()).ok_or_else(|| io::Error::other("this C library is not supported"))
}

/// Forks the process, which then ends with this thread. Returns whether the caller is the copy.
///
/// libc's `fork` would take the stacks of the other threads for unused.
pub(crate) fn fork() -> io::Result<bool> {
    let parent = std::process::id();
    // SAFETY: the caller has made sure that all other threads are parked, so that none holds a lock of libc.
    unsafe {
        match libc::syscall(libc::SYS_fork, 0, 0, 0, 0, 0, 0) {
            0 => {
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                if libc::getppid() as u32 != parent {
                    gate::exit_now(1);
                }
                Ok(true)
            }
            ..0 => Err(io::Error::last_os_error()),
            _ => Ok(false),
        }
    }
}
