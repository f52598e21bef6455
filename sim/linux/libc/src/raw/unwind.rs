//! The entry of the unwinder, where every panic arrives whatever its hook does, and walks over the caller's stack.

use std::any::Any;
use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::ptr::null_mut;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicPtr, Ordering};

use super::symbols::real;
use super::{ISOLATED, handlers, image, is_in_world};

type Context = *mut c_void;
/// An exception starts with its class.
type Exception = *mut u64;
type Visit = unsafe extern "C" fn(Context, *mut c_void) -> c_int;
/// The place of an instruction in the executable.
type Offset = [u8; 4];
type Raise = unsafe extern "C-unwind" fn(Exception) -> c_int;

// Values of the Itanium exception ABI.
const SEARCH_PHASE: c_int = 1;
const NORMAL_STOP: c_int = 4;
const HANDLER_FOUND: c_int = 6;
const RUST_CLASS: u64 = u64::from_ne_bytes(*b"MOZ\0RUST");

unsafe extern "C" {
    fn _Unwind_SetIP(frame: Context, address: usize);
    fn _Unwind_GetRegionStart(frame: Context) -> usize;
    fn _Unwind_GetCFA(frame: Context) -> *mut usize;
    fn _Unwind_GetIP(frame: Context) -> usize;
    fn rust_eh_personality(
        version: c_int,
        phase: c_int,
        class: u64,
        exception: Exception,
        frame: Context,
    ) -> c_int;
}

thread_local! {
    /// The address of the function that the thread was started with.
    static MAIN: Cell<usize> = const { Cell::new(0) };
/// The frames that the next walk visits in place of the real ones.
static FOREIGN: Cell<Option<*const [Offset]>> = const { Cell::new(None) };
}

/// The function that `std::thread` starts its threads with. The first simulated thread is one of them.
static STD_MAIN: OnceLock<usize> = OnceLock::new();

pub(super) fn set_thread_main(address: usize) {
    MAIN.set(address);
    STD_MAIN.get_or_init(|| address);
}

/// Visits the caller's frames from the innermost, until `visit` returns false.
#[inline(never)]
fn walk(mut visit: &mut dyn FnMut(Context) -> bool) {
    unsafe extern "C" fn step(frame: Context, visit: *mut c_void) -> c_int {
        // SAFETY: `walk` passes its argument, which outlives the walk.
        let visit = unsafe { &mut *visit.cast::<&mut dyn FnMut(Context) -> bool>() };
        if visit(frame) { 0 } else { NORMAL_STOP }
    }
    // SAFETY: the state has the type that `step` expects.
    unsafe { backtrace(step, (&raw mut visit).cast()) };
}

/// Writes the places of the caller's frames, except those in shared libraries, and returns their number.
pub(super) fn offsets(frames: &mut [Offset]) -> usize {
    let mut count = 0;
    walk(&mut |frame| {
        // SAFETY: the frame is valid during the visit.
        let address = unsafe { _Unwind_GetIP(frame) };
        if image::has_code(address) {
            frames[count] = ((address - image::base()) as u32).to_ne_bytes();
            count += 1;
        }
        count < frames.len()
    });
    count
}

/// Turns the [`offsets`] of another process of this executable into a backtrace. The standard library finds symbols
/// only for frames that it has walked itself.
#[cfg(target_arch = "x86_64")]
pub(crate) fn backtrace_of(frames: &[Offset]) -> std::backtrace::Backtrace {
    FOREIGN.set(Some(frames));
    let backtrace = std::backtrace::Backtrace::force_capture();
    FOREIGN.set(None);
    backtrace
}

#[unsafe(export_name = "_Unwind_Backtrace")]
pub(super) unsafe extern "C" fn backtrace(visit: Visit, state: *mut c_void) -> c_int {
    // SAFETY: the function has the signature and the contract of libgcc's. `backtrace_of` borrows the frames meanwhile.
    // Setting the address changes only the unwinder's copy of the first frame, at which the real walk ends.
    unsafe {
        let Some(frames) = FOREIGN.take() else {
            return real!(c"_Unwind_Backtrace" as fn(Visit, *mut c_void) -> c_int)(visit, state);
        };
        walk(&mut |frame| {
            for offset in &*frames {
                _Unwind_SetIP(frame, image::base() + u32::from_ne_bytes(*offset) as usize);
                visit(frame, state);
            }
            false
        });
        NORMAL_STOP
    }
}

pub(crate) fn panic_text(payload: &dyn Any) -> Option<&str> {
    payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref().copied())
}

/// Returns whether `function` has a frame on the caller's stack.
pub(crate) fn is_called_from(function: *const ()) -> bool {
    let mut is_found = false;
    walk(&mut |frame| {
        // SAFETY: the frame is valid during the visit.
        is_found = unsafe { _Unwind_GetRegionStart(frame) } == function as usize;
        !is_found
    });
    is_found
}

/// Makes later backtraces end after about this many frames, by clearing a return address.
///
/// # Safety
/// The thread must never return to those frames.
pub(super) unsafe fn truncate_stack(mut frames: usize) {
    walk(&mut |frame| {
        frames = frames.saturating_sub(1);
        // SAFETY: the word below a frame belongs to the function that it has called.
        unsafe {
            let slot = _Unwind_GetCFA(frame).wrapping_sub(1);
            let is_last = frames == 0 && *slot == _Unwind_GetIP(frame);
            if is_last {
                *slot = 0;
            }
            !is_last
        }
    });
}

/// Returns whether a frame of the program would catch the exception. The one in `std::thread` does not count.
unsafe fn is_caught(exception: Exception) -> bool {
    let mut catches = 0;
    // SAFETY: in the search phase, the personality routine only reads the frame's tables.
    walk(&mut |frame| unsafe {
        let is_inner = _Unwind_GetRegionStart(frame) != MAIN.get();
        if is_inner
            && rust_eh_personality(1, SEARCH_PHASE, RUST_CLASS, exception, frame) == HANDLER_FOUND
        {
            catches += 1;
        }
        is_inner
    });
    catches > usize::from(STD_MAIN.get() == Some(&MAIN.get()))
}

#[unsafe(no_mangle)]
pub(super) unsafe extern "C-unwind" fn _Unwind_RaiseException(exception: Exception) -> c_int {
    // SAFETY: the function has the signature and the contract of libgcc's, and passes the exception to it once.
    unsafe {
        let address = libc::dlsym(libc::RTLD_NEXT, c"_Unwind_RaiseException".as_ptr());
        let Some(raise) = std::mem::transmute::<*mut c_void, Option<Raise>>(address) else {
            libc::abort()
        };
        let Some(handlers) = is_in_world().then(|| &handlers().panics).or(ISOLATED.get()) else {
            return raise(exception);
        };
        if *exception != RUST_CLASS || (handlers.may_unwind)(is_caught(exception)) {
            return raise(exception);
        }
        // Catching the panic here yields its payload before any destructor has run.
        let payload = std::panic::catch_unwind(|| raise(exception)).err();
        (handlers.panicked)(payload.as_deref().and_then(|payload| panic_text(payload)))
    }
}
