//! A copy-on-write view of a state file: writes stay in memory, and the file is never changed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fmt, io};

use crate::platform::StateFile;

/// The granularity of copy-on-write and of skipping unreadable data, in bytes.
const PAGE: u64 = 4096;

/// A [`StateFile`] that reads from an optional base file and keeps all writes in memory.
#[derive(Default)]
pub(super) struct Overlay {
    base: Option<Arc<dyn StateFile>>,
    changes: Mutex<Changes>,
}

#[derive(Default)]
struct Changes {
    size: u64,
    /// The base file is visible up to this offset.
    base_size: u64,
    /// Modified pages by offset.
    pages: BTreeMap<u64, Vec<u8>>,
}

impl Overlay {
    pub(super) fn over(base: &Arc<dyn StateFile>) -> io::Result<Overlay> {
        let size = base.size()?;
        let changes = Changes { size, base_size: size, pages: BTreeMap::new() };
        Ok(Overlay { base: Some(Arc::clone(base)), changes: Mutex::new(changes) })
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().expect("lock poisoned")
    }

    /// Unreadable pages read as zeros, so that checksums report them like any other damage.
    fn read_base(&self, base_size: u64, offset: u64, out: &mut [u8]) {
        out.fill(0);
        let len = out.len().min(base_size.saturating_sub(offset) as usize);
        let Some(base) = self.base.as_ref().filter(|_| len > 0) else { return };
        if base.read(offset, &mut out[..len]).is_ok() {
            return;
        }
        let mut done = 0;
        while done < len {
            let at = offset + done as u64;
            let part = &mut out[done..len.min(done + (PAGE - at % PAGE) as usize)];
            if base.read(at, part).is_err() {
                part.fill(0);
            }
            done += part.len();
        }
    }
}

impl StateFile for Overlay {
    fn size(&self) -> io::Result<u64> {
        Ok(self.changes().size)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let (changes, end) = (self.changes(), offset.saturating_add(out.len() as u64));
        if end > changes.size {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.read_base(changes.base_size, offset, out);
        for (&start, page) in changes.pages.range(offset - offset % PAGE..end) {
            let (from, to) = (start.max(offset), end.min(start + PAGE));
            let part = &page[(from - start) as usize..(to - start) as usize];
            out[(from - offset) as usize..(to - offset) as usize].copy_from_slice(part);
        }
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let (mut changes, end) = (self.changes(), offset + bytes.len() as u64);
        let base_size = changes.base_size;
        for start in (offset - offset % PAGE..end).step_by(PAGE as usize) {
            let page = changes.pages.entry(start).or_insert_with(|| {
                let mut page = vec![0; PAGE as usize];
                self.read_base(base_size, start, &mut page);
                page
            });
            let (from, to) = (start.max(offset), end.min(start + PAGE));
            let part = &bytes[(from - offset) as usize..(to - offset) as usize];
            page[(from - start) as usize..(to - start) as usize].copy_from_slice(part);
        }
        changes.size = changes.size.max(end);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut changes = self.changes();
        changes.size = len;
        changes.base_size = changes.base_size.min(len);
        changes.pages.split_off(&len);
        if let Some(page) = changes.pages.get_mut(&(len - len % PAGE)) {
            page[(len % PAGE) as usize..].fill(0);
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for Overlay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Overlay").field("base", &self.base).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_and_truncation_leave_the_base_unchanged() {
        let base: Arc<dyn StateFile> = Arc::new(Overlay::default());
        base.write(0, &[1; 5000]).unwrap();
        let overlay = Overlay::over(&base).unwrap();
        overlay.write(4095, &[2, 2]).unwrap();
        overlay.set_len(4098).unwrap();
        overlay.set_len(4100).unwrap();
        let mut read = [9; 6];
        overlay.read(4094, &mut read).unwrap();
        assert_eq!(read, [1, 2, 2, 1, 0, 0]);
        base.read(4094, &mut read).unwrap();
        assert_eq!(read, [1; 6]);
    }
}
