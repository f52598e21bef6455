//! The SIGSYS handler, which passes a trapped system call to the simulated kernel.

use std::ffi::{c_int, c_long, c_void};
use std::io;

use super::{Call, clone, fault, forward, forwarding, handlers, signal, simulated, stack};

pub(super) type Handler = unsafe extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void);

pub(super) fn install() -> io::Result<()> {
    // The handler's own calls trap too, and a trap while SIGSYS is blocked kills the process.
    set_handler(libc::SIGSYS, handle, libc::SA_NODEFER)
}

pub(super) fn set_handler(signal: c_int, handler: Handler, flags: c_int) -> io::Result<()> {
    // SAFETY: an all-zero `sigaction` is valid, and `handler` has the signature that SA_SIGINFO requires.
    let result = unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handler as usize;
        action.sa_flags = libc::SA_SIGINFO | flags;
        libc::sigaction(signal, &raw const action, std::ptr::null_mut())
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

unsafe extern "C" fn handle(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes the interrupted thread's registers, which nothing else refers to. They hold the number
    // and the arguments of a system call that the thread is making. `errno` is a valid thread-local.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext;
        let (number, args) = arguments(registers);
        let call = Call::new(number, args);
        if clone::is_permitted(call) {
            return clone::repeat_with_mark(registers);
        }
        let errno = *libc::__errno_location();
        set_result(registers, serve(call));
        *libc::__errno_location() = errno;
    }
}

/// Serves a call of a thread that has the filter.
pub(super) fn serve(call: Call) -> isize {
    if let Some(thread) = simulated() {
        return in_kernel(|| (handlers().call)(thread, call));
    }
    // The caller is the simulator itself, or a new thread that libc is still preparing.
    if call.number == libc::SYS_rt_sigprocmask {
        // SIGSYS must never be blocked, so the real mask stays empty.
        let _ = call.args[2].write(0u64);
        return 0;
    }
    if clone::starts_thread(call) { -libc::EPERM as isize } else { forward(call) }
}

/// Runs the simulated kernel on the stack of a simulated thread.
pub(super) fn in_kernel<T>(work: impl FnOnce() -> T) -> T {
    let has_room = stack::has_room();
    // An overflow within the kernel would leave it locked.
    if let Some(false) = has_room {
        fault::overflow();
    }
    let watch = signal::suspend_watch();
    let result = forwarding(work);
    signal::resume_watch(watch);
    if has_room.is_some() {
        stack::wipe();
    }
    result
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
