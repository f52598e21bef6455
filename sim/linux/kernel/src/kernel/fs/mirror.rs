//! The real in-memory file behind the mappings of a simulated one.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};

use mettle_world::disk::{self, PAGE};

use crate::raw;

/// How much of a mirror is read at a time, in bytes.
const CHUNK_BYTES: u64 = 16 * PAGE;

#[derive(Debug)]
pub(super) struct Mirror {
    pub(super) file: File,
    is_writable: AtomicBool,
    on_real_machine: fn(&mut dyn FnMut()),
}

impl Mirror {
    pub(super) fn new(file: File, on_real_machine: fn(&mut dyn FnMut())) -> Mirror {
        Mirror { file, is_writable: AtomicBool::new(false), on_real_machine }
    }

    /// Returns whether it has ever had a shared writable mapping.
    pub(super) fn is_writable(&self) -> bool {
        self.is_writable.load(Ordering::Relaxed)
    }

    pub(super) fn set_writable(&self) {
        self.is_writable.store(true, Ordering::Relaxed);
    }
}

impl disk::Mirror for Mirror {
    fn visit_writable(&self, range: Range<u64>, visit: &mut dyn FnMut(u64, &[u8])) {
        if !self.is_writable() {
            return;
        }
        let (mut at, mut bytes) = (range.start / PAGE * PAGE, Vec::new());
        let limit = range.end.checked_next_multiple_of(PAGE).unwrap_or(u64::MAX);
        (self.on_real_machine)(&mut || {
            while let Some(extent) = raw::next_extent(&self.file, at).filter(|it| it.start < limit)
            {
                at = extent.end.min(limit);
                for start in (extent.start..at).step_by(CHUNK_BYTES as usize) {
                    bytes.resize(CHUNK_BYTES.min(at - start) as usize, 0);
                    self.file.read_exact_at(&mut bytes, start).expect("a memory file is readable");
                    for (page, index) in bytes.chunks(PAGE as usize).zip(0..) {
                        visit(start + index * PAGE, page);
                    }
                }
            }
        });
    }

    fn overwrite(&self, at: u64, bytes: &[u8]) {
        (self.on_real_machine)(&mut || {
            self.file.write_all_at(bytes, at).expect("a memory file is writable");
        });
    }
}
