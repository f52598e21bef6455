//! Reads an etcd snapshot or database file. The file is untrusted, so all its contents are validated.

use std::collections::BTreeMap;

use bytes::Bytes;
use mettle_api::mvccpb;
use mettle_core::auth::{AuthState, Policy};
use mettle_core::command::KeyValue;
use mettle_core::mvcc::{AppliedMark, Lease, Revision, SnapshotBuilder, StorePosition};
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::history::{Member, stored_member};
use super::{KEY, LEASE, LeaseRecord, MEMBERS, META, auth};
use crate::bolt::{File, ReadError, Source};
use crate::planted;

/// The size of a bbolt file is a multiple of this, so a remainder of 32 bytes indicates a trailing SHA-256.
const SECTOR_BYTES: u64 = 512;
/// Chunk size for hashing the file, in bytes.
const HASHED_BYTES: u64 = 1 << 20;
/// The applied index and term at which a restored cluster starts. No such entry is ever proposed.
const RESTORED_MARK: AppliedMark = AppliedMark { index: 1, term: 1 };

/// An open etcd snapshot or database file.
pub struct Reader<S> {
    file: File<S>,
    summary: Summary,
    leases: BTreeMap<i64, Lease>,
    auth: AuthState,
    consistent_index: u64,
}

/// A summary of a snapshot's contents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The newest revision.
    pub revision: i64,
    /// The compact revision; -1 if the store was never compacted.
    pub compact_revision: i64,
    /// The number of stored changes, including tombstones and old versions.
    pub changes: u64,
    /// The number of leases.
    pub leases: usize,
}

/// The safety checks that the operator has overridden.
#[derive(Clone, Copy, Debug, Default)]
pub struct SkippedChecks {
    /// Whether to skip verifying the trailing SHA-256 (`--skip-hash-check`).
    pub hash: bool,
    /// Whether to drop the users and roles, which disables authentication (`--drop-auth`).
    pub auth: bool,
}

/// The reason why a snapshot file is rejected. Its message is meant to follow the file's name.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file is unreadable or malformed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// Never returned, because snapshots with users and roles can be restored.
    #[error("has authentication enabled")]
    Auth,
    /// The SHA-256 does not match: the file was modified or truncated.
    #[error("is corrupt: its contents do not match the SHA-256 at its end")]
    Hash,
    /// The file has no trailing SHA-256, so `snapshot save` did not produce it.
    #[error(
        "has no checksum at its end, which `etcdctl snapshot save` always appends; to use a copy of etcd's \
         member/snap/db, pass --skip-hash-check"
    )]
    NoHash,
}

impl<S: Source> Reader<S> {
    /// Opens a file of `bytes` bytes, and scans it once to validate it and build the summary.
    pub fn open(source: S, bytes: u64, waived: SkippedChecks) -> Result<Reader<S>, FileError> {
        if !waived.hash {
            check_hash(&source, bytes)?;
        }
        let file = File::open(source)?;
        let mut policy = if waived.auth { Policy::default() } else { auth::read(&file)? };
        if planted!("restore_disables_auth") {
            policy.is_enabled = false;
        }
        let auth = policy.into();
        let mut summary = Summary { revision: 1, compact_revision: -1, ..Summary::default() };
        let mut consistent_index = 0;
        file.items(META, &mut |key, value| {
            if let (b"consistent_index", Ok(index)) = (key, value.try_into()) {
                consistent_index = u64::from_be_bytes(index);
            }
            if key == b"finishedCompactRev" || key == b"scheduledCompactRev" {
                let (compacted, _) = revision(value)?;
                summary.compact_revision = summary.compact_revision.max(compacted.main);
            }
            Ok(())
        })?;
        file.items(KEY, &mut |key, _| {
            summary.revision = summary.revision.max(revision(key)?.0.main);
            summary.changes += 1;
            Ok(())
        })?;
        // Compaction may have removed the newest change, if that was a deletion.
        summary.revision = summary.revision.max(summary.compact_revision);
        let mut leases = BTreeMap::new();
        file.items(LEASE, &mut |_, value| {
            let LeaseRecord { id, ttl, remaining_ttl } =
                LeaseRecord::decode(value).map_err(|error| refused("lease", &error))?;
            let granted = RESTORED_MARK.index;
            leases.insert(id, Lease { ttl, remaining: remaining_ttl, granted, noted: 0 });
            Ok(())
        })?;
        summary.leases = leases.len();
        Ok(Reader { file, summary, leases, auth, consistent_index })
    }

    /// Returns a summary of the file's contents.
    pub fn summary(&self) -> Summary {
        self.summary
    }

    /// Returns the index of the last Raft entry that etcd applied to the file.
    pub fn consistent_index(&self) -> u64 {
        self.consistent_index
    }

