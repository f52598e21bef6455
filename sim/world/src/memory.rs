//! Measures the memory that each member's jobs take: applying entries, and reading the store.
//!
//! A run has one thread and a job never yields, so all that is allocated during a job is that member's.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use crate::member::Member;

thread_local! {
    /// The bytes that this thread has allocated and not freed, and their maximum since the current job began.
    static LEVEL: Cell<(isize, isize)> = const { Cell::new((0, 0)) };
    static PEAKS: RefCell<BTreeMap<Member, usize>> = RefCell::default();
}

/// A global allocator that counts bytes. Without it, every measurement is 0.
pub struct Counting<A>(pub A);

#[inline(never)]
fn count(allocated: usize, freed: usize) {
    let (level, peak) = LEVEL.get();
    let level = level.wrapping_add_unsigned(allocated).wrapping_sub_unsigned(freed);
    LEVEL.set((level, peak.max(level)));
}

// SAFETY: every call is passed on unchanged, and `count` neither allocates nor panics.
#[expect(unsafe_code, reason = "an allocator cannot be written without it")]
unsafe impl<A: GlobalAlloc> GlobalAlloc for Counting<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: the caller upholds the same contract.
        unsafe { self.0.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: as above.
        unsafe { self.0.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size, layout.size());
        // SAFETY: as above.
        unsafe { self.0.realloc(block, layout, size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(0, layout.size());
        // SAFETY: as above.
        unsafe { self.0.dealloc(block, layout) }
    }
}

/// Runs a job of `member`, and records the most memory that it has held.
pub fn measure(member: Member, job: impl FnOnce()) {
    let (before, _) = LEVEL.get();
    LEVEL.set((before, before));
    job();
    let bytes = LEVEL.get().1.abs_diff(before);
    PEAKS.with_borrow_mut(|peaks| {
        let peak = peaks.entry(member).or_default();
        *peak = bytes.max(*peak);
    });
}

/// Returns the most bytes that one job of each member has held since the last call.
pub fn take_peaks() -> BTreeMap<Member, usize> {
    PEAKS.take()
}

/// Runs `work` without counting what it allocates, which is the simulator's memory and not the member's.
pub fn unmeasured<T>(work: impl FnOnce() -> T) -> T {
    let before = LEVEL.get();
    let result = work();
    LEVEL.set(before);
    result
}
