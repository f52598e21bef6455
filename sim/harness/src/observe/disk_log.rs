//! A member's log as its disk holds it durably: read from the medium, batch by batch as it grows,
//! without the bytes that a power loss could take.

use twox_hash::XxHash3_128;

#[cfg(madsim)]
use super::idle::Tail;
use super::promises::LogState;
use super::raft::LastEntry;
use crate::member::Member;
use crate::system::{DurableLog, LogReader};

const PAGE: usize = 4096;

/// A segment of a log on a disk: its number, the number of its file, its durable bytes.
pub type Segment<'a> = (u64, u32, &'a [u8]);

/// The bytes of the members' logs.
pub trait Media {
    /// A number that is another one whenever a member's log is; never 0.
    fn log_version(&self, member: Member) -> u64;

    /// Shows the segments of a member's log as they are durable, in order.
    fn log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>]));

    /// Shows the segments of a member's log as a process reads them, in order.
    fn readable_log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>]));

    /// How often a member has read its log past the cache, if that is known.
    fn reads_back(&self, _member: Member) -> Option<u64> {
        None
    }

    /// How many removals of a member's segments are known to wait for a sync.
    fn unsynced_removals(&self, _member: Member) -> usize {
        0
    }

    /// Whether a member's process is known to have opened its state with bytes that only the cache had.
    fn builds_on_cache(&self, _member: Member) -> bool {
        false
    }
}

/// The identity of an entry at an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryId {
    pub(super) term: u64,
    pub(super) crc: u32,
}

/// A file of a log, as it was at the last look.
#[derive(Clone, Copy, Debug)]
struct File {
    /// The number of its segment, and its own: a recycled file holds one segment after another.
    id: (u64, u32),
    /// How much of it was [`written`]; how much was read, where old bytes may follow.
    bytes: usize,
    /// No entry of this file or of those before is later.
    last: u64,
    /// Old bytes keep a recycled file from looking shorter when it loses its end.
    ending: Option<Ending>,
}

/// The last bytes that were read of a recycled file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ending {
    end: usize,
    hash: u128,
}

impl Ending {
    /// None if the file is shorter.
    fn of(bytes: &[u8], end: usize) -> Option<Ending> {
        let last = bytes.get(end.saturating_sub(PAGE)..end)?;
        Some(Ending { end, hash: XxHash3_128::oneshot(last) })
    }
}

impl File {
    /// Whether a segment is this file, and still has the last bytes that were read.
    fn is_in(&self, segment: &Segment<'_>) -> bool {
        self.id == (segment.0, segment.1)
            && self.ending.is_none_or(|ending| Ending::of(segment.2, ending.end) == Some(ending))
    }
}

/// Follows one member's log.
#[derive(Debug)]
pub(super) struct Log {
    /// What [`Media::log_version`] was at the last look.
    version: u64,
    reader: LogReader,
    pub(super) scan: Box<dyn DurableLog>,
    files: Vec<File>,
    /// How much was read of files that are no more, and still counts.
    gone_bytes: usize,
}

impl Log {
    /// A reader that has read nothing yet.
    pub(super) fn new(reader: LogReader) -> Log {
        Log { version: 0, reader, scan: reader(), files: Vec::new(), gone_bytes: 0 }
    }

    /// Looks at a member's log if it may have changed since the last look. Answers whether anything but
    /// new bytes was found.
    pub(super) fn follow(&mut self, media: &dyn Media, member: Member) -> bool {
        let version = media.log_version(member);
        let mut again = false;
        if version != self.version {
            media.log(member, &mut |segments| again = self.look(segments));
            self.version = version;
        }
        again
    }

    /// The next look reads the log anew if anything that was read is no more.
    pub(super) fn doubt(&mut self) {
        if self.gone_bytes > 0 {
            *self = Log::new(self.reader);
        }
    }

    /// Reads what is new. Answers whether anything but new bytes was found.
    pub(super) fn look(&mut self, segments: &[Segment<'_>]) -> bool {
        let is_as_before = |file: &File, segment: &Segment<'_>| {
            file.is_in(segment) && file.bytes == written(segment.2)
        };
        // Among old bytes only the reader can tell what is new.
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
            let ending = end.and_then(|end| Ending::of(bytes, end));
            let ending = ending.or(before.get(place).and_then(|file| file.ending));
            let bytes = end.unwrap_or_else(|| written(bytes));
            self.files.push(File { id: (*number, *id), bytes, last, ending });
        }
        again
    }

    /// Whether the log is what it was, with new bytes and without its oldest files, which held nothing
    /// that the durable state does not cover. What was read of them counts until it is more than what is
    /// left: to read the log anew at each cut would cost the most of all that a run does.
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

    /// Where the log ends; the digest, which takes a look at every entry, is left out.
    pub(super) fn end(&self) -> LogState {
        let (term, vote) = self.scan.vote();
        let (start, last) = (self.scan.start(), self.scan.last());
        LogState { term, vote, start, last, digest: 0 }
    }

    /// The last file, how much of it was [`written`], and whether the log is sealed there.
    #[cfg(madsim)]
    pub(super) fn tail(&self) -> Option<Tail> {
        let File { id: (_, id), bytes, .. } = *self.files.last()?;
        Some(Tail { place: (id, bytes), is_sealed: self.scan.is_sealed() })
    }

    /// The last entry, if the log holds one.
    pub(super) fn last_entry(&self) -> Option<LastEntry> {
        let index = self.scan.last();
        self.scan.entry(index).map(|(term, _)| LastEntry { term, index })
    }

    /// Whether the log holds an entry, or the durable state does.
    pub(super) fn holds(&self, index: u64, entry: EntryId) -> bool {
        index <= self.scan.start() || self.scan.entry(index) == Some((entry.term, entry.crc))
    }
}

