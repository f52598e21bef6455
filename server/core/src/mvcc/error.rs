//! Store errors. All of them stop the member, except a corrupt record that is repaired or a rejected snapshot.

use std::io::{self, ErrorKind};
use std::sync::OnceLock;

use super::Revision;
use crate::command::Rejected;
use crate::identity::Identity;
use crate::planted;
use crate::platform::Unreadable;
use crate::remedy::{Advice, WAS_ARBITER, WAS_DATA_MEMBER};

/// An internal store error. These are never returned to clients.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A checksum mismatch, or an inconsistency between two parts of the file.
    #[error("the state file is corrupt: {0}")]
    Corrupt(String),
    /// A single record is corrupt. Another member may have an intact copy.
    #[error("the state file is corrupt: revision {revision}: {reason}")]
    Record {
        /// The revision of the record.
        revision: Revision,
        /// A description of the corruption.
        reason: String,
    },
    /// The file belongs to another member or cluster.
    #[error("the state file belongs to {found}, but this is {expected}")]
    Identity {
        /// The identity of the member that opens the file.
        expected: Identity,
        /// The identity stored in the file.
        found: Identity,
    },
    /// The file is an arbiter's, but the keys are needed.
    #[error(
        "the state file belongs to an arbiter, which stores no keys, so take snapshots from a data member{}",
        Advice(WAS_ARBITER)
    )]
    OfArbiter,
    /// The file or the member id is a data member's, but this process is an arbiter.
    #[error(
        "--arbiter is set, but the state file belongs to a data member, or the cluster knows this member as one{}",
        Advice(WAS_DATA_MEMBER)
    )]
    OfDataMember,
    /// The snapshot comes from another cluster.
    #[error("the snapshot belongs to cluster {found:x}, but this member to cluster {expected:x}")]
    Cluster {
        /// The importing member's cluster.
        expected: u64,
        /// The snapshot's cluster.
        found: u64,
    },
    /// The file or snapshot has an unsupported format version.
    #[error(
        "unsupported format version {found} (this binary reads {expected}); run the release that wrote it, or \
         start a new cluster with an empty data directory and copy the keys over"
    )]
    Format {
        /// The version that this binary reads.
        expected: u32,
        /// The version found.
        found: u32,
    },
    /// The file uses the journal backend, which is no longer supported.
    #[error(
        "the state file was written with --state-journal, which this release does not support; start the release \
         that wrote it without that flag, and run `etcdctl defrag` once"
    )]
    Journal,
    /// The snapshot has a section that this binary cannot read.
    #[error(
        "the snapshot has section {section} of version {version}, which this binary cannot read; \
         run the same release on all members as on the sender"
    )]
    Section {
        /// The section's number.
        section: u8,
        /// The section's version.
        version: u8,
    },
    /// A snapshot import was interrupted. The file is unusable and may be deleted.
    #[error("the state file contains an incomplete snapshot import")]
    UnfinishedImport,
    /// The snapshot is corrupt, or does not fit on the disk.
    #[error("snapshot rejected: {0}")]
    Snapshot(String),
    /// The next entry to apply does not directly follow the applied index.
    #[error("entry {found} cannot be applied after entry {applied}")]
    Gap {
        /// The last applied index.
        applied: u64,
        /// The entry's index.
        found: u64,
    },
    /// A committed command cannot be decoded.
    #[error("cannot decode the command in log entry {index}: {reason}")]
    Command {
        /// The entry's index.
        index: u64,
        /// The decoder's error message.
        reason: String,
    },
    /// An earlier error may have left memory and file inconsistent, so the store must be reopened.
    #[error("the store is unusable after an earlier error and must be reopened")]
    Failed,
    /// An I/O error from the disk or the storage backend.
    #[error(
        "cannot read or write the state file: {0}; the member is stopping, check the disk and its \
         free space"
    )]
    Storage(#[source] io::Error),
}

/// The result of a store request. The outer error stops the member; the inner one is a deterministic rejection that is
/// returned to the client.
pub type ApplyResult<T> = Result<Result<T, Rejected>, StoreError>;

impl StoreError {
    /// Returns whether the data on disk is corrupt or unusable, so that a plain restart cannot help.
    pub fn is_corruption(&self) -> bool {
        match self {
            StoreError::Failed
            | StoreError::OfArbiter
            | StoreError::OfDataMember
            | StoreError::Storage(_)
            | StoreError::Snapshot(_)
            | StoreError::Section { .. } => false,
            StoreError::Corrupt(_)
            | StoreError::Record { .. }
            | StoreError::Identity { .. }
            | StoreError::Cluster { .. }
            | StoreError::Format { .. }
            | StoreError::Journal
            | StoreError::UnfinishedImport
            | StoreError::Gap { .. }
            | StoreError::Command { .. } => true,
        }
    }

