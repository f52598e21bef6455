//! Tests that files and snapshots of other releases are either read or rejected with a specific error.

use bytes::Bytes;

use super::disk::Disk;
use super::{IDENTITY, backends};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::mvcc::file::{FileHeader, HEAD};
use crate::mvcc::storage::{self, Batch};
use crate::mvcc::{Store, StoreError, record};

/// A single-chunk snapshot of an earlier release. `docs/contributing/testing.md` describes how it was made.
const SNAPSHOT: &[u8] = include_bytes!("../../../../tests/it/versions/65f18c7.snapshot");
/// A member of the snapshot's cluster.
const TAKER: Identity = Identity { cluster_id: 0x8c2f_f406_32fd_55ca, member_id: 0xb };

/// The offset of the header's version in the chunk: after the checksum, a flag, and the chunk and frame lengths.
const HEAD_VERSION_AT: usize = 4 + 1 + 2 + 4;
/// The offset of the first section number: after the header and the next frame's length.
const SECTION_AT: usize = HEAD_VERSION_AT + 11 + 4;

/// Changes one byte of a sealed value and recomputes its checksum.
fn reseal(sealed: &mut [u8], salt: &[u8], at: usize, byte: u8) {
    sealed[at] = byte;
    let crc = crc32c::crc32c_append(crc32c::crc32c(salt), &sealed[4..]);
    sealed[..4].copy_from_slice(&crc.to_le_bytes());
}

#[test]
fn a_snapshot_of_an_earlier_release_is_imported() {
    for limits in backends() {
        let chunks = [Bytes::from_static(SNAPSHOT)];
        let store = Store::import(Disk::default().file(), TAKER, limits, chunks).unwrap();
        assert_eq!((store.applied().index, store.revision(), store.compact_revision()), (16, 9, 3));
        // The sender's result for `etcdctl endpoint hashkv`, mixed with the hash of an empty store.
        assert_eq!(store.hash_kv(0).unwrap().unwrap().hash, 1_231_068_083);
        assert_eq!(
            store.lease_keys(0x2e95_3018_f7d5_d081).unwrap(),
            [Bytes::from_static(b"leased")]
        );
        assert_eq!(store.cluster().published[&0x8dda_b735_34be_950c].name, "default");
    }
}

#[test]
fn a_snapshot_of_another_version_is_refused_by_name() {
    for (at, byte, expected) in [
        (HEAD_VERSION_AT, 1, "format version 1 (this binary reads 2)"),
        (HEAD_VERSION_AT, 3, "format version 3 (this binary reads 2)"),
        (SECTION_AT, 8, "section 8 of version 1"),
        (SECTION_AT + 1, 2, "section 1 of version 2"),
    ] {
        let mut chunk = SNAPSHOT.to_vec();
        reseal(&mut chunk, &0u64.to_le_bytes(), at, byte);
        let (file, chunks) = (Disk::default().file(), [Bytes::from(chunk)]);
        let error = Store::import(file, TAKER, StoreLimits::default(), chunks).unwrap_err();
        assert!(error.is_of_snapshot() && error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn a_state_of_another_version_is_refused_by_name() {
    for limits in backends() {
        for format in [1, 6] {
            let disk = Disk::default();
            let (file, _) = storage::open(disk.file(), limits).unwrap();
            let mut batch = Batch::default();
            batch.put(HEAD, &FileHeader { format, identity: IDENTITY });
            file.write(&batch, true).unwrap();
            drop(file);
            let error = Store::open(disk.file(), IDENTITY, limits).unwrap_err();
            let expected = format!("format version {format} (this binary reads 3)");
            assert!(error.to_string().contains(&expected), "{error}");
        }
    }
}

#[test]
fn segments_of_a_later_version_are_refused_by_name() {
    let (disk, limits) = (Disk::default(), StoreLimits::default());
    drop(Store::open(disk.file(), IDENTITY, limits).unwrap());
    // A superblock has a version, a commit number, and the manifest's offset, length and checksum.
    let sealed = record::seal(b"mettle-s", &(3u32, 99u64, 8192u64, 10u32, 0u32));
    let mark = [&b"mettle-s"[..], &[sealed.len() as u8], &sealed[..]].concat();
    disk.file().write(0, &mark).unwrap();
    let error = Store::open(disk.file(), IDENTITY, limits).unwrap_err();
    assert!(matches!(error, StoreError::Format { expected: 2, found: 3 }), "{error}");
}
