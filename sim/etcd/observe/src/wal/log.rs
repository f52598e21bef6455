//! Decodes the durable part of a member's WAL from its disk, incrementally as the WAL grows.
//!
//! Bytes that a power loss could still discard are excluded.

use mettle_world::member::Member;
use twox_hash::XxHash3_128;

use crate::wal::{DurableLog, LogReader};

const PAGE: usize = 4096;

/// A WAL segment on disk: its segment number, its file id and its bytes.
pub type Segment<'a> = (u64, u32, &'a [u8]);

/// Read access to the members' WALs on disk.
pub trait WalSource {
    /// Returns a nonzero number that changes whenever a member's durable WAL changes.
    fn log_version(&self, member: Member) -> u64;

    /// Calls `see` with the durable bytes of a member's WAL segments, in order.
    fn log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>]));

    /// Calls `see` with a member's WAL segments as a process would read them, including unsynced bytes, in order.
    fn readable_log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>]));

    /// Returns how often a member has read its WAL bypassing the page cache, if known.
    fn reads_back(&self, _member: Member) -> Option<u64> {
        None
    }

    /// Returns the number of a member's WAL segment removals that are known not to be durable yet.
    fn unsynced_removals(&self, _member: Member) -> usize {
        0
    }

    /// Returns whether a member is known to have opened its state file using bytes that were only in the page cache.
    fn builds_on_cache(&self, _member: Member) -> bool {
        false
    }
}

/// The identity of an entry at an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryId {
    pub(crate) term: u64,
    pub(crate) crc: u32,
}

/// The hard state and index range of a WAL, either decoded from disk or as reported by a member after recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogState {
    /// The term.
    pub term: u64,
    /// The candidate that the member voted for in that term; 0 if none.
    pub vote: u64,
    /// The index just before the first entry.
    pub start: u64,
    /// The index of the last entry.
    pub last: u64,
    /// A checksum of the index, term and payload of every entry.
    pub digest: u32,
}

/// What a member that is about to start can recover from its WAL.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecoverableLog {
    pub(crate) log: LogState,
    /// Whether a later record proves that more had been durable, so the damage cannot be a torn write.
    pub(crate) is_damaged: bool,
}

/// The index up to which a log matches that of the leader of `term`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEnd {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

/// The last entry of a log. The ordering is Raft's "more up to date".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LastEntry {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

/// The end of a WAL on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tail {
    /// The id of the last file, and its written length in bytes.
    pub(crate) place: (u32, usize),
    pub(crate) is_sealed: bool,
}

/// A WAL file as it was when last read.
#[derive(Clone, Copy, Debug)]
struct File {
    /// The segment number and the file id. Both are needed because a recycled file holds successive segments.
    id: (u64, u32),
    /// The [`written`] length, or in a recycled file the length decoded, since stale bytes may follow.
    bytes: usize,
    /// The highest entry index in this file or any earlier one.
    last: u64,
    /// Detects a lost tail in a recycled file, whose stale bytes keep it from appearing shorter.
    ending: Option<TailHash>,
}

/// The end offset and hash of the last bytes decoded from a recycled file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TailHash {
    end: usize,
    hash: u128,
}

impl TailHash {
    /// Hashes the page before `end`. Returns `None` if the file is shorter than `end`.
    fn of(bytes: &[u8], end: usize) -> Option<TailHash> {
        let last = bytes.get(end.saturating_sub(PAGE)..end)?;
        Some(TailHash { end, hash: XxHash3_128::oneshot(last) })
    }
}

impl File {
    /// Returns whether `segment` is this file and still contains the bytes that were decoded last.
    fn is_in(&self, segment: &Segment<'_>) -> bool {
        self.id == (segment.0, segment.1)
            && self.ending.is_none_or(|ending| TailHash::of(segment.2, ending.end) == Some(ending))
    }
}