    /// Returns the `members` bucket, by id. It may list members of an earlier cluster.
    pub fn members(&self) -> Result<BTreeMap<u64, Member>, ReadError> {
        let mut members = BTreeMap::new();
        self.file.items(MEMBERS, &mut |_, value| {
            if let Some((id, member)) = stored_member(value) {
                members.insert(id, member);
            }
            Ok(())
        })?;
        Ok(members)
    }

    /// Advances the revision by `revisions` and marks all history as compacted, so that clients that saw revisions
    /// newer than the snapshot get a compaction error and resync.
    ///
    /// # Source
    /// `etcdutl snapshot restore --bump-revision N --mark-compacted`.
    pub fn bump(&mut self, revisions: i64) {
        self.summary.revision = self.summary.revision.saturating_add(revisions);
        self.summary.compact_revision = self.summary.revision;
    }

    /// Returns the applied index and revisions at which a store restored from this file starts.
    pub fn standing(&self) -> StorePosition {
        let Summary { revision, compact_revision, .. } = self.summary;
        StorePosition { applied: RESTORED_MARK, revision, compact_revision }
    }

    /// Returns the file's leases. Each counts as granted at the restored cluster's first index.
    pub fn leases(&self) -> &BTreeMap<i64, Lease> {
        &self.leases
    }

    /// Converts the file to this server's snapshot chunks and passes them to `take`, which returns false to abort.
    pub fn chunks(
        &self,
        cluster_id: u64,
        mut take: impl FnMut(Bytes) -> bool,
    ) -> Result<(), ReadError> {
        let leases = self.leases.iter().map(|(id, lease)| (*id, *lease));
        let mut build = SnapshotBuilder::begin(cluster_id, self.standing(), leases);
        build.auth(&self.auth);
        let gone = || ReadError::Refused("the import stopped accepting data".to_owned());
        let mut give = |chunk| take(chunk).then_some(()).ok_or_else(gone);
        self.changes(&mut |revision, kv| build.add(revision, &kv).try_for_each(&mut give))?;
        give(build.end())
    }

    /// Calls `take` for every change, in revision order. A deletion has version 0.
    pub fn changes(
        &self,
        take: &mut dyn FnMut(Revision, KeyValue) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let mut last = None;
        self.file.items(KEY, &mut |key, value| {
            let (revision, is_deletion) = revision(key)?;
            if last.replace(revision).is_some_and(|last| last >= revision) {
                return Err(ReadError::Refused(format!("revision {revision} is out of order")));
            }
            if value.is_empty() {
                // `etcdutl snapshot restore --bump-revision` writes a revision with an empty value.
                return Ok(());
            }
            let kv = mvccpb::KeyValue::decode(value)
                .map_err(|error| refused(&format!("revision {revision}"), &error))?;
            let mvccpb::KeyValue { key, create_revision, version, value, lease, .. } = kv;
            let mod_revision = revision.main;
            let is_whole = !key.is_empty() && (is_deletion || version > 0);
            if !is_whole {
                return Err(ReadError::Refused(format!(
                    "revision {revision} has an empty key or an invalid version"
                )));
            }
            let kv = if is_deletion {
                KeyValue { key, mod_revision, ..KeyValue::default() }
            } else {
                KeyValue { key, value, create_revision, mod_revision, version, lease }
            };
            take(revision, kv)
        })
    }
}

fn refused(what: &str, error: &prost::DecodeError) -> ReadError {
    ReadError::Refused(format!("{what} cannot be decoded: {error}"))
}

/// Decodes a [`revision_key`](super::revision_key). Returns the revision and whether it is a tombstone.
fn revision(key: &[u8]) -> Result<(Revision, bool), ReadError> {
    let parts = || {
        let (main, rest) = key.split_first_chunk::<8>()?;
        let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk::<8>()?;
        let is_deletion = mark == b"t";
        let (main, sub) = (i64::from_be_bytes(*main), i64::from_be_bytes(*sub));
        let is_one = (is_deletion || mark.is_empty()) && main > 0;
        is_one.then_some((Revision { main, sub: u32::try_from(sub).ok()? }, is_deletion))
    };
    parts().ok_or_else(|| ReadError::Refused(format!("{key:02x?} is not a valid revision key")))
}

fn check_hash(source: &impl Source, bytes: u64) -> Result<(), FileError> {
    let sum_bytes = Sha256::output_size() as u64;
    if bytes % SECTOR_BYTES != sum_bytes {
        return Err(FileError::NoHash);
    }
    let (mut hash, mut at, end) = (Sha256::new(), 0, bytes - sum_bytes);
    let read = |at, bytes| source.read_at(at, bytes as usize).map_err(ReadError::Io);
    while at < end {
        let step = HASHED_BYTES.min(end - at);
        hash.update(read(at, step)?);
        at += step;
    }
    if hash.finalize().as_slice() != read(end, sum_bytes)? {
        return Err(FileError::Hash);
    }
    Ok(())
}
