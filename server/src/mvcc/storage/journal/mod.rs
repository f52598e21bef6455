//! The state in memory, and what changes it in a journal: for a state that fits in memory.
//!
//! The file begins with two *marks* that are written in turn, each in a sector of its own; the newer one counts.
//! Behind them lie *frames*: a length, a checksum, and a batch. Each checksum covers that of the frame before,
//! so that a frame counts in its own place only. A mark says where the first frame lies, and which was the last
//! durable one when the mark was written: a walk that does not come to that frame has met damage, and behind it
//! lie the remains of writes that nobody was told of.
//!
//! Frames are only ever added. When most of them speak of what is gone, the tables are written as frames again,
//! into a part of the file that no mark points to; then a new mark points there. The same mends a file that has
//! rotted.

mod tables;

use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Batch, ReadView, Storage};
use crate::mvcc::StoreError;
use crate::mvcc::record::{self, Revision};
use crate::platform::StateFile;
use crate::probe;
use tables::Tables;

/// What a drive writes as a whole, at most. Each durable write begins a new one: a torn write damages no frame
/// that was durable before.
const BLOCK: u64 = 4096;
/// The first frames can lie here.
const FRAMES: u64 = 2 * BLOCK;
/// Names a mark.
const MAGIC: u64 = u64::from_le_bytes(*b"mettle-j");
/// Bytes that wait for the next durable batch, at most.
const WAITING_BYTES: usize = 4 << 20;
/// So much of the file may be worth nothing before it is written anew, beside as much as the tables take.
const SPARE_BYTES: u64 = 1 << 20;
/// The file grows by at least so much: a sync that finds its length unchanged is cheaper.
const GROWTH_BYTES: u64 = 256 << 10;

/// See the head of the file.
pub(super) struct Journal {
    file: Box<dyn StateFile>,
    size: AtomicU64,
    /// Whether frames were written since the last sync.
    has_unsynced_frames: AtomicBool,
    /// Whether a mark was written since the last sync.
    has_unsynced_mark: AtomicBool,
    state: Mutex<State>,
}

struct State {
    tables: Arc<Tables>,
    mark: Mark,
    /// Frames that are not in the file yet; they go to `end`.
    waiting: Vec<u8>,
    end: u64,
    /// The checksum of the last frame.
    last: u32,
    /// The file does not give back what was written.
    is_damaged: bool,
}

/// Between two frames of the file, for whoever reads it.
struct Place {
    end: u64,
    /// The checksum of the frame before.
    last: u32,
}

/// Where the frames lie.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Mark {
    magic: u64,
    /// Marks are counted.
    number: u64,
    start: u64,
    /// The checksum of a frame that was durable before the mark was written.
    durable: u32,
}

impl Mark {
    fn read(file: &dyn StateFile, number: u64) -> io::Result<Option<Mark>> {
        let mut sealed = [0; 64];
        match file.read(number * BLOCK, &mut sealed) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        let mark = record::open(&[], &sealed[1..][..sealed[0].min(63).into()]);
        Ok(mark.ok().filter(|mark: &Mark| mark.magic == MAGIC && mark.number % 2 == number))
    }

    fn newest(file: &dyn StateFile) -> io::Result<Option<Mark>> {
        let marks = [Mark::read(file, 0)?, Mark::read(file, 1)?];
        Ok(marks.into_iter().flatten().max_by_key(|mark| mark.number))
    }
}

/// What the checksum of the first frame covers.
fn salt(start: u64) -> u32 {
    crc32c::crc32c(&start.to_le_bytes())
}

impl Place {
    fn first(start: u64) -> Place {
        Place { end: start, last: salt(start) }
    }

    /// Shows the next frame and goes behind it; false when there is none.
    fn read_frame(
        &mut self,
        file: &dyn StateFile,
        size: u64,
        show: impl FnOnce(Frame<'_>),
    ) -> Result<bool, StoreError> {
        loop {
            let sealed = read_frame(file, self.end, size)?;
            let sealed = sealed.as_deref().unwrap_or_default();
            if let Ok(frame) = record::open::<Frame<'_>>(&self.last.to_le_bytes(), sealed) {
                show(frame);
                self.last = record::crc_of(sealed);
                self.end += 4 + sealed.len() as u64;
                return Ok(true);
            }
            // Each durable write began a new block.
            let next = self.end.next_multiple_of(BLOCK);
            if next == self.end {
                return Ok(false);
            }
            self.end = next;
        }
    }
}

impl State {
    /// Before the first frame.
    fn fresh(tables: Arc<Tables>, mark: Mark) -> State {
        let Place { end, last } = Place::first(mark.start);
        State { tables, mark, waiting: Vec::new(), end, last, is_damaged: false }
    }
}

