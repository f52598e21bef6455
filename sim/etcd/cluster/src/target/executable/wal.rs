//! Decodes etcd's WAL: segments of length-prefixed protobuf records, each with a running CRC.
//!
//! # Source
//! etcd's `server/storage/wal` and `raftpb`. The format is the same from 3.4 to 3.7.

use bytes::Bytes;
use prost::Message;
use twox_hash::XxHash3_128;

use super::{database, entries};
use crate::stored_log::{Content, Database, Entry, Files, HardState, Place, WalDecoder, WalRecord};

/// Anything longer is not a length. etcd's requests are far shorter.
const RECORD_BYTES_MAX: u64 = 64 << 20;

#[derive(Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint32, tag = "2")]
    crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;

/// An entry (type, term, index, data), or a hard state (term, vote, commit).
#[derive(Message)]
struct Fields {
    #[prost(uint64, tag = "1")]
    first: u64,
    #[prost(uint64, tag = "2")]
    second: u64,
    #[prost(uint64, tag = "3")]
    third: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
}

/// The metadata (member, cluster), or a snapshot (index, term).
#[derive(Message)]
struct Pair {
    #[prost(uint64, tag = "1")]
    first: u64,
    #[prost(uint64, tag = "2")]
    second: u64,
}

pub(super) struct Decoder {
    directory: String,
    database: Option<database::Reader>,
    next: Place,
    crc: u32,
    /// The place and the first bytes of the last record, which include its CRC.
    last: Option<(Place, Vec<u8>)>,
}

impl WalDecoder for Decoder {
    fn read(&mut self, files: &dyn Files) -> Option<Vec<WalRecord>> {
        let number = |name: &str| {
            u64::from_str_radix(name.strip_suffix(".wal")?.split('-').next()?, 16).ok()
        };
        let listed = files.list(&self.directory);
        let segments: Vec<_> =
            listed.iter().filter_map(|(name, id)| Some((number(name)?, *id))).collect();
        if let Some((Place { segment, offset }, head)) = &self.last {
            let (_, file) = segments.iter().find(|it| it.0 == *segment)?;
            (files.read(*file, *offset..offset + head.len() as u64) == *head).then_some(())?;
        }
        let mut records = Vec::new();
        for (segment, file) in segments {
            if segment > self.next.segment {
                self.next = Place { segment, offset: 0 };
            }
            while segment == self.next.segment
                && let Some(record) = self.next_record(files, file)
            {
                records.extend(convert(&record));
            }
        }
        Some(records)
    }

    fn end(&self) -> Option<Place> {
        self.last.as_ref().map(|(place, _)| *place)
    }

    fn read_database(&mut self, files: &dyn Files) -> Option<Result<Database, String>> {
        self.database.as_mut()?.read(files)
    }
}

impl Decoder {
    pub(super) fn new(directory: &str, database: Option<database::Reader>) -> Decoder {
        let directory = directory.to_owned();
        Decoder { directory, database, next: Place::default(), crc: 0, last: None }
    }

    /// Returns `None` at the end of the segment, and at a record that is not whole.
    fn next_record(&mut self, files: &dyn Files, file: u32) -> Option<Record> {
        let at = self.next.offset;
        let frame = u64::from_le_bytes(files.read(file, at..at + 8).try_into().ok()?);
        // The top byte has a flag and the number of padding bytes.
        let (len, padding) = (frame << 8 >> 8, frame >> 56 & 7);
        (1..RECORD_BYTES_MAX).contains(&len).then_some(())?;
        let bytes = Bytes::from(files.read(file, at..at + 8 + len));
        let record =
            Record::decode(bytes.slice(8..)).ok().filter(|_| bytes.len() as u64 == 8 + len)?;
        let crc = match record.kind {
            CRC if self.last.is_none() => record.crc,
            METADATA..=SNAPSHOT => crc32c::crc32c_append(self.crc, &record.data),
            _ => return None,
        };
        (crc == record.crc).then_some(())?;
        self.last = Some((self.next, bytes[..bytes.len().min(24)].to_vec()));
        (self.crc, self.next.offset) = (crc, at + 8 + len + padding);
        Some(record)
    }
}

fn convert(record: &Record) -> Option<WalRecord> {
    let (fields, pair) =
        (|| Fields::decode(record.data.clone()).ok(), || Pair::decode(&*record.data).ok());
    Some(match record.kind {
        METADATA => WalRecord::Identity(pair()?.first),
        SNAPSHOT => pair().map(|it| WalRecord::Snapshot { index: it.first, term: it.second })?,
        STATE => fields().map(|it| {
            WalRecord::State(HardState { term: it.first, vote: it.second, commit: it.third })
        })?,
        ENTRY => {
            let Fields { first: kind, second: term, third: index, data } = fields()?;
            let hash = XxHash3_128::oneshot_with_seed(kind, &data) as u64;
            let (content, effects) =
                entries::decode(kind, term, data).unwrap_or((Content::Other, Vec::new()));
            WalRecord::Entry(Entry { index, term, hash, content, effects })
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use mettle_api::etcdserverpb::PutRequest;

    use super::*;
    use crate::stored_log::Write;

    #[derive(Default)]
    struct Segment {
        bytes: Vec<u8>,
        crc: u32,
    }

    impl Files for Segment {
        fn list(&self, _: &str) -> Vec<(String, u32)> {
            vec![("0.tmp".into(), 8), (format!("{0:016x}-{0:016x}.wal", 0), 9)]
        }

        fn read(&self, _: u32, range: Range<u64>) -> Vec<u8> {
            let zeros = std::iter::repeat(0);
            let all = self.bytes.iter().copied().chain(zeros);
            all.skip(range.start as usize).take((range.end - range.start) as usize).collect()
        }
    }

    impl Segment {
        fn append(&mut self, kind: i64, data: &impl Message) {
            let data = Bytes::from(data.encode_to_vec());
            self.crc = crc32c::crc32c_append(self.crc, &data);
            let mut record = Record { kind, crc: self.crc, data }.encode_to_vec();
            let (len, padding) = (record.len() as u64, record.len().wrapping_neg() as u64 % 8);
            let flags = if padding > 0 { 0x80 | padding } else { 0 };
            record.resize((len + padding) as usize, 0);
            self.bytes.extend((len | flags << 56).to_le_bytes().into_iter().chain(record));
        }
    }

    #[test]
    fn records_are_read_once_and_only_when_whole() {
        let (mut segment, mut decoder) = (Segment::default(), Decoder::new("wal", None));
        segment.append(METADATA, &Pair { first: 77, second: 5 });
        assert!(matches!(decoder.read(&segment).unwrap()[..], [WalRecord::Identity(77)]));

        let put = Write::Put(PutRequest {
            key: "a".into(),
            value: "12345678".into(),
            ..Default::default()
        });
        let mut data = Vec::new();
        put.encode(&mut data);
        let data = data.into();
        segment.append(ENTRY, &Fields { first: 0, second: 2, third: 6, data });
        let torn = Segment { bytes: segment.bytes[..segment.bytes.len() - 9].to_vec(), crc: 0 };
        assert!(decoder.read(&torn).unwrap().is_empty());
        let records = decoder.read(&segment).unwrap();
        let [WalRecord::Entry(Entry { index: 6, term: 2, content: Content::Write(write), .. })] =
            &records[..]
        else {
            panic!("{records:?}")
        };
        assert_eq!(*write, put);
        assert!(decoder.read(&Segment::default()).is_none(), "decoded records are gone");
    }
}