/// Tracks one member's WAL.
#[derive(Debug)]
pub(crate) struct Log {
    /// The [`WalSource::log_version`] at the last read.
    version: u64,
    reader: LogReader,
    pub(crate) scan: Box<dyn DurableLog>,
    files: Vec<File>,
    /// Bytes decoded from files that have since been removed, and whose entries are still in `scan`.
    gone_bytes: usize,
}

impl Log {
    /// Creates a tracker that has read nothing yet.
    pub(crate) fn new(reader: LogReader) -> Log {
        Log { version: 0, reader, scan: reader(), files: Vec::new(), gone_bytes: 0 }
    }

    /// Reads a member's WAL if it may have changed. Returns whether it had to be reread from the start.
    pub(crate) fn follow(&mut self, media: &dyn WalSource, member: Member) -> bool {
        let version = media.log_version(member);
        let mut again = false;
        if version != self.version {
            media.log(member, &mut |segments| again = self.look(segments));
            self.version = version;
        }
        again
    }

    /// Makes the next read start over if any file that was decoded has since been removed.
    pub(crate) fn doubt(&mut self) {
        if self.gone_bytes > 0 {
            *self = Log::new(self.reader);
        }
    }

    /// Decodes the new bytes. Returns whether the WAL had to be reread from the start because it did not just grow.
    pub(crate) fn look(&mut self, segments: &[Segment<'_>]) -> bool {
        let is_as_before = |file: &File, segment: &Segment<'_>| {
            file.is_in(segment) && file.bytes == written(segment.2)
        };
        // In a recycled file, only the decoder can distinguish new bytes from stale ones.
        if self.scan.recycled_end().is_none()
            && self.files.len() == segments.len()
            && self.files.iter().zip(segments).all(|(file, segment)| is_as_before(file, segment))
        {
            return false;
        }
        let again = !self.has_only_grown(segments);
        if again {
            *self = Log { version: self.version, ..Log::new(self.reader) };
        }
        let mut last = 0;
        let before = std::mem::take(&mut self.files);
        for (place, (number, id, bytes)) in segments.iter().enumerate() {
            if self.scan.segment().is_none_or(|segment| *number >= segment) {
                self.scan.read(*number, bytes);
                last = last.max(self.scan.last());
            }
            last = last.max(before.get(place).map_or(0, |file| file.last));
            let end = self.scan.recycled_end().filter(|_| self.scan.segment() == Some(*number));
            let ending = end.and_then(|end| TailHash::of(bytes, end));
            let ending = ending.or(before.get(place).and_then(|file| file.ending));
            let bytes = end.unwrap_or_else(|| written(bytes));
            self.files.push(File { id: (*number, *id), bytes, last, ending });
        }
        again
    }

