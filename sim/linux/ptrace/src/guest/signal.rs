//! Signal frames and alternate stacks. Actions, masks and pending signals are the supervisor's.

use std::collections::VecDeque;
use std::ops::Range;

use libc::user_regs_struct as Registers;

use super::{Guest, ThreadId};
use crate::error::{BadAddress, Error, Result};

// The layout of Linux's `rt_sigframe`, in words. The return address comes first, and an FXSAVE area follows.
const CONTEXT: usize = 1;
const STACK: usize = CONTEXT + 2;
const GENERAL: usize = STACK + 3;
const VECTORS_POINTER: usize = GENERAL + 23;
const MASK: usize = VECTORS_POINTER + 9;
const INFO: usize = MASK + 1;
const VECTORS: usize = INFO + 18;
const FRAME_WORDS: usize = VECTORS + 64;

/// The bytes of an FXSAVE area that are the same on every CPU: x87's control words, MXCSR, and the registers.
const PORTABLE: [Range<usize>; 3] = [0..5, 24..26, 32..416];
/// The offset in an XSAVE area of the bits that tell which of its parts are in use.
const IN_USE: usize = 512;
/// A function may use this many bytes below its stack pointer.
const RED_ZONE: u64 = 128;
const TRAP_AND_DIRECTION_FLAGS: u64 = 0x500;
/// How many handlers a thread can return from. Older ones were usually left by `siglongjmp`.
const NESTING_MAX: usize = 64;

/// The parts of a `sigaction` that shape the frame.
#[derive(Clone, Copy, Debug)]
pub struct Handler {
    /// The function to call.
    pub address: u64,
    /// The code that it returns to, which calls `rt_sigreturn`.
    pub restorer: u64,
    /// Whether the action has `SA_ONSTACK`.
    pub uses_alternate_stack: bool,
}

impl Handler {
    /// Describes a signal handler.
    pub const fn new(address: u64, restorer: u64, uses_alternate_stack: bool) -> Handler {
        Handler { address, restorer, uses_alternate_stack }
    }
}

/// The contents of a `siginfo_t`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignalInfo {
    /// The signal's number.
    pub signal: i32,
    /// Its `si_code`.
    pub code: i32,
    /// The address of a fault, or the sender as `si_pid | si_uid << 32`.
    pub detail: u64,
    /// The next word: the status of a child, or the value of a timer.
    pub value: u64,
}

impl SignalInfo {
    /// Describes a signal.
    pub const fn new(signal: i32, code: i32, detail: u64) -> SignalInfo {
        SignalInfo { signal, code, detail, value: 0 }
    }
}

#[derive(Clone, Default)]
pub(super) struct ThreadSignals {
    /// The alternate stack, which is empty if disabled.
    stack: Range<u64>,
    /// Each frame's address and whole XSAVE area. In the frame, the area would make addresses depend on the CPU.
    frames: VecDeque<(u64, Vec<u8>)>,
}

impl ThreadSignals {
    fn is_on_stack(&self, pointer: u64) -> bool {
        self.stack.start < pointer && pointer <= self.stack.end
    }

    /// Returns a `stack_t`.
    fn describe_stack(&self, pointer: u64) -> [u64; 3] {
        let state = if self.is_on_stack(pointer) { libc::SS_ONSTACK } else { 0 };
        let flags = if self.stack.is_empty() { libc::SS_DISABLE } else { state };
        [self.stack.start, flags as u64, self.stack.end - self.stack.start]
    }

    /// Returns the address for a frame, unless it would overflow the alternate stack.
    fn place_frame(&self, pointer: u64, handler: Handler) -> Option<u64> {
        let is_nested = self.is_on_stack(pointer);
        let switches = handler.uses_alternate_stack && !self.stack.is_empty() && !is_nested;
        let top = if switches { self.stack.end } else { pointer.checked_sub(RED_ZONE)? };
        // A function expects its return address just below a multiple of 16.
        let frame = (top & !63).checked_sub(FRAME_WORDS as u64 * 8)?;
        (!(switches || is_nested) || self.is_on_stack(frame)).then_some(frame)
    }
}

