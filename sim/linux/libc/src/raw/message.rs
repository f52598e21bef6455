//! The system call by which an isolated process reaches the simulator. Its arguments are a [`MessageKind`], a text and a
//! buffer, the last two with their lengths.

use std::ffi::{c_int, c_long, c_void};
use std::io;

use super::{fault, trap, unwind};

/// Linux has no call with this number.
pub(crate) const NUMBER: c_long = 0x6d65;
/// The handler of this signal sends its thread's stack.
pub(crate) const STACK_SIGNAL: c_int = fault::SAMPLE;
/// Maximum number of frames in a stack.
const FRAMES_MAX: usize = 160;

#[derive(Clone, Copy)]
pub(crate) enum MessageKind {
    /// The test has reached its simulation. The result is 1 if panics may unwind.
    Started,
    /// The result is the length of the reply, which is in the buffer if it fits.
    Request,
    /// Fetches the reply that did not fit. The address of the request identifies it.
    LongReply,
    /// The system has caught a panic.
    Caught,
    /// The buffer has a stack.
    Stack,
    /// These two end the process. After a panic, the buffer has its stack.
    Returned,
    Panicked,
}

pub(crate) fn send(kind: MessageKind, text: &[u8], buffer: &mut [u8]) -> usize {
    let (start, len) = (buffer.as_mut_ptr(), buffer.len());
    // SAFETY: the simulator stays within both slices, and the real kernel rejects the call.
    let result =
        unsafe { libc::syscall(NUMBER, kind as usize, text.as_ptr(), text.len(), start, len) };
    result.try_into().expect("only the simulator starts an isolated process")
}

/// It does not allocate, because a signal handler calls it.
pub(crate) fn send_with_stack(kind: MessageKind, text: &[u8]) {
    let mut frames = [[0; 4]; FRAMES_MAX];
    let count = unwind::offsets(&mut frames);
    send(kind, text, frames[..count].as_flattened_mut());
}

pub(super) fn install() -> io::Result<()> {
    unsafe extern "C" fn on_signal(_: c_int, _: *mut libc::siginfo_t, _: *mut c_void) {
        send_with_stack(MessageKind::Stack, &[]);
    }
    // The first walk makes system calls, and the handler may make none.
    unwind::offsets(&mut [[0; 4]]);
    trap::set_handler(STACK_SIGNAL, on_signal, 0)
}
