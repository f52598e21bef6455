//! What a snapshot looks like: the whole state on its way to another member.
//!
//! [`Export`] reads it chunk by chunk from one moment of the store, [`Import`] writes each chunk as it
//! comes into a fresh file; neither holds more than a few chunks in memory.
//!
//! A snapshot is a stream of frames (a length, then bytes) cut into chunks of at most
//! [`StoreLimits::snapshot_chunk_bytes`]. Each chunk carries a CRC32C over itself and its number, and says whether
//! it is the last, so a damaged, missing or misplaced chunk is found out before the file counts.
//!
//! The first frame is the [`SnapshotHead`]; later versions keep its two numbers. Every other frame
//! begins with the number of a section and the section's version (a byte each): first the state, then
//! the cluster, the proposals, the leases, then the records with their revisions, in order. A snapshot
//! with a section or a version that the receiver does not know is refused, never read in part.

use serde::{Deserialize, Serialize};

use super::StoreError;
use super::record::Revision;
#[cfg(doc)]
use crate::limits::StoreLimits;

mod build;
mod export;
mod import;
mod outlined;

pub use build::Build;
pub use export::Export;
pub use import::Import;

/// What the snapshot is of. Names the cluster and no member: any member of the cluster may take it.
#[derive(Debug, Serialize, Deserialize)]
struct SnapshotHead {
    format: u32,
    cluster_id: u64,
}

/// Version of the snapshot's head and of the order of its sections.
///
/// 1: as commit 057aa02 sent it, without sections.
const SNAPSHOT_VERSION: u32 = 2;

/// What a frame carries. The numbers stand in snapshots: they are never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Section {
    State = 1,
    Cluster = 2,
    Proposals = 3,
    Record = 4,
    Lease = 5,
}

/// The version in which this program writes every section, and reads it.
const SECTION_VERSION: u8 = 1;

impl Section {
    /// The section of a frame, and what the frame carries.
    fn of(frame: &[u8]) -> Result<(Section, &[u8]), StoreError> {
        let [section, version, body @ ..] = frame else {
            return Err(StoreError::Snapshot("a frame has no section".to_owned()));
        };
        let (section, version) = (*section, *version);
        let all =
            [Section::State, Section::Cluster, Section::Proposals, Section::Record, Section::Lease];
        match all.into_iter().find(|known| *known as u8 == section) {
            Some(known) if version == SECTION_VERSION => Ok((known, body)),
            _ => Err(StoreError::Section { section, version }),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Chunk<'a> {
    last: bool,
    #[serde(serialize_with = "crate::encoding::at_once")]
    piece: &'a [u8],
}

#[derive(Serialize, Deserialize)]
struct Frame<'a> {
    revision: Revision,
    #[serde(serialize_with = "crate::encoding::at_once")]
    sealed: &'a [u8],
}

#[cfg(test)]
mod tests {
    use super::export::Cutter;
    use super::*;
    use crate::limits::StoreLimits;
    use crate::mvcc::memory::State;
    use crate::mvcc::proposals::Proposals;
    use crate::mvcc::tests::IDENTITY;
    use crate::mvcc::tests::disk::Disk;
    use crate::mvcc::{Cluster, Store};

    /// As a program sends it that does not look at what it reads from its disk.
    #[test]
    fn a_snapshot_with_a_rotten_record_is_refused_and_stops_nobody() {
        let mut cutter = Cutter::new(1000);
        let cluster_id = IDENTITY.cluster_id;
        cutter.head(&SnapshotHead { format: SNAPSHOT_VERSION, cluster_id });
        cutter.frame(Section::State, &State::fresh());
        cutter.frame(Section::Cluster, &Cluster::default());
        cutter.frame(Section::Proposals, &Proposals::default());
        let revision = Revision { main: 1, sub: 0 };
        cutter.frame(Section::Record, &Frame { revision, sealed: &[0x5a; 40] });
        let error =
            Store::import(Disk::default().file(), IDENTITY, StoreLimits::default(), [cutter.end()])
                .unwrap_err();
        assert!(error.is_of_snapshot(), "{error}");
    }
}
