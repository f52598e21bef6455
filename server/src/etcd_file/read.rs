//! Reads etcd's file. It comes from outside: whatever it says is checked.

use std::collections::BTreeMap;

use bytes::Bytes;
use mettle_api::mvccpb;
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use super::history::{Member, stored_member};
use super::{AUTH, KEY, LEASE, LeaseRecord, MEMBERS, META};
use crate::bolt::{File, ReadError, Source};
use crate::command::KeyValue;
use crate::mvcc::{AppliedMark, Build, Lease, Revision, Standing};

/// A file without a checksum ends with a whole number of these.
const SECTOR_BYTES: u64 = 512;
/// Bytes that are hashed at a time.
const HASHED_BYTES: u64 = 1 << 20;
/// A restored cluster begins with this entry, which nobody ever proposes.
const BEGINNING: AppliedMark = AppliedMark { index: 1, term: 1 };

/// A file that is being read.
pub struct Reader<S> {
    file: File<S>,
    summary: Summary,
    leases: BTreeMap<i64, Lease>,
    consistent_index: u64,
}

/// What a file holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The newest revision.
    pub revision: i64,
    /// History below this cannot be read; -1 for all of it.
    pub compact_revision: i64,
    /// Changes, with those of keys that are gone.
    pub changes: u64,
    /// Leases.
    pub leases: usize,
}

/// What a person has said to be right.
#[derive(Clone, Copy, Debug, Default)]
pub struct Waived {
    /// The file has no checksum at its end.
    pub hash: bool,
    /// Its users and roles are lost.
    pub auth: bool,
}

/// Why a file is not taken.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file itself.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// Nobody would be asked for a password any more.
    #[error(
        "asks clients for users and passwords, which this server does not do yet; --drop-auth restores the keys \
         alone, for everybody to read and write"
    )]
    Auth,
    /// It was changed, or cut.
    #[error("is damaged: its SHA-256 is another than the one at its end")]
    Hash,
    /// It was not saved by a client.
    #[error(
        "has no checksum at its end, as `etcdctl snapshot save` puts there; --skip-hash-check takes a copy of \
         etcd's member/snap/db"
    )]
    NoHash,
}

impl<S: Source> Reader<S> {
    /// Reads everything of a file of so many bytes once.
    pub fn open(source: S, bytes: u64, waived: Waived) -> Result<Reader<S>, FileError> {
        if !waived.hash {
            check_hash(&source, bytes)?;
        }
        let file = File::open(source)?;
        let mut has_auth = false;
        file.items(AUTH, &mut |key, value| {
            has_auth |= key == b"authEnabled" && value == [1];
            Ok(())
        })?;
        if has_auth && !waived.auth {
            return Err(FileError::Auth);
        }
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
        // The newest change may be compacted away.
        summary.revision = summary.revision.max(summary.compact_revision);
        let mut leases = BTreeMap::new();
        file.items(LEASE, &mut |_, value| {
            let LeaseRecord { id, ttl, remaining_ttl } =
                LeaseRecord::decode(value).map_err(|error| refused("lease", &error))?;
            let granted = BEGINNING.index;
            leases.insert(id, Lease { ttl, remaining: remaining_ttl, granted, noted: 0 });
            Ok(())
        })?;
        summary.leases = leases.len();
        Ok(Reader { file, summary, leases, consistent_index })
    }

    /// What the file holds.
    pub fn summary(&self) -> Summary {
        self.summary
    }

    /// How far etcd's log was applied to the file.
    pub fn consistent_index(&self) -> u64 {
        self.consistent_index
    }

    /// The bucket `members`, by id. It may list members of an earlier cluster.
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

    /// Lets the store begin so many revisions later, with no history before: clients that were told more than the
    /// file knows notice that they have missed something.
    ///
    /// # Source
    /// `etcdutl snapshot restore --bump-revision N --mark-compacted`.
    pub fn bump(&mut self, revisions: i64) {
        self.summary.revision = self.summary.revision.saturating_add(revisions);
        self.summary.compact_revision = self.summary.revision;
    }

    /// Where a store begins that is made of the file.
    pub fn standing(&self) -> Standing {
        let Summary { revision, compact_revision, .. } = self.summary;
        Standing { applied: BEGINNING, revision, compact_revision }
    }

    /// Its leases, each granted by the beginning.
    pub fn leases(&self) -> &BTreeMap<i64, Lease> {
        &self.leases
    }

    /// Gives what the file holds as the chunks of a snapshot for a cluster; `take` says whether it took one.
    pub fn chunks(
        &self,
        cluster_id: u64,
        mut take: impl FnMut(Bytes) -> bool,
    ) -> Result<(), ReadError> {
        let leases = self.leases.iter().map(|(id, lease)| (*id, *lease));
        let mut build = Build::begin(cluster_id, self.standing(), leases);
        let gone = || ReadError::Refused("the state is not taken any more".to_owned());
        let mut give = |chunk| take(chunk).then_some(()).ok_or_else(gone);
        self.changes(&mut |revision, kv| build.add(revision, &kv).try_for_each(&mut give))?;
        give(build.end())
    }

    /// Goes through all changes in the order of revisions; a deletion has version 0.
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
                // `etcdutl snapshot restore --bump-revision` leaves such a revision.
                return Ok(());
            }
            let kv = mvccpb::KeyValue::decode(value)
                .map_err(|error| refused(&format!("revision {revision}"), &error))?;
            let mvccpb::KeyValue { key, create_revision, version, value, lease, .. } = kv;
            let mod_revision = revision.main;
            let is_whole = !key.is_empty() && (is_deletion || version > 0);
            if !is_whole {
                return Err(ReadError::Refused(format!("revision {revision} is of no key")));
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
    ReadError::Refused(format!("{what} cannot be read: {error}"))
}

/// Reads what [`revision_key`](super::revision_key) writes.
fn revision(key: &[u8]) -> Result<(Revision, bool), ReadError> {
    let parts = || {
        let (main, rest) = key.split_first_chunk::<8>()?;
        let (sub, mark) = rest.strip_prefix(b"_")?.split_first_chunk::<8>()?;
        let is_deletion = mark == b"t";
        let (main, sub) = (i64::from_be_bytes(*main), i64::from_be_bytes(*sub));
        let is_one = (is_deletion || mark.is_empty()) && main > 0;
        is_one.then_some((Revision { main, sub: u32::try_from(sub).ok()? }, is_deletion))
    };
    parts().ok_or_else(|| ReadError::Refused(format!("{key:02x?} is no revision")))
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
