//! The snapshot format, which transfers the whole state to another member.
//!
//! [`Export`] streams chunks from a point-in-time view of the store, and [`Import`] writes them to a new file as they
//! arrive. Neither holds more than a few chunks in memory.
//!
//! A snapshot is a stream of length-prefixed frames, split into chunks of at most
//! [`StoreLimits::snapshot_chunk_bytes`]. Each chunk has a last-chunk flag and a CRC32C over its contents and its
//! number, so a corrupt, missing or reordered chunk is detected before the file is used.
//!
//! The first frame is the [`SnapshotHeader`], whose two fields later versions must keep. Every other frame begins with
//! a section number and a section version, one byte each. The section order is state, cluster, proposals, leases,
//! auth (if used), and then the records by revision. A snapshot for an arbiter has an empty `Keyless` section instead
//! of leases and records.
//! A snapshot with an unknown section or version is rejected as a whole.

use serde::{Deserialize, Serialize};

use super::StoreError;
use super::record::Revision;
#[cfg(doc)]
use crate::limits::StoreLimits;

mod build;
mod export;
mod import;
mod imported_outlines;

pub use build::SnapshotBuilder;
pub use export::Export;
pub use import::Import;

/// The snapshot header. It has no member id, because any member of the cluster may import the snapshot.
#[derive(Debug, Serialize, Deserialize)]
struct SnapshotHeader {
    format: u32,
    cluster_id: u64,
}

/// The version of the snapshot header and of the section order.
///
/// Version 1 (commit 057aa02) had no sections.
const SNAPSHOT_VERSION: u32 = 2;

/// The type of a frame's payload. The numbers are part of the format and must never be reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Section {
    State = 1,
    Cluster = 2,
    Proposals = 3,
    Record = 4,
    Lease = 5,
    Auth = 6,
    Keyless = 7,
}

/// The only section version that this binary reads and writes.
const SECTION_VERSION: u8 = 1;

impl Section {
    /// Splits a frame into its section and its payload.
    fn of(frame: &[u8]) -> Result<(Section, &[u8]), StoreError> {
        let [section, version, body @ ..] = frame else {
            return Err(StoreError::Snapshot("a frame has no section header".to_owned()));
        };
        let (section, version) = (*section, *version);
        let all = [
            Section::State,
            Section::Cluster,
            Section::Proposals,
            Section::Record,
            Section::Lease,
            Section::Auth,
            Section::Keyless,
        ];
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
    use super::export::ChunkWriter;
    use super::*;
    use crate::limits::StoreLimits;
    use crate::mvcc::memory::State;
    use crate::mvcc::proposals::Proposals;
    use crate::mvcc::tests::IDENTITY;
    use crate::mvcc::tests::disk::Disk;
    use crate::mvcc::{Cluster, Store};

    /// Simulates a sender that does not verify the records that it reads from disk.
    #[test]
    fn a_snapshot_with_a_corrupt_record_is_a_snapshot_error() {
        let mut writer = ChunkWriter::new(1000);
        let cluster_id = IDENTITY.cluster_id;
        writer.head(&SnapshotHeader { format: SNAPSHOT_VERSION, cluster_id });
        writer.frame(Section::State, &State::fresh());
        writer.frame(Section::Cluster, &Cluster::default());
        writer.frame(Section::Proposals, &Proposals::default());
        let revision = Revision { main: 1, sub: 0 };
        writer.frame(Section::Record, &Frame { revision, sealed: &[0x5a; 40] });
        let error =
            Store::import(Disk::default().file(), IDENTITY, StoreLimits::default(), [writer.end()])
                .unwrap_err();
        assert!(error.is_of_snapshot(), "{error}");
    }
}