    /// Returns whether the only changes are appended bytes and the removal of old files that the durable state covers.
    ///
    /// Entries from removed files are kept until they outweigh the remaining ones, because rereading the WAL after
    /// every truncation would dominate the cost of a run.
    fn has_only_grown(&mut self, segments: &[Segment<'_>]) -> bool {
        let first = segments.first().map(|segment| (segment.0, segment.1));
        let Some(gone) = self.files.iter().position(|file| Some(file.id) == first) else {
            return self.files.is_empty();
        };
        let (old, kept) = self.files.split_at(gone);
        let is_kept = |(file, segment): (&File, &Segment<'_>)| {
            file.is_in(segment) && file.bytes <= written(segment.2)
        };
        let gone_bytes = self.gone_bytes + old.iter().map(|file| file.bytes).sum::<usize>();
        let has_only_grown = kept.len() <= segments.len()
            && kept.iter().zip(segments).all(is_kept)
            && old.last().is_none_or(|file| file.last <= self.scan.start())
            && (gone == 0 || gone_bytes <= kept.iter().map(|file| file.bytes).sum());
        if has_only_grown {
            self.gone_bytes = gone_bytes;
            self.files.drain(..gone);
        }
        has_only_grown
    }

    /// Returns the hard state and index range. The digest is left at 0, since computing it reads every entry.
    pub(crate) fn end(&self) -> LogState {
        let (term, vote) = self.scan.vote();
        let (start, last) = (self.scan.start(), self.scan.last());
        LogState { term, vote, start, last, digest: 0 }
    }

    /// Returns the last file, its [`written`] length, and whether the WAL ends with a seal.
    pub(crate) fn tail(&self) -> Option<Tail> {
        let File { id: (_, id), bytes, .. } = *self.files.last()?;
        Some(Tail { place: (id, bytes), is_sealed: self.scan.is_sealed() })
    }

    /// Returns the last entry, unless the log is empty.
    pub(crate) fn last_entry(&self) -> Option<LastEntry> {
        let index = self.scan.last();
        self.scan.entry(index).map(|(term, _)| LastEntry { term, index })
    }

    /// Returns whether the WAL holds the entry, or the durable state covers its index.
    pub(crate) fn holds(&self, index: u64, entry: EntryId) -> bool {
        index <= self.scan.start() || self.scan.entry(index) == Some((entry.term, entry.crc))
    }
}

/// Returns the written length of a file, in whole pages. Preallocated zeros may follow, so the file size does not show
/// growth. Every write starts on a new page, and does not start with zeros.
pub(crate) fn written(bytes: &[u8]) -> usize {
    let is_written = |page: &[u8]| *page != [0; PAGE][..page.len()];
    let pages = bytes.chunks(PAGE).rposition(is_written).map_or(0, |last| last + 1);
    bytes.len().min(pages * PAGE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{OLD, RECYCLED, toy_log};

    fn log(segments: &[Segment<'_>]) -> Log {
        let mut log = Log::new(toy_log);
        assert!(!log.look(segments));
        log
    }

    #[test]
    fn removing_covered_segments_needs_no_reread() {
        let mut log = log(&[(1, 11, &[1, 2]), (2, 12, &[3, 4, 102])]);
        assert!(!log.look(&[(2, 12, &[3, 4, 102, 5])]));
        assert_eq!(log.scan.last(), 5);
        log.doubt();
        log.look(&[(2, 12, &[3, 4, 102, 5])]);
        assert_eq!(log.scan.entry(2), None, "the WAL was not reread");
    }

    #[test]
    fn trailing_zeros_do_not_count_as_written() {
        let segment = |pages: usize, all: usize| [vec![1; pages * 4096], vec![0; all]].concat();
        assert_eq!(
            [segment(1, 5), segment(2, 0), vec![1, 0, 0]].map(|it| written(&it)),
            [4096, 8192, 3]
        );
        assert_eq!(written(&[0; 9]), 0);
    }

    #[test]
    fn overwritten_stale_bytes_are_decoded() {
        let mut log = log(&[(RECYCLED, 11, &[1, OLD, OLD])]);
        assert!(!log.look(&[(RECYCLED, 11, &[1, 2, OLD])]));
        assert_eq!(log.scan.last(), 2);
        assert!(log.look(&[(RECYCLED + 2, 11, &[3, 4, OLD])]), "the file holds another segment");
    }

    #[test]
    fn a_lost_tail_in_a_recycled_file_is_detected() {
        for lost in [0, OLD] {
            let mut log = log(&[(RECYCLED, 11, &[1, 2, OLD])]);
            assert!(log.look(&[(RECYCLED, 11, &[1, lost, OLD])]));
            assert_eq!(log.scan.entry(2), None);
        }
    }

    #[test]
    fn removing_uncovered_segments_forces_a_reread() {
        let mut log = log(&[(1, 11, &[1, 2]), (2, 12, &[3, 4, 101])]);
        assert!(log.look(&[(2, 12, &[3, 4, 101])]));
        assert_eq!(log.scan.entry(2), None);
    }

    #[test]
    fn the_wal_is_reread_once_most_of_it_is_removed() {
        let mut log = log(&[(1, 11, &[1, 2, 3]), (2, 12, &[4, 103])]);
        assert!(log.look(&[(2, 12, &[4, 103])]));
        assert_eq!(log.scan.entry(3), None);
    }
}
