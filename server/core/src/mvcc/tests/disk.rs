//! An in-memory file that can simulate power loss and corruption.

use std::io;
use std::sync::{Arc, Mutex};

use crate::platform::StateFile;

const SECTOR_BYTES: usize = 512;
/// redb's page size in bytes.
const PAGE_BYTES: usize = 4096;

/// An in-memory [`StateFile`]. Clones refer to the same file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk(Arc<Mutex<Contents>>);

#[derive(Clone, Debug, Default)]
struct Contents {
    synced: Vec<u8>,
    now: Vec<u8>,
    /// Changes since the last fsync, in order.
    unsynced: Vec<Change>,
    fails_sync: bool,
    /// The offset and length of each page cache eviction.
    forgotten: Vec<(u64, u64)>,
    /// Copies of the file taken before each fsync; `Some` only while `before_syncs` runs.
    moments: Option<Vec<Disk>>,
}

#[derive(Clone, Debug)]
enum Change {
    Len(usize),
    Write(usize, Vec<u8>),
}

impl Disk {
    pub(crate) fn file(&self) -> Box<dyn StateFile> {
        Box::new(self.clone())
    }

    /// Returns the file after a power loss. `keeps` decides for each unsynced sector whether it survives.
    pub(crate) fn after_power_loss(&self, mut keeps: impl FnMut() -> bool) -> Disk {
        let contents = self.0.lock().unwrap();
        let mut left = contents.synced.clone();
        for change in &contents.unsynced {
            match change {
                Change::Len(len) if keeps() => left.resize(*len, 0),
                Change::Len(_) => {}
                Change::Write(offset, bytes) => {
                    for (number, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
                        let from = offset + number * SECTOR_BYTES;
                        if keeps() {
                            left.resize(left.len().max(from + sector.len()), 0);
                            left[from..from + sector.len()].copy_from_slice(sector);
                        }
                    }
                }
            }
        }
        let contents = Contents { synced: left.clone(), now: left, ..Contents::default() };
        Disk(Arc::new(Mutex::new(contents)))
    }

    /// Runs `work`, and returns a copy of the file from just before each fsync, including unsynced writes.
    pub(crate) fn before_syncs(&self, work: impl FnOnce()) -> Vec<Disk> {
        self.0.lock().unwrap().moments = Some(Vec::new());
        work();
        self.0.lock().unwrap().moments.take().unwrap()
    }

    pub(crate) fn len_bytes(&self) -> usize {
        self.0.lock().unwrap().now.len()
    }

    pub(crate) fn begins_with(&self, bytes: &[u8]) -> bool {
        self.0.lock().unwrap().now.starts_with(bytes)
    }

    pub(crate) fn flip_bit(&self, bit: usize) {
        self.0.lock().unwrap().now[bit / 8] ^= 1 << (bit % 8);
    }

    /// Flips a bit in the first occurrence of `bytes`.
    pub(crate) fn flip_bit_of(&self, bytes: &[u8]) {
        let mut contents = self.0.lock().unwrap();
        let place = contents.now.windows(bytes.len()).position(|window| window == bytes);
        contents.now[place.expect("the bytes are in the file")] ^= 1;
    }

    /// Flips a bit in each of the first `most` occurrences of `bytes`.
    pub(crate) fn flip_bit_of_all(&self, bytes: &[u8], most: usize) {
        let now = &mut self.0.lock().unwrap().now;
        let places = (0..now.len()).filter(|place| now[*place..].starts_with(bytes));
        for place in places.take(most).collect::<Vec<_>>() {
            now[place] ^= 1;
        }
    }

    /// Returns the total size of the pages that are not all zeros, in bytes.
    pub(crate) fn used_bytes(&self) -> usize {
        let now = &self.0.lock().unwrap().now;
        now.chunks(PAGE_BYTES).filter(|page| page.iter().any(|byte| *byte != 0)).count()
            * PAGE_BYTES
    }

    /// Returns an independent, fully synced copy of the file.
    pub(crate) fn copy(&self) -> Disk {
        let now = self.0.lock().unwrap().now.clone();
        let contents = Contents { synced: now.clone(), now, ..Contents::default() };
        Disk(Arc::new(Mutex::new(contents)))
    }

    /// Returns the numbers of the pages that differ from `older`.
    pub(crate) fn pages_changed_since(&self, older: &Disk) -> Vec<usize> {
        let (now, then) = (self.0.lock().unwrap(), older.0.lock().unwrap());
        let pages = now.now.chunks_exact(PAGE_BYTES).zip(then.now.chunks_exact(PAGE_BYTES));
        pages.enumerate().filter(|(_, (now, then))| now != then).map(|(page, _)| page).collect()
    }

    /// Reverts a page to its contents in `older`, which simulates a lost write.
    pub(crate) fn go_back(&self, page: usize, older: &Disk) {
        let place = page * PAGE_BYTES..(page + 1) * PAGE_BYTES;
        let then = older.0.lock().unwrap().now[place.clone()].to_vec();
        self.0.lock().unwrap().now[place].copy_from_slice(&then);
    }

    /// Returns the offset and length of each page cache eviction since the last call.
    pub(crate) fn take_forgotten(&self) -> Vec<(u64, u64)> {
        std::mem::take(&mut self.0.lock().unwrap().forgotten)
    }

    pub(crate) fn fail_syncs(&self) {
        self.0.lock().unwrap().fails_sync = true;
    }
}

impl StateFile for Disk {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.lock().unwrap().now.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let contents = self.0.lock().unwrap();
        let from = offset as usize;
        let bytes = contents.now.get(from..from + out.len());
        out.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn forget_cached(&self, offset: u64, len: u64) -> io::Result<()> {
        self.0.lock().unwrap().forgotten.push((offset, len));
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut contents = self.0.lock().unwrap();
        contents.now.resize(len as usize, 0);
        contents.unsynced.push(Change::Len(len as usize));
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut contents = self.0.lock().unwrap();
        if contents.fails_sync {
            return Err(io::Error::other("injected fsync failure"));
        }
        if let Some(mut moments) = contents.moments.take() {
            moments.push(Disk(Arc::new(Mutex::new(contents.clone()))));
            contents.moments = Some(moments);
        }
        contents.synced = contents.now.clone();
        contents.unsynced.clear();
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut contents = self.0.lock().unwrap();
        let from = offset as usize;
        contents.now[from..from + bytes.len()].copy_from_slice(bytes);
        contents.unsynced.push(Change::Write(from, bytes.to_vec()));
        Ok(())
    }

    fn punch_hole(&self, offset: u64, len: u64) -> io::Result<bool> {
        self.write(offset, &vec![0; len as usize]).map(|()| true)
    }
}
