//! The file that holds the key-value store on a real disk, with read-ahead for sequential page reads such as redb's
//! scan at startup.

use std::fs;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::{Mutex, MutexGuard};

use super::Syncs;
use crate::StateFile;

/// Size of the read-ahead buffer, in bytes.
const AHEAD_BYTES: usize = 128 << 10;

/// redb's page size. Reads of any other length come from the segment backend and bypass read-ahead.
const PAGE_BYTES: usize = 4096;

/// A [`StateFile`] backed by a real file.
#[derive(Debug)]
pub(super) struct RealStateFile {
    file: fs::File,
    syncs: Syncs,
    /// The read-ahead buffer. Writers hold this lock while they modify the file, so the buffer is never stale.
    ahead: Mutex<ReadAhead>,
}

/// An up-to-date copy of the file's bytes from offset `begin`.
#[derive(Debug, Default)]
struct ReadAhead {
    begin: u64,
    bytes: Vec<u8>,
    /// The offset at which the last read from the file ended.
    next: u64,
}

impl RealStateFile {
    pub(super) fn new(file: fs::File, syncs: Syncs) -> RealStateFile {
        // One range request makes hundreds of reads, and each would check atime. Ignore errors: `O_NOATIME` is only
        // allowed for the file's owner.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::NOATIME);
        RealStateFile { file, syncs, ahead: Mutex::default() }
    }

    /// Clears the read-ahead buffer, and returns a guard that keeps it empty while the file is modified.
    fn change(&self) -> MutexGuard<'_, ReadAhead> {
        let mut ahead = self.ahead.lock().expect("lock poisoned");
        ahead.bytes.clear();
        ahead
    }
}

impl StateFile for RealStateFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        // `try_lock`, so that a reader never blocks on another reader.
        if out.len() == PAGE_BYTES
            && let Ok(mut ahead) = self.ahead.try_lock()
            && let Some(found) = ahead.read(&self.file, offset, out.len())
        {
            out.copy_from_slice(found);
            return Ok(());
        }
        self.file.read_exact_at(out, offset)
    }

    #[cfg(target_os = "linux")]
    fn is_cached(&self, offset: u64, len: usize) -> bool {
        use rustix::io::{ReadWriteFlags, preadv2};
        let mut bytes = vec![0; len];
        let into = &mut [io::IoSliceMut::new(&mut bytes)];
        preadv2(&self.file, into, offset, ReadWriteFlags::NOWAIT) == Ok(len)
    }

    #[cfg(target_os = "linux")]
    fn forget_cached(&self, offset: u64, len: u64) -> io::Result<()> {
        use rustix::fs::{Advice, fadvise};
        // To `fadvise`, a length of zero means the rest of the file.
        let Some(len) = std::num::NonZeroU64::new(len) else { return Ok(()) };
        drop(self.change());
        Ok(fadvise(&self.file, offset, Some(len), Advice::DontNeed)?)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let _changing = self.change();
        self.file.write_all_at(bytes, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let _changing = self.change();
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.syncs.data(&self.file)
    }

    #[cfg(target_os = "linux")]
    fn punch_hole(&self, offset: u64, len: u64) -> io::Result<bool> {
        use rustix::fs::{FallocateFlags, fallocate};
        use rustix::io::Errno;
        let _changing = self.change();
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        match fallocate(&self.file, hole, offset, len) {
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(false),
            punched => Ok(punched.map(|()| true)?),
        }
    }
}

impl ReadAhead {
    /// Serves a read from the buffer, refilling it first if the access is nearly sequential.
    /// Returns `None` if the caller must read the file directly.
    fn read(&mut self, file: &fs::File, offset: u64, len: usize) -> Option<&[u8]> {
        if self.place(offset, len).is_none() {
            let is_next = (self.next..self.next + AHEAD_BYTES as u64).contains(&offset);
            self.next = offset + len as u64;
            if !is_next || !self.fill(file, offset) {
                return None;
            }
            self.next = self.next.max(offset + self.bytes.len() as u64);
        }
        let place = self.place(offset, len)?;
        Some(&self.bytes[place..place + len])
    }

    fn place(&self, offset: u64, len: usize) -> Option<usize> {
        let place = usize::try_from(offset.checked_sub(self.begin)?).ok()?;
        (place.checked_add(len)? <= self.bytes.len()).then_some(place)
    }

    /// Refills the buffer. On an I/O error, empties it and returns false: the bad page may be one that is not needed.
    fn fill(&mut self, file: &fs::File, offset: u64) -> bool {
        self.bytes.resize(AHEAD_BYTES, 0);
        let read = file.read_at(&mut self.bytes, offset);
        self.bytes.truncate(*read.as_ref().unwrap_or(&0));
        self.begin = offset;
        read.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_ahead_is_never_stale() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("file");
        let mut options = fs::OpenOptions::new();
        let options = options.read(true).write(true).create(true).truncate(true);
        let file = RealStateFile::new(options.open(&path).unwrap(), Syncs::Real);
        let mut wanted: Vec<u8> = (0..AHEAD_BYTES * 3 + 100).map(|at| (at / 4096) as u8).collect();
        file.write(0, &wanted).unwrap();
        let read = |offset: usize, len: usize| {
            let mut out = vec![0; len];
            file.read(offset as u64, &mut out).map(|()| out)
        };
        for change in 0..4u8 {
            for at in (0..wanted.len()).step_by(4096) {
                let end = wanted.len().min(at + 4096);
                assert_eq!(read(at, end - at).unwrap(), wanted[at..end], "at {at}");
                if at == 40 * 4096 {
                    assert!(
                        !file.ahead.lock().unwrap().bytes.is_empty(),
                        "the read-ahead buffer is empty"
                    );
                    wanted[at + 5000] = 100 + change;
                    file.write(at as u64 + 5000, &[100 + change]).unwrap();
                }
            }
        }
        read(0, 4096).unwrap();
        file.set_len(8192).unwrap();
        assert_eq!(read(8192, 1).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert_eq!(read(4096, 8192).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