/// A [`Batch`] as it is read.
#[derive(Deserialize)]
struct Frame<'a> {
    records: Vec<(Revision, Bytes)>,
    removed: Vec<Revision>,
    leases: Vec<(i64, Option<Vec<u8>>)>,
    #[serde(borrow)]
    meta: Vec<(&'a str, Option<Vec<u8>>)>,
}

/// Adds a batch as a frame; returns the frame's checksum, which the next one covers.
fn add_frame(frames: &mut Vec<u8>, last: u32, batch: &Batch<'_>) -> u32 {
    let Batch { records, removed, leases, meta } = batch;
    let sealed = record::seal(&last.to_le_bytes(), &(records, removed, leases, meta));
    let len = u32::try_from(sealed.len()).expect("a batch is far smaller than 4 GiB");
    frames.extend(len.to_le_bytes());
    frames.extend(&sealed);
    record::crc_of(&sealed)
}

impl Journal {
    fn new(file: Box<dyn StateFile>, size: u64, state: State) -> Journal {
        Journal {
            file,
            size: AtomicU64::new(size),
            has_unsynced_frames: AtomicBool::new(false),
            has_unsynced_mark: AtomicBool::new(false),
            state: Mutex::new(state),
        }
    }

    /// Whether the file is a journal.
    pub(super) fn owns(file: &dyn StateFile) -> io::Result<bool> {
        Ok(Mark::newest(file)?.is_some())
    }

    /// Begins in an empty file.
    pub(super) fn begin(file: Box<dyn StateFile>) -> Result<Journal, StoreError> {
        let mark = Mark { magic: MAGIC, number: 0, start: FRAMES, durable: salt(FRAMES) };
        let state = State::fresh(Arc::default(), mark);
        let journal = Journal::new(file, 0, state);
        journal.grow(FRAMES)?;
        journal.put_mark(&mark)?;
        journal.sync()?;
        Ok(journal)
    }

    /// Reads a file.
    pub(super) fn open(file: Box<dyn StateFile>) -> Result<Journal, StoreError> {
        let corrupt = |reason: &str| StoreError::Corrupt(reason.to_owned());
        let mark = Mark::newest(&*file).map_err(StoreError::Storage)?;
        let mark = mark.ok_or_else(|| corrupt("its journal has no mark"))?;
        let size = file.size().map_err(StoreError::Storage)?;
        let (mut tables, mut place) = (Tables::default(), Place::first(mark.start));
        let mut is_whole = place.last == mark.durable;
        while place.read_frame(&*file, size, |frame| {
            let Frame { records, removed, leases, meta } = frame;
            tables.take(&Batch { records: &records, removed: &removed, leases, meta });
        })? {
            is_whole |= place.last == mark.durable;
        }
        if !is_whole {
            probe!("journal ends before a durable frame");
            return Err(corrupt("its journal ends before a frame that was durable"));
        }
        let Place { end, last } = place;
        let state = State { end, last, ..State::fresh(Arc::new(tables), mark) };
        Ok(Journal::new(file, size, state))
    }

    /// Whether nothing was ever written.
    pub(super) fn is_new(&self) -> bool {
        self.state().tables.are_empty()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("whoever panics here has left the store failed")
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.file.sync_data().map_err(StoreError::Storage)?;
        self.has_unsynced_frames.store(false, Ordering::Relaxed);
        self.has_unsynced_mark.store(false, Ordering::Relaxed);
        Ok(())
    }

