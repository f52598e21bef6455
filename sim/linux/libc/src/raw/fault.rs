//! The real signals of a simulated thread: those of a crash, and the one that asks a spinning thread for its stack.
//!
//! Their handlers allocate. So that they do not interrupt `malloc`, they first let the thread leave the shared
//! libraries where that is possible.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use super::{gate, handlers, image, is_in_world, simulated, stack, trap, unwind};

/// The signals by which the CPU reports a crash, with their descriptions.
pub(crate) const CRASHES: [(c_int, &str); 5] = [
    (libc::SIGSEGV, "SIGSEGV: invalid memory reference"),
    (libc::SIGBUS, "SIGBUS: access to undefined memory"),
    (libc::SIGILL, "SIGILL: illegal instruction"),
    (libc::SIGFPE, "SIGFPE: arithmetic exception"),
    (libc::SIGTRAP, "SIGTRAP: breakpoint"),
];
/// Linux never sends this signal itself.
pub(super) const SAMPLE: c_int = libc::SIGSTKFLT;

const SIGNAL_STACK_BYTES: usize = 1 << 20;
/// The number of frames in the backtrace of a stack overflow.
const OVERFLOW_FRAMES: usize = 100;

/// All threads share the stack of these handlers, because only one of them runs.
static SIGNAL_STACK: AtomicUsize = AtomicUsize::new(0);
/// The `pthread_t` of the thread that runs.
static RUNNING: AtomicU64 = AtomicU64::new(0);
static SAMPLES_LIBRARIES: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The instructions that the thread has executed since its stack overflowed.
    static STEPS: Cell<u32> = const { Cell::new(0) };
}

pub(super) fn install() -> io::Result<()> {
    SIGNAL_STACK.store(gate::reserve(SIGNAL_STACK_BYTES)?.as_mut_ptr() as usize, Ordering::Relaxed);
    use_signal_stack();
    trap::set_handler(SAMPLE, on_sample, libc::SA_RESTART)?;
    CRASHES
        .iter()
        .try_for_each(|(signal, _)| trap::set_handler(*signal, on_crash, libc::SA_ONSTACK))
}

pub(super) fn use_signal_stack() {
    let ss_sp = SIGNAL_STACK.load(Ordering::Relaxed) as *mut c_void;
    let stack = libc::stack_t { ss_sp, ss_flags: 0, ss_size: SIGNAL_STACK_BYTES };
    // SAFETY: the memory is never unmapped, and has no other use.
    unsafe { libc::sigaltstack(&raw const stack, std::ptr::null_mut()) };
}

/// Notes that the calling thread now runs.
pub(crate) fn set_running() {
    // SAFETY: the call has no arguments and no effect.
    RUNNING.store(unsafe { libc::pthread_self() }, Ordering::Relaxed);
}

/// Asks the running thread to end the run with its stack. It declines while it is in the simulated kernel, or in a
/// shared library unless `in_libraries` is set.
pub(crate) fn sample_running_thread(in_libraries: bool) {
    SAMPLES_LIBRARIES.store(in_libraries, Ordering::Relaxed);
    if let thread @ 1.. = RUNNING.load(Ordering::Relaxed) {
        // SAFETY: a thread's descriptor is freed only after another thread has begun to run.
        unsafe { libc::pthread_kill(thread, SAMPLE) };
    }
}

unsafe extern "C" fn on_sample(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes the interrupted thread's registers.
    let [instruction, _] = pointers(unsafe { &(*context.cast::<libc::ucontext_t>()).uc_mcontext });
    if let Some(thread) = simulated()
        && (image::has_code(instruction) || SAMPLES_LIBRARIES.load(Ordering::Relaxed))
    {
        (handlers().sampled)(thread);
    }
}

unsafe extern "C" fn on_crash(signal: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    if !is_in_world() {
        // SAFETY: the default action ends the process.
        unsafe {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
        return;
    }
    // SAFETY: the kernel passes the interrupted thread's registers, which nothing else refers to.
    let registers = unsafe { &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext };
    let [instruction, top] = pointers(registers);
    if STEPS.get() == 0 && !(signal == libc::SIGSEGV && stack::is_at_end(top)) {
        let known = CRASHES.iter().find(|(known, _)| *known == signal);
        (handlers().crashed)(known.map_or("a crash", |(_, text)| text));
    }
    if image::has_code(instruction) || !step(registers) {
        overflow();
    }
}

/// Ends the calling thread's process, because its stack is exhausted.
pub(super) fn overflow() -> ! {
    // SAFETY: this function does not return.
    unsafe { unwind::truncate_stack(OVERFLOW_FRAMES) };
    (handlers().crashed)("stack overflow")
}

/// Lets a thread whose stack has overflowed execute one more instruction. Returns whether it can.
#[cfg(target_arch = "x86_64")]
fn step(registers: &mut libc::mcontext_t) -> bool {
    const TRAP_FLAG: i64 = 0x100;
    const STEPS_MAX: u32 = 100_000;
    registers.gregs[libc::REG_EFL as usize] |= TRAP_FLAG;
    match STEPS.replace(STEPS.get() + 1) {
        0 => stack::extend(),
        steps => steps < STEPS_MAX,
    }
}

#[cfg(target_arch = "aarch64")]
fn step(_: &mut libc::mcontext_t) -> bool {
    false
}

/// Returns the instruction pointer and the stack pointer.
#[cfg(target_arch = "x86_64")]
fn pointers(registers: &libc::mcontext_t) -> [usize; 2] {
    [libc::REG_RIP, libc::REG_RSP].map(|register| registers.gregs[register as usize] as usize)
}

#[cfg(target_arch = "aarch64")]
fn pointers(registers: &libc::mcontext_t) -> [usize; 2] {
    [registers.pc as usize, registers.sp as usize]
}
