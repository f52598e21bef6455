//! The seccomp filter: it passes the calls that only manage memory or start a simulated thread, and traps all others.

use std::ffi::c_long;
use std::io;

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_JSET, BPF_K, BPF_LD, BPF_RET, BPF_W, sock_filter};

/// The calls that cannot observe or affect the world outside the process.
const PASSED: [c_long; 10] = [
    libc::SYS_rt_sigreturn,
    libc::SYS_brk,
    libc::SYS_munmap,
    libc::SYS_mremap,
    libc::SYS_mprotect,
    libc::SYS_madvise,
    libc::SYS_membarrier,
    libc::SYS_sigaltstack,
    libc::SYS_set_robust_list,
    libc::SYS_rseq,
];

/// `AUDIT_ARCH_X86_64` or `AUDIT_ARCH_AARCH64`.
const ARCHITECTURE: u32 = if cfg!(target_arch = "x86_64") { 0xc000_003e } else { 0xc000_00b7 };

/// Offsets in `seccomp_data`. Both architectures are little-endian, so the low half of a value comes first.
const NUMBER_AT: u32 = 0;
const ARCHITECTURE_AT: u32 = 4;
const POINTER_AT: u32 = 8;
const ARGUMENTS_AT: u32 = 16;

fn load(offset: u32) -> sock_filter {
    sock_filter { code: (BPF_LD | BPF_W | BPF_ABS) as u16, jt: 0, jf: 0, k: offset }
}

/// Continues if the loaded value passes `test` against `k`, and otherwise skips `skipped` instructions.
fn when(test: u32, k: u32, skipped: u8) -> sock_filter {
    sock_filter { code: (BPF_JMP | test | BPF_K) as u16, jt: 0, jf: skipped, k }
}

fn decide(action: u32) -> sock_filter {
    sock_filter { code: (BPF_RET | BPF_K) as u16, jt: 0, jf: 0, k: action }
}

fn program() -> Vec<sock_filter> {
    let (pass, trap) = (decide(libc::SECCOMP_RET_ALLOW), decide(libc::SECCOMP_RET_TRAP));
    let gate = super::gate::address();
    // The numbers of another ABI mean other calls, so neither this filter nor the handler can interpret them.
    let is_native = sock_filter { jt: 1, ..when(BPF_JEQ, ARCHITECTURE, 0) };
    let mut program =
        vec![load(ARCHITECTURE_AT), is_native, decide(libc::SECCOMP_RET_KILL_PROCESS)];
    program.extend([load(POINTER_AT), when(BPF_JEQ, gate as u32, 3)]);
    program.extend([load(POINTER_AT + 4), when(BPF_JEQ, (gate >> 32) as u32, 1), pass]);
    program.push(load(NUMBER_AT));
    program.extend(PASSED.iter().flat_map(|number| [when(BPF_JEQ, *number as u32, 1), pass]));
    // The filter cannot read the flags of `clone3`. On this error, glibc falls back to `clone`.
    let unknown = decide(libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32);
    program.extend([when(BPF_JEQ, libc::SYS_clone3 as u32, 1), unknown]);
    // `fork` does not set the sixth argument, so the mark of an earlier call could still be there.
    program.extend([when(BPF_JEQ, libc::SYS_clone as u32, 6), load(ARGUMENTS_AT)]);
    program.extend([when(BPF_JSET, libc::CLONE_THREAD as u32, 3), load(ARGUMENTS_AT + 8 * 5)]);
    program.extend([when(BPF_JEQ, super::clone::MARK, 1), pass, trap]);
    for (number, argument, test, value) in [
        (libc::SYS_mmap, 3, BPF_JSET, libc::MAP_ANONYMOUS),
        // The tracer's SIGSEGV handler asks this, before it passes a crash on to the handler in `fault`.
        (libc::SYS_prctl, 0, BPF_JEQ, libc::PR_GET_TSC),
    ] {
        program.extend([when(BPF_JEQ, number as u32, 4), load(ARGUMENTS_AT + 8 * argument)]);
        program.extend([when(test, value as u32, 1), pass, trap]);
    }
    program.push(trap);
    program
}

/// The filter's instructions.
pub(super) struct Program(Vec<sock_filter>);

impl Program {
    pub(super) fn new() -> Program {
        Program(program())
    }

    /// Installs the filter on the calling thread. Threads that it creates inherit the filter.
    pub(super) fn install(&self) -> io::Result<()> {
        let program =
            libc::sock_fprog { len: self.0.len() as u16, filter: self.0.as_ptr().cast_mut() };
        // SAFETY: the program outlives the call, in which the kernel copies it.
        let is_installed = unsafe {
            libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
                && libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const program)
                    == 0
        };
        if is_installed { Ok(()) } else { Err(io::Error::last_os_error()) }
    }
}
