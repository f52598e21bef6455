//! The state's file. Whoever reads its pages in order, as redb does when a member starts, asks the system once for
//! many of them.

use std::fs;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::{Mutex, MutexGuard};

use super::Syncs;
use crate::StateFile;

/// Read at once, where one page is wanted after another.
const AHEAD_BYTES: usize = 128 << 10;

/// redb's page. Reads of other lengths are of segments, and ask for all that they need.
const PAGE_BYTES: usize = 4096;

/// See the head of the file.
#[derive(Debug)]
pub(super) struct RealStateFile {
    file: fs::File,
    syncs: Syncs,
    /// Held by whoever changes the file, so that nothing old is kept.
    ahead: Mutex<Ahead>,
}

/// A piece of the file, as it is.
#[derive(Debug, Default)]
struct Ahead {
    begin: u64,
    bytes: Vec<u8>,
    /// Where the last read from the file ended.
    next: u64,
}

impl RealStateFile {
    pub(super) fn new(file: fs::File, syncs: Syncs) -> RealStateFile {
        // A page of keys is hundreds of reads, and each would look at the clock. Only a file's owner may ask for this.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::NOATIME);
        RealStateFile { file, syncs, ahead: Mutex::default() }
    }

    /// Forgets what was read, until the change is done.
    fn change(&self) -> MutexGuard<'_, Ahead> {
        let mut ahead = self.ahead.lock().expect("nobody panics with it");
        ahead.bytes.clear();
        ahead
    }
}

impl StateFile for RealStateFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        // Nobody waits here for another reader.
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
        // No length would mean the rest of the file.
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

impl Ahead {
    /// Finds bytes that were read before, or reads them with what follows if they lie close behind the last ones.
    /// None where they have to be read by themselves.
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

    /// False, and nothing is kept, when the disk fails: maybe it does so on a page that nobody wanted.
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
    fn what_is_read_ahead_is_never_old() {
        let path = std::env::temp_dir().join(format!("mettle-state-{}", std::process::id()));
        let mut options = fs::OpenOptions::new();
        let options = options.read(true).write(true).create(true).truncate(true);
        let file = RealStateFile::new(options.open(&path).unwrap(), Syncs::Real);
        fs::remove_file(path).unwrap();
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
                    assert!(!file.ahead.lock().unwrap().bytes.is_empty(), "nothing is read ahead");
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