/// How much of a file was written, in whole pages. A log may leave zeros behind that for what comes next, so the
/// length of its file does not tell whether it grew; every write begins on a page of its own, and not with zeros.
pub(super) fn written(bytes: &[u8]) -> usize {
    let is_written = |page: &[u8]| *page != [0; PAGE][..page.len()];
    let pages = bytes.chunks(PAGE).rposition(is_written).map_or(0, |last| last + 1);
    bytes.len().min(pages * PAGE)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From this number on segments are recycled.
    const RECYCLED: u64 = 7;
    /// An old byte in such a segment.
    const OLD: u8 = 255;

    /// A log whose bytes are entries, or 100 and the entry that the durable state covers.
    #[derive(Debug, Default)]
    struct Bytes {
        at: Option<(u64, usize)>,
        start: u64,
        entries: Vec<u64>,
        is_recycled: bool,
    }

    impl DurableLog for Bytes {
        fn read(&mut self, number: u64, bytes: &[u8]) {
            let from = self.at.filter(|(segment, _)| *segment == number).map_or(0, |(_, at)| at);
            let bytes = bytes.split(|byte| *byte == OLD).next().unwrap();
            self.is_recycled = number >= RECYCLED;
            for byte in bytes[from..].iter().copied().map(u64::from) {
                match byte.checked_sub(100) {
                    Some(start) => self.start = start,
                    None => self.entries.push(byte),
                }
            }
            self.at = Some((number, bytes.len()));
        }

        fn segment(&self) -> Option<u64> {
            self.at.map(|(segment, _)| segment)
        }

        fn recycled_end(&self) -> Option<usize> {
            self.at.filter(|_| self.is_recycled).map(|(_, at)| at)
        }

        fn start(&self) -> u64 {
            self.start
        }

        fn last(&self) -> u64 {
            self.entries.last().copied().unwrap_or(self.start)
        }

        fn vote(&self) -> (u64, u64) {
            (1, 0)
        }

        fn digest(&self) -> u32 {
            0
        }

        fn entry(&self, index: u64) -> Option<(u64, u32)> {
            self.entries.contains(&index).then_some((1, 0))
        }
    }

    fn log(segments: &[Segment<'_>]) -> Log {
        let mut log = Log::new(|| Box::new(Bytes::default()));
        assert!(!log.look(segments));
        log
    }

    #[test]
    fn a_cut_of_what_the_durable_state_covers_is_nothing_new() {
        let mut log = log(&[(1, 11, &[1, 2]), (2, 12, &[3, 4, 102])]);
        assert!(!log.look(&[(2, 12, &[3, 4, 102, 5])]));
        assert_eq!(log.scan.last(), 5);
        log.doubt();
        log.look(&[(2, 12, &[3, 4, 102, 5])]);
        assert_eq!(log.scan.entry(2), None, "the log was not read anew");
    }

    #[test]
    fn what_takes_the_place_of_zeros_is_new() {
        let segment = |pages: usize, all: usize| [vec![1; pages * 4096], vec![0; all]].concat();
        assert_eq!(
            [segment(1, 5), segment(2, 0), vec![1, 0, 0]].map(|it| written(&it)),
            [4096, 8192, 3]
        );
        assert_eq!(written(&[0; 9]), 0);
    }

    #[test]
    fn what_takes_the_place_of_old_bytes_is_new() {
        let mut log = log(&[(RECYCLED, 11, &[1, OLD, OLD])]);
        assert!(!log.look(&[(RECYCLED, 11, &[1, 2, OLD])]));
        assert_eq!(log.scan.last(), 2);
        assert!(log.look(&[(RECYCLED + 2, 11, &[3, 4, OLD])]), "the file holds another segment");
    }

    #[test]
    fn an_end_that_is_lost_among_old_bytes_is_noticed() {
        for lost in [0, OLD] {
            let mut log = log(&[(RECYCLED, 11, &[1, 2, OLD])]);
            assert!(log.look(&[(RECYCLED, 11, &[1, lost, OLD])]));
            assert_eq!(log.scan.entry(2), None);
        }
    }

    #[test]
    fn a_cut_of_anything_else_is_noticed() {
        let mut log = log(&[(1, 11, &[1, 2]), (2, 12, &[3, 4, 101])]);
        assert!(log.look(&[(2, 12, &[3, 4, 101])]));
        assert_eq!(log.scan.entry(2), None);
    }

    #[test]
    fn what_is_gone_counts_until_it_is_more_than_what_is_left() {
        let mut log = log(&[(1, 11, &[1, 2, 3]), (2, 12, &[4, 103])]);
        assert!(log.look(&[(2, 12, &[4, 103])]));
        assert_eq!(log.scan.entry(3), None);
    }
}
