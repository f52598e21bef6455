//! The real system calls that have no suitable safe wrapper. All of the crate's `unsafe` code is in this module.
#![allow(unsafe_code, reason = "this module exists to contain it")]

pub(crate) mod copy;
pub(crate) mod traps;
pub(crate) mod vdso;
pub mod voidstar;

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::{prctl, ptrace};
use nix::unistd::{Pid, setpgid};

pub(crate) const PAGE: u64 = 4096;
/// The size of the main stack. It is fixed, because Linux places all mappings below it.
pub(crate) const STACK_LEN: u64 = 8 << 20;
const NT_X86_XSTATE: usize = 0x202;

/// A bit for each of 1,024 cores.
pub(crate) type Cores = [u64; 16];

/// Returns each position of `needle`. The C library's search is fast in a debug build too, where a crate's is not.
pub(crate) fn find_all(haystack: &[u8], needle: &[u8]) -> impl Iterator<Item = usize> {
    let find = move |from: usize| {
        let rest = haystack.get(from..)?;
        // SAFETY: each pointer comes with the length of its slice.
        let found = unsafe {
            libc::memmem(rest.as_ptr().cast(), rest.len(), needle.as_ptr().cast(), needle.len())
        };
        (!found.is_null()).then(|| found.addr() - haystack.as_ptr().addr())
    };
    std::iter::successors(find(0), move |at| find(at + 1))
}

/// Starts a child that the calling thread traces. A refusal is EPERM.
pub(crate) fn spawn_traced(mut command: Command) -> io::Result<Child> {
    let parent = Pid::this();
    let prepare = move || {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        if Pid::parent() != parent {
            return Err(Errno::ESRCH.into());
        }
        // The terminal's signals are for the supervisor.
        setpgid(Pid::this(), Pid::this())?;
        SigSet::empty().thread_set_mask()?;
        // A set-user-ID program would get random addresses again.
        prctl::set_no_new_privs()?;
        setrlimit(Resource::RLIMIT_STACK, STACK_LEN, STACK_LEN)?;
        setrlimit(Resource::RLIMIT_CORE, 0, 0)?;
        for resource in [Resource::RLIMIT_AS, Resource::RLIMIT_DATA] {
            let (_, hard) = getrlimit(resource)?;
            setrlimit(resource, hard, hard)?;
        }
        // SAFETY: The call takes no pointer.
        let persona = unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as _) };
        Errno::result(persona).and_then(|_| ptrace::traceme()).map_err(|_| Errno::EPERM.into())
    };
    // SAFETY: `prepare` only makes system calls. It neither allocates nor locks.
    unsafe { command.pre_exec(prepare) }.spawn()
}

/// Returns the signal that next stops a child, or `None` once it is reaped. nix rejects real-time signals.
pub(crate) fn wait(pid: Pid) -> Option<i32> {
    let mut status = 0;
    // SAFETY: `status` is valid for the write.
    while unsafe { libc::waitpid(pid.as_raw(), &raw mut status, libc::__WALL) } < 0 {
        if Errno::last() != Errno::EINTR {
            return None;
        }
    }
    libc::WIFSTOPPED(status).then_some(libc::WSTOPSIG(status))
}

/// Returns `si_code` and `si_addr` of the signal that stopped a child.
pub(crate) fn signal_cause(pid: Pid) -> nix::Result<(i32, u64)> {
    let info = ptrace::getsiginfo(pid)?;
    // SAFETY: The kernel initialises the whole union, and the pointer is only used as a number.
    Ok((info.si_code, unsafe { info.si_addr() } as u64))
}

/// Reads a child's XSAVE area, whose size depends on the CPU, and shortens `area` to it.
pub(crate) fn get_vectors(pid: Pid, area: &mut Vec<u8>) -> nix::Result<()> {
    let mut buffer = libc::iovec { iov_base: area.as_mut_ptr().cast(), iov_len: area.len() };
    // SAFETY: The kernel writes at most `iov_len` bytes.
    Errno::result(unsafe {
        libc::ptrace(libc::PTRACE_GETREGSET, pid.as_raw(), NT_X86_XSTATE, &raw mut buffer)
    })?;
    area.truncate(buffer.iov_len);
    Ok(())
}

/// Returns the cores that the calling thread may use. It avoids libc's function, which madsim replaces.
pub(crate) fn affinity() -> nix::Result<Cores> {
    let mut cores = Cores::default();
    // SAFETY: The length is that of `cores`.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_sched_getaffinity, 0, size_of::<Cores>(), &raw mut cores)
    })?;
    Ok(cores)
}

pub(crate) fn set_affinity(cores: &Cores) -> bool {
    // SAFETY: The length is that of `cores`.
    unsafe {
        libc::syscall(libc::SYS_sched_setaffinity, 0, size_of::<Cores>(), cores.as_ptr()) == 0
    }
}

pub(crate) fn current_core() -> usize {
    // SAFETY: The call has no preconditions.
    unsafe { libc::sched_getcpu() }.max(0) as usize
}
