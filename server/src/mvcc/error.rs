//! Why the store cannot go on. Each of these stops the member, but for a damaged record that is mended.

use std::io::{self, ErrorKind};
use std::sync::OnceLock;

use super::Revision;
use crate::command::Rejected;
use crate::identity::Identity;
use crate::planted;
use crate::platform::Unreadable;

/// What went wrong with the store. None of these is an answer for a client.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A checksum does not match its bytes, or two parts of the file contradict each other.
    #[error("the state file is corrupt: {0}")]
    Corrupt(String),
    /// One record is not what was written. Another member may have it whole.
    #[error("the state file is corrupt: revision {revision}: {reason}")]
    Record {
        /// Which one.
        revision: Revision,
        /// What is wrong with it.
        reason: String,
    },
    /// The file belongs to somebody else.
    #[error("the state file belongs to {found}, this is {expected}")]
    Identity {
        /// Who opens it.
        expected: Identity,
        /// Who wrote it.
        found: Identity,
    },
    /// A snapshot of another cluster.
    #[error("the snapshot belongs to cluster {found:x}, this member to cluster {expected:x}")]
    Cluster {
        /// The importing member's cluster.
        expected: u64,
        /// The snapshot's cluster.
        found: u64,
    },
    /// Written by a program with another format.
    #[error(
        "format version {found}, this program reads {expected}; start the program that wrote it, or \
         give this one an empty data directory in a new cluster and copy the keys over"
    )]
    Format {
        /// What this program reads.
        expected: u32,
        /// What was found.
        found: u32,
    },
    /// Written with a backend that is gone.
    #[error(
        "the state file was written with --state-journal, which this program does not have; start the program \
         that wrote it without that flag, and run `etcdctl defrag` once"
    )]
    Journal,
    /// A snapshot with a part that this program does not know.
    #[error(
        "the snapshot has section {section} of version {version}, which this program does not read; \
         let all members run the program of the one that sends it"
    )]
    Section {
        /// The section's number.
        section: u8,
        /// Its version.
        version: u8,
    },
    /// An import was cut short; the file is of no use and may be removed.
    #[error("an import of a snapshot into the state file was not finished")]
    UnfinishedImport,
    /// A snapshot is damaged, or has no room here.
    #[error("the snapshot is not taken: {0}")]
    Snapshot(String),
    /// Entries to apply do not follow on what is applied.
    #[error("entry {found} cannot be applied after entry {applied}")]
    Gap {
        /// The last applied index.
        applied: u64,
        /// The entry's index.
        found: u64,
    },
    /// A command that this program cannot read.
    #[error("entry {index} carries a command this program cannot read: {reason}")]
    Command {
        /// The entry's index.
        index: u64,
        /// What the decoder said.
        reason: String,
    },
    /// An earlier error left memory and file apart; the store must be opened again.
    #[error("the store failed before and must be opened again")]
    Failed,
    /// The disk, or the library that writes the file.
    #[error(
        "the state file cannot be read or written: {0}; the member stops, check the disk and its \
         free space"
    )]
    Storage(#[source] io::Error),
}

/// What a request to the store comes to: an answer, a refusal (an answer too, for it depends on the
/// log alone), or an error that stops the member.
pub type Applies<T> = Result<Result<T, Rejected>, StoreError>;

impl StoreError {
    /// Whether starting again cannot help: what lies on the disk, or came from there, is not to be
    /// trusted.
    pub fn is_corruption(&self) -> bool {
        match self {
            StoreError::Failed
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

    /// Whether a read of the file kept failing with EIO.
    pub fn is_unreadable(&self) -> bool {
        self.unreadable().is_some()
    }

    fn unreadable(&self) -> Option<&Unreadable> {
        match self {
            StoreError::Storage(error) => Unreadable::of(error),
            _ => None,
        }
    }

    /// What is corrupt in the file, if that is the error.
    fn corruption(&self) -> Option<String> {
        match self {
            StoreError::Corrupt(reason) => Some(reason.clone()),
            StoreError::Record { revision, reason } => {
                Some(format!("revision {revision}: {reason}"))
            }
            _ => None,
        }
    }

    /// Whether the snapshot that came from another member is at fault, and nothing of this member.
    pub fn is_of_snapshot(&self) -> bool {
        matches!(
            self,
            StoreError::Snapshot(_)
                | StoreError::Section { .. }
                | StoreError::Cluster { .. }
                | StoreError::Format { .. }
        )
    }

    /// Why no file was made from a snapshot, as an error of the snapshot: the member has another state.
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
                StoreError::Snapshot(format!("the disk has no space for it: {error}"))
            }
            other => other,
        }
    }
}

/// The first error of a store, after which the store does nothing more.
///
/// Any task that meets the failed store may be the one that ends the member. So each of them hears of damage:
/// the next process mends the state only if the member ended for that reason.
#[derive(Default)]
pub(super) struct Failure {
    first: OnceLock<FirstError>,
}

/// What later callers are told of the first error.
enum FirstError {
    Corrupt(String),
    Unreadable(Unreadable),
    Other,
}

impl Failure {
    pub(super) fn note(&self, error: &StoreError) {
        self.first.get_or_init(|| {
            let corrupt = error.corruption().filter(|_| !planted!("S39")).map(FirstError::Corrupt);
            let unreadable = error.unreadable().cloned().map(FirstError::Unreadable);
            corrupt.or(unreadable).unwrap_or(FirstError::Other)
        });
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
        let failure = Failure::default();
        failure.check().unwrap();
        failure.note(&StoreError::Corrupt("a page".to_owned()));
        failure.note(&StoreError::Failed);
        assert!(matches!(failure.check(), Err(StoreError::Corrupt(reason)) if reason == "a page"));
    }

    #[test]
    fn a_store_that_failed_on_an_unreadable_sector_keeps_saying_so() {
        let read = Unreadable { path: "state.redb".to_owned(), offset: 0, len: 512 };
        let failure = Failure::default();
        failure.note(&StoreError::Storage(read.into()));
        let error = failure.check().unwrap_err();
        assert!(error.is_unreadable() && !error.is_corruption());
        assert!(error.into_snapshots().is_of_snapshot(), "an import damages no state");
    }

    #[test]
    fn a_store_that_failed_on_a_record_offers_no_repair_of_it() {
        let (failure, revision) = (Failure::default(), Revision { main: 7, sub: 1 });
        failure.note(&StoreError::Record { revision, reason: "rot".to_owned() });
        let heard = failure.check();
        assert!(matches!(heard, Err(StoreError::Corrupt(reason)) if reason == "revision 7.1: rot"));
    }
}