impl Guest {
    /// Makes a thread continue in a signal handler. A call that it has stopped at must already have its result.
    ///
    /// `mask` is the signal mask to restore afterwards. If the frame does not fit, the thread is unchanged, and Linux
    /// would raise SIGSEGV.
    pub fn enter_handler(
        &mut self,
        thread: ThreadId,
        handler: Handler,
        info: SignalInfo,
        mask: u64,
    ) -> Result<Result<(), BadAddress>> {
        self.unload()?;
        let thread = self.threads.get(thread);
        let (r, signals) = (&mut thread.registers, &mut thread.signals);
        let Some(at) = signals.place_frame(r.rsp, handler) else { return Ok(Err(BadAddress)) };
        let address_of = |word: usize| at + word as u64 * 8;

        let mut frame = [0; FRAME_WORDS];
        frame[0] = handler.restorer;
        frame[STACK..GENERAL].copy_from_slice(&signals.describe_stack(r.rsp));
        for (word, register) in frame[GENERAL..].iter_mut().zip(general(r)) {
            *word = *register;
        }
        frame[GENERAL + libc::REG_CSGSFS as usize] = r.cs | r.ss << 48;
        (frame[VECTORS_POINTER], frame[MASK]) = (address_of(VECTORS), mask);
        frame[INFO..INFO + 4].copy_from_slice(&[
            info.signal as u64,
            (info.code as u32).into(),
            info.detail,
            info.value,
        ]);
        let mut frame = frame.map(u64::to_le_bytes);
        copy_portable(&thread.vectors, frame[VECTORS..].as_flattened_mut());
        if self.tracee.write(at, frame.as_flattened()).is_err() {
            return Ok(Err(BadAddress));
        }

        signals.frames.retain(|(old, _)| *old != at);
        signals.frames.truncate(NESTING_MAX - 1);
        let vectors = std::mem::replace(&mut thread.vectors, self.initial_vectors.clone());
        signals.frames.push_front((at, vectors));
        (r.rip, r.rsp, r.rax) = (handler.address, at, 0);
        (r.rdi, r.rsi, r.rdx) = (info.signal as u64, address_of(INFO), address_of(CONTEXT));
        r.eflags &= !TRAP_AND_DIRECTION_FLAGS;
        Ok(Ok(()))
    }

    /// Serves `rt_sigreturn`, which has no result, and returns the signal mask to restore.
    ///
    /// The handler may have changed the registers and the mask in its frame.
    pub fn leave_handler(&mut self, thread: ThreadId) -> Result<Result<u64, BadAddress>> {
        let state = self.threads.get(thread);
        let at = state.registers.rsp.wrapping_sub(8);
        let Ok(frame) = self.tracee.read_words::<FRAME_WORDS>(at) else {
            return Ok(Err(BadAddress));
        };
        let frames = &mut state.signals.frames;
        let saved = frames.iter().position(|(it, _)| *it == at).and_then(|it| frames.remove(it));
        (_, state.vectors) = saved
            .ok_or(Error::Unsupported("a return from a moved or too deeply nested signal frame"))?;
        copy_portable(frame.map(u64::to_le_bytes)[VECTORS..].as_flattened(), &mut state.vectors);
        state.vectors[IN_USE] |= 0b11;
        for (word, register) in frame[GENERAL..].iter().zip(general(&mut state.registers)) {
            *register = *word;
        }
        self.loaded.take_if(|loaded| *loaded == thread);
        Ok(Ok(frame[MASK]))
    }

    pub(super) fn sigaltstack(&mut self, thread: ThreadId, new: u64, old: u64) -> Result<(), i32> {
        let thread = self.threads.get(thread);
        let before = thread.signals.describe_stack(thread.registers.rsp);
        if new != 0 {
            let [start, flags, len] = self.tracee.read_words(new).or(Err(libc::EFAULT))?;
            thread.signals.stack = match flags as i32 {
                _ if thread.signals.is_on_stack(thread.registers.rsp) => return Err(libc::EPERM),
                libc::SS_DISABLE => 0..0,
                0 | libc::SS_ONSTACK if len < libc::MINSIGSTKSZ as u64 => return Err(libc::ENOMEM),
                0 | libc::SS_ONSTACK => start..start.saturating_add(len),
                _ => return Err(libc::EINVAL),
            };
        }
        if old != 0 {
            self.tracee.write_words(old, before).or(Err(libc::EFAULT))?;
        }
        Ok(())
    }
}

/// Returns the registers in the order of `mcontext_t`.
fn general(registers: &mut Registers) -> [&mut u64; 18] {
    let Registers { r8, r9, r10, r11, r12, r13, r14, r15, .. } = registers;
    let Registers { rdi, rsi, rbp, rbx, rdx, rax, rcx, rsp, rip, eflags, .. } = registers;
    [r8, r9, r10, r11, r12, r13, r14, r15, rdi, rsi, rbp, rbx, rdx, rax, rcx, rsp, rip, eflags]
}

fn copy_portable(source: &[u8], target: &mut [u8]) {
    for range in PORTABLE {
        target[range.clone()].copy_from_slice(&source[range]);
    }
}
