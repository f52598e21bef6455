//! Lets only the replaced `pthread_create` start a thread.
//!
//! Any other thread would run beside the simulated ones and share the allocator's lock with them, so that even
//! reporting it could deadlock. The filter therefore traps `clone` before the thread exists. A signal handler cannot
//! make that call itself, because the new thread would return into the handler without its stack. So the handler marks
//! a call that it permits, and the caller repeats it.

use std::cell::Cell;

use super::Call;

/// The filter passes a `clone` with this value as its sixth argument, which Linux does not use.
pub(super) const MARK: u32 = u32::from_be_bytes(*b"mtle");

thread_local! {
    static IS_PERMITTED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `create`, which may start a thread.
pub(super) fn permitting<T>(create: impl FnOnce() -> T) -> T {
    IS_PERMITTED.set(true);
    let result = create();
    IS_PERMITTED.set(false);
    result
}

/// Returns whether a call would start a thread.
pub(crate) fn starts_thread(call: Call) -> bool {
    call.number == libc::SYS_clone && call.args[0].int() & libc::CLONE_THREAD != 0
}

pub(super) fn is_permitted(call: Call) -> bool {
    starts_thread(call) && IS_PERMITTED.get()
}

/// Makes a trapped thread repeat its call with the mark. Linux has left the number and the arguments in place.
#[cfg(target_arch = "x86_64")]
pub(super) fn repeat_with_mark(registers: &mut libc::mcontext_t) {
    const SYSCALL_BYTES: i64 = 2;
    registers.gregs[libc::REG_R9 as usize] = MARK.into();
    registers.gregs[libc::REG_RIP as usize] -= SYSCALL_BYTES;
}

#[cfg(target_arch = "aarch64")]
pub(super) fn repeat_with_mark(registers: &mut libc::mcontext_t) {
    const SYSCALL_BYTES: u64 = 4;
    registers.regs[5] = MARK.into();
    registers.pc -= SYSCALL_BYTES;
}