    fn grow(&self, upto: u64) -> Result<(), StoreError> {
        if upto > self.size() {
            self.set_len((upto + GROWTH_BYTES).next_multiple_of(BLOCK))?;
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), StoreError> {
        let is_early = len < self.size() && self.has_unsynced_mark.load(Ordering::Relaxed);
        assert!(!is_early, "a journal is cut to {len} bytes before its mark is durable");
        self.file.set_len(len).map_err(StoreError::Storage)?;
        self.size.store(len, Ordering::Relaxed);
        Ok(())
    }

    fn put_mark(&self, mark: &Mark) -> Result<(), StoreError> {
        let is_early = self.has_unsynced_frames.load(Ordering::Relaxed);
        assert!(!is_early, "mark {} is written before its frames are durable", mark.number);
        self.has_unsynced_mark.store(true, Ordering::Relaxed);
        let sealed = record::seal(&[], mark);
        let len = u8::try_from(sealed.len()).expect("a mark has four numbers");
        let bytes = [&[len], &sealed[..]].concat();
        self.file.write(mark.number % 2 * BLOCK, &bytes).map_err(StoreError::Storage)
    }

    /// Puts the waiting frames into the file.
    fn put_waiting(&self, state: &mut State) -> Result<(), StoreError> {
        let end = state.end + state.waiting.len() as u64;
        self.grow(end)?;
        self.has_unsynced_frames.store(true, Ordering::Relaxed);
        self.file.write(state.end, &state.waiting).map_err(StoreError::Storage)?;
        state.waiting.clear();
        state.end = end;
        Ok(())
    }

    /// Makes all frames durable.
    fn put_durable(&self, state: &mut State) -> Result<(), StoreError> {
        self.put_waiting(state)?;
        state.end = state.end.next_multiple_of(BLOCK);
        self.sync()?;
        // Without a sync of its own: the mark before leads to the same frames.
        state.mark = Mark { number: state.mark.number + 1, durable: state.last, ..state.mark };
        self.put_mark(&state.mark)
    }

    /// Writes the tables as frames again, and gives back what lies behind them.
    fn put_anew(&self, state: &mut State) -> Result<(), StoreError> {
        let tables = Arc::clone(&state.tables);
        // Frames take less than twice the bytes of what they hold.
        let has_room = FRAMES + 2 * tables.bytes() + SPARE_BYTES <= state.mark.start;
        let start = if has_room { FRAMES } else { state.end.next_multiple_of(BLOCK) };
        let mark = Mark { start, number: state.mark.number + 1, ..state.mark };
        let mut anew = State::fresh(Arc::clone(&tables), mark);
        for batch in tables.batches() {
            anew.last = add_frame(&mut anew.waiting, anew.last, &batch);
            let (end, used) = (anew.end + anew.waiting.len() as u64, state.mark.start);
            assert!(!has_room || end <= used, "frames up to {end} over those in use from {used}");
            if anew.waiting.len() > WAITING_BYTES {
                self.put_waiting(&mut anew)?;
            }
        }
        self.put_waiting(&mut anew)?;
        self.sync()?;
        anew.end = anew.end.next_multiple_of(BLOCK);
        anew.mark.durable = anew.last;
        self.put_mark(&anew.mark)?;
        self.sync()?;
        *state = anew;
        self.set_len(state.end + GROWTH_BYTES)
    }
}

/// The frame at a place of the file, if there can be one.
fn read_frame(file: &dyn StateFile, at: u64, size: u64) -> Result<Option<Vec<u8>>, StoreError> {
    let mut len = [0; 4];
    if at + 4 > size {
        return Ok(None);
    }
    file.read(at, &mut len).map_err(StoreError::Storage)?;
    let len = u64::from(u32::from_le_bytes(len));
    if len == 0 || at + 4 + len > size {
        return Ok(None);
    }
    let mut sealed = vec![0; len as usize];
    file.read(at + 4, &mut sealed).map_err(StoreError::Storage)?;
    Ok(Some(sealed))
}

impl Storage for Journal {
    fn write(&self, batch: &Batch<'_>, is_durable: bool) -> Result<(), StoreError> {
        let state = &mut *self.state();
        state.last = add_frame(&mut state.waiting, state.last, batch);
        Arc::make_mut(&mut state.tables).take(batch);
        if is_durable {
            self.put_durable(state)?;
            let used = state.end - state.mark.start;
            if state.is_damaged || used > 2 * state.tables.bytes() + SPARE_BYTES {
                self.put_anew(state)?;
            }
        } else if state.waiting.len() > WAITING_BYTES {
            self.put_waiting(state)?;
        }
        Ok(())
    }

    fn view(&self) -> Result<Arc<dyn ReadView>, StoreError> {
        Ok(Arc::clone(&self.state().tables) as Arc<dyn ReadView>)
    }

    fn is_whole(&self) -> Result<bool, StoreError> {
        let (mark, size) = (self.state().mark, self.size());
        let mut place = Place::first(mark.start);
        while place.last != mark.durable {
            let read = place.read_frame(&*self.file, size, |_| {});
            if !matches!(read, Ok(true)) {
                let mut state = self.state();
                // It may have been written anew meanwhile, and the file cut off where it was.
                if state.mark.start != mark.start {
                    return Ok(true);
                }
                state.is_damaged = !read?;
                return Ok(!state.is_damaged);
            }
        }
        Ok(true)
    }

    fn tighten(&mut self) -> Result<(), StoreError> {
        self.put_anew(&mut self.state())
    }

    fn size(&self) -> u64 {
        self.size.load(Ordering::Relaxed)
    }
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a journal of {} bytes", self.size())
    }
}

#[cfg(test)]
mod tests;
