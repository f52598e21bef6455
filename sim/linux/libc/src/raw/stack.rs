//! The stack of a simulated thread. The simulated kernel runs on it too, so it is larger than the program asked for.

use std::cell::Cell;
use std::mem::MaybeUninit;

use libc::pthread_attr_t;

/// The part of a stack that is added for the simulated kernel, in bytes.
const RESERVE_BYTES: usize = 128 << 10;
/// The inaccessible area below a stack, in bytes.
const GUARD_BYTES: usize = 128 << 10;
/// How deep the simulated kernel's frames reach in a system call, in bytes.
const WIPED_BYTES: usize = 16 << 10;

thread_local! {
    /// The lowest and the highest address of a stack that has the reserve.
    static BOUNDS: Cell<[usize; 2]> = const { Cell::new([0; 2]) };
}

/// Returns the attributes with the reserve and the guard added, unless the program supplies the stack itself.
///
/// # Safety
/// `given` is null or initialized. The result borrows from it, and must not be destroyed.
pub(super) unsafe fn enlarged(given: *const pthread_attr_t) -> Option<pthread_attr_t> {
    // SAFETY: all pointers are to live locals, and the setters change only plain fields of the copy.
    unsafe {
        let mut attributes = std::mem::zeroed();
        libc::pthread_attr_init(&raw mut attributes);
        attributes = given.as_ref().copied().unwrap_or(attributes);
        if bounds(&attributes)[1] != 0 {
            return None;
        }
        let mut size = 0;
        libc::pthread_attr_getstacksize(&raw const attributes, &raw mut size);
        libc::pthread_attr_setstacksize(&raw mut attributes, size.saturating_add(RESERVE_BYTES));
        libc::pthread_attr_setguardsize(&raw mut attributes, GUARD_BYTES);
        Some(attributes)
    }
}

fn bounds(attributes: &pthread_attr_t) -> [usize; 2] {
    let (mut lowest, mut size) = (std::ptr::null_mut(), 0);
    // SAFETY: all three pointers are valid.
    unsafe { libc::pthread_attr_getstack(attributes, &raw mut lowest, &raw mut size) };
    [lowest as usize, (lowest as usize).wrapping_add(size)]
}

/// Records the bounds of the calling thread's stack, which was [`enlarged`].
pub(super) fn measure() {
    // SAFETY: the attributes are used only after libc has initialized them.
    unsafe {
        let mut attributes = std::mem::zeroed();
        if libc::pthread_getattr_np(libc::pthread_self(), &raw mut attributes) == 0 {
            BOUNDS.set(bounds(&attributes));
            libc::pthread_attr_destroy(&raw mut attributes);
        }
    }
}

/// Returns whether the reserve is left, or `None` on another stack, such as a coroutine's.
pub(super) fn has_room() -> Option<bool> {
    let [lowest, highest] = BOUNDS.get();
    let here = (&raw const lowest) as usize;
    (here < highest && here + GUARD_BYTES >= lowest).then_some(here > lowest + RESERVE_BYTES / 2)
}

/// Returns whether an address is so near the end of the stack that a fault there is an overflow.
pub(super) fn is_at_end(address: usize) -> bool {
    let [lowest, _] = BOUNDS.get();
    lowest != 0 && (lowest - GUARD_BYTES..lowest + WIPED_BYTES).contains(&address)
}

/// Makes half of the guard usable. Returns whether that succeeded.
#[cfg(target_arch = "x86_64")]
pub(super) fn extend() -> bool {
    let start = std::ptr::without_provenance_mut(BOUNDS.get()[0].wrapping_sub(GUARD_BYTES / 2));
    // SAFETY: the pages belong to this thread's guard, and hold no data.
    unsafe { libc::mprotect(start, GUARD_BYTES / 2, libc::PROT_READ | libc::PROT_WRITE) == 0 }
}

/// Clears what the simulator has left below the caller's frame. The program could read it as uninitialized bytes.
#[inline(never)]
pub(super) fn wipe() {
    let mut area = MaybeUninit::<[u8; WIPED_BYTES]>::uninit();
    // SAFETY: the area is a live local of this size.
    unsafe { libc::explicit_bzero((&raw mut area).cast(), WIPED_BYTES) };
}
