//! The code and the statics of the test program, which all simulated processes share.
//!
//! **Safety.** The linker's symbols bound mapped memory, and only one thread runs while it is read or written.

use std::collections::BTreeMap;

unsafe extern "C" {
    static __executable_start: u8;
    static _etext: u8;
    static mut __data_start: u8;
    static mut __bss_start: u8;
    static mut _end: u8;
}

/// Returns the address at which the program is loaded.
pub(super) fn base() -> usize {
    &raw const __executable_start as usize
}

/// Returns whether an instruction belongs to the program, and not to a shared library.
pub(super) fn has_code(address: usize) -> bool {
    (base()..&raw const _etext as usize).contains(&address)
}

/// Lets another thread call `std::process::exit`. It stores the address of its first caller's `errno` in a static, and
/// blocks all later callers before they pass their exit code on.
pub(super) fn release_exit_guard() {
    // SAFETY: see the module's comment. The thread is about to end, so nothing needs a pointer to its `errno`.
    unsafe {
        let own = libc::__errno_location() as usize;
        let mut word =
            (&raw mut __bss_start as usize).next_multiple_of(size_of::<usize>()) as *mut usize;
        while word.wrapping_add(1) as usize <= &raw mut _end as usize {
            if word.read_volatile() == own {
                word.write_volatile(0);
            }
            word = word.wrapping_add(1);
        }
    }
}

fn copy_statics(copy: &mut Vec<u8>) {
    let start = &raw const __data_start;
    let len = &raw const _end as usize - start as usize;
    // The allocator may have statics, so it runs before they are read.
    copy.resize(len, 0);
    // SAFETY: see the module's comment.
    unsafe { libc::memcpy(copy.as_mut_ptr().cast(), std::hint::black_box(start).cast(), len) };
}

/// The bytes of statics that some code has changed: for each offset, the old and the new value.
#[derive(Default)]
pub(crate) struct Changes(BTreeMap<usize, [u8; 2]>);

impl Changes {
    /// Returns whether any byte still has its new value.
    pub(crate) fn remain(&self) -> bool {
        let mut now = Vec::new();
        copy_statics(&mut now);
        self.0.iter().any(|(at, [old, new])| old != new && now[*at] == *new)
    }
}

/// Collects the changes between each `resume` and the next `suspend`.
#[derive(Default)]
pub(super) struct Watch {
    before: Vec<u8>,
    after: Vec<u8>,
    pub(super) changes: Changes,
}

impl Watch {
    pub(super) fn resume(&mut self) {
        copy_statics(&mut self.after);
        copy_statics(&mut self.before);
    }

    pub(super) fn suspend(&mut self) {
        copy_statics(&mut self.after);
        if self.before == self.after {
            return;
        }
        for (at, (old, new)) in self.before.iter().zip(&self.after).enumerate() {
            if old != new {
                self.changes.0.entry(at).or_insert([*old; 2])[1] = *new;
            }
        }
    }
}
