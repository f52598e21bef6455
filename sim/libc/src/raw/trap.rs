//! The SIGSYS handler, which passes a trapped system call to the simulated kernel.

use std::ffi::{c_int, c_long, c_void};
use std::io;

use super::{Call, IS_FORWARDING, THREAD, forward, forwarding, handlers};

pub(super) fn install() -> io::Result<()> {
    // SAFETY: an all-zero `sigaction` is valid, and `handle` has the signature that SA_SIGINFO requires.
    let result = unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handle as *const () as usize;
        // The handler's own calls trap too, and a trap while SIGSYS is blocked kills the process.
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
        libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut())
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

unsafe extern "C" fn handle(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes the interrupted thread's registers, which nothing else refers to. They hold the number
    // and the arguments of a system call that the thread is making. `errno` is a valid thread-local.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext;
        let (number, args) = arguments(registers);
        let errno = *libc::__errno_location();
        set_result(registers, serve(Call::new(number, args)));
        *libc::__errno_location() = errno;
    }
}

/// Serves a call of a thread that has the filter.
pub(super) fn serve(call: Call) -> isize {
    if call.number == libc::SYS_rt_sigprocmask {
        // SIGSYS must never be blocked, and no other signal is sent to a simulated thread. So the mask stays empty.
        let _ = call.args[2].write(0u64);
        0
    } else if IS_FORWARDING.get() {
        forward(call)
    } else {
        forwarding(|| (handlers().call)(THREAD.get(), call))
    }
}

#[cfg(target_arch = "x86_64")]
fn arguments(registers: &libc::mcontext_t) -> (c_long, [usize; 6]) {
    use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RSI};
    let args = [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9];
    (
        registers.gregs[REG_RAX as usize],
        args.map(|register| registers.gregs[register as usize] as usize),
    )
}

#[cfg(target_arch = "x86_64")]
fn set_result(registers: &mut libc::mcontext_t, result: isize) {
    registers.gregs[libc::REG_RAX as usize] = result as i64;
}

#[cfg(target_arch = "aarch64")]
fn arguments(registers: &libc::mcontext_t) -> (c_long, [usize; 6]) {
    (registers.regs[8] as c_long, std::array::from_fn(|register| registers.regs[register] as usize))
}

#[cfg(target_arch = "aarch64")]
fn set_result(registers: &mut libc::mcontext_t, result: isize) {
    registers.regs[0] = result as u64;
}