    /// Returns whether a read of the file kept failing with EIO.
    pub fn is_unreadable(&self) -> bool {
        self.unreadable().is_some()
    }

    fn unreadable(&self) -> Option<&Unreadable> {
        match self {
            StoreError::Storage(error) => Unreadable::of(error),
            _ => None,
        }
    }

    /// Returns a description of the corruption, if this error reports a corrupt file or record.
    fn corruption(&self) -> Option<String> {
        match self {
            StoreError::Corrupt(reason) => Some(reason.clone()),
            StoreError::Record { revision, reason } => {
                Some(format!("revision {revision}: {reason}"))
            }
            _ => None,
        }
    }

    /// Returns whether the error is caused by a received snapshot, and not by this member's own state.
    pub fn is_of_snapshot(&self) -> bool {
        matches!(
            self,
            StoreError::Snapshot(_)
                | StoreError::Section { .. }
                | StoreError::Cluster { .. }
                | StoreError::Format { .. }
        )
    }

    /// Converts an import failure into a snapshot error where possible, since the member's own state is unaffected.
    pub(crate) fn into_snapshots(self) -> StoreError {
        if let Some(reason) =
            self.corruption().or_else(|| self.unreadable().map(ToString::to_string))
        {
            return StoreError::Snapshot(reason);
        }
        match self {
            StoreError::Storage(error)
                if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                StoreError::Snapshot(format!("not enough disk space: {error}"))
            }
            other => other,
        }
    }
}

/// The store's first error. Once it is set, all further operations fail.
///
/// Any task that uses the failed store may be the one that stops the member, so each must see the original corruption:
/// the next process repairs the state only if corruption was the recorded reason for stopping.
#[derive(Default)]
pub(super) struct ErrorLatch {
    first: OnceLock<FirstError>,
}

/// The first error, in the form reported to later callers.
enum FirstError {
    Corrupt(String),
    Unreadable(Unreadable),
    Other,
}

impl FirstError {
    fn of(error: &StoreError) -> FirstError {
        let corrupt = error.corruption().map(FirstError::Corrupt);
        let corrupt = if planted!("corruption_cause_hidden") { None } else { corrupt };
        let unreadable = error.unreadable().cloned().map(FirstError::Unreadable);
        corrupt.or(unreadable).unwrap_or(FirstError::Other)
    }
}

impl ErrorLatch {
    pub(super) fn note(&self, error: &StoreError) {
        self.first.get_or_init(|| FirstError::of(error));
    }

    pub(super) fn check(&self) -> Result<(), StoreError> {
        match self.first.get() {
            None => Ok(()),
            Some(FirstError::Corrupt(reason)) => Err(StoreError::Corrupt(reason.clone())),
            Some(FirstError::Unreadable(read)) => Err(StoreError::Storage(read.clone().into())),
            Some(FirstError::Other) => Err(StoreError::Failed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_comes_after_a_corruption_hears_of_it() {
        let failure = ErrorLatch::default();
        failure.check().unwrap();
        failure.note(&StoreError::Corrupt("a page".to_owned()));
        failure.note(&StoreError::Failed);
        assert!(matches!(failure.check(), Err(StoreError::Corrupt(reason)) if reason == "a page"));
    }

    #[test]
    fn later_callers_see_the_original_unreadable_sector() {
        let read = Unreadable { path: "state.redb".to_owned(), offset: 0, len: 512 };
        let failure = ErrorLatch::default();
        failure.note(&StoreError::Storage(read.into()));
        let error = failure.check().unwrap_err();
        assert!(error.is_unreadable() && !error.is_corruption());
        assert!(
            error.into_snapshots().is_of_snapshot(),
            "a failed import must not stop the member"
        );
    }

    #[test]
    fn a_store_that_failed_on_a_record_offers_no_repair_of_it() {
        let (failure, revision) = (ErrorLatch::default(), Revision { main: 7, sub: 1 });
        failure.note(&StoreError::Record { revision, reason: "rot".to_owned() });
        let heard = failure.check();
        assert!(matches!(heard, Err(StoreError::Corrupt(reason)) if reason == "revision 7.1: rot"));
    }
}
