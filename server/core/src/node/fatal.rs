//! Fatal errors that stop a member, and which of them can be repaired from its peers.

use crate::consensus::types::SafetyViolation;
use crate::identity::BootId;
use crate::mvcc::StoreError;
use crate::platform::Unreadable;
use crate::remedy::{
    ADD_MEMBER, Advice, CORRECT_FLAGS, DROP_ARBITER, DROP_FORCE, FORCE_NEWEST, FORCE_OWN,
    ForceRefusal, JOIN_REPLACEMENT, KEEP_MOVED, MOUNT_WAL, RESTORE, RESTORE_OWN, REUSE_MACHINE,
    Remedy, START_PEERS, WAS_ARBITER, WAS_DATA_MEMBER, WRONG_MACHINE,
};
use crate::wal::{self, WalError};

/// An error that stops the member.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] crate::config::ConfigError),
    /// The WAL failed or is corrupt.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The store failed or is corrupt.
    #[error("state: {0}")]
    Store(#[from] StoreError),
    /// Any other I/O error.
    #[error("cannot {what}: {source}")]
    Io {
        /// The operation that failed.
        what: String,
        /// The underlying error.
        source: std::io::Error,
    },
    /// There is a gap between the store's applied index and the start of the WAL.
    #[error(
        "the state file is at applied index {applied}, but the WAL starts after index {start}: the state file was \
         lost or replaced by an older copy"
    )]
    StateBehindLog {
        /// The store's applied index.
        applied: u64,
        /// The index after which the WAL starts.
        start: u64,
    },
    /// The WAL lacks entries that the store has applied, so it may also have lost votes.
    #[error(
        "the WAL ends at index {last}, but the state file is at applied index {applied}: the WAL was lost, \
         truncated or replaced, so acknowledged writes and votes may be missing"
    )]
    LogBehindState {
        /// The store's applied index.
        applied: u64,
        /// The last index in the WAL.
        last: u64,
    },
    /// The WAL is empty, but a peer already knows this member, so its disk was lost.
    #[error(
        "the data directory is empty, but member {peer:x} already knows this member ({life}): its disk was lost, \
         along with its votes and acknowledged entries"
    )]
    DiskLost {
        /// The peer that knows this member.
        peer: u64,
        /// The incarnation and boot count that the peer has on record.
        life: BootId,
    },
    /// The store records a later boot of this member than the WAL does.
    #[error(
        "the state file records {state} for this member, but the WAL records {log}: the WAL was replaced by an \
         older copy"
    )]
    LogOfAnotherLife {
        /// The incarnation and boot count that the member last published.
        state: BootId,
        /// The incarnation and boot count in the WAL.
        log: BootId,
    },
    /// A peer rejects this member because its disk is not the one that the peer has on record.
    #[error("member {by:x} rejects this member: {why}")]
    Disowned {
        /// The peer.
        by: u64,
        /// The peer's reason.
        why: String,
    },
    /// The member was removed.
    #[error(
        "the member has been permanently removed from the cluster, according to member {by:x}. Keep this data \
         directory until the cluster serves all your data: after --force-new-cluster it may hold writes that the \
         cluster lacks, which `mettled snapshot save` can read on a data member{}",
        Advice(self.remedies())
    )]
    Removed {
        /// The member that reported the removal.
        by: u64,
    },
    /// No member of the running cluster has this member's peer URLs.
    #[error("the cluster has no member at {urls}{}", Advice(self.remedies()))]
    NotAMember {
        /// This member's peer URLs.
        urls: String,
    },
    /// The flags name no peer, and a cluster lists another server at this one's peer URLs.
    #[error(
        "a cluster lists the peer URL {urls} for a member with another name or other client URLs. For a separate \
         server, use another peer URL. To replace that member, name its peers in --initial-cluster"
    )]
    AddressTaken {
        /// This member's peer URLs.
        urls: String,
    },
    /// The only voter's data directory was put back from a file copy.
    #[error(
        "the data directory is a copy, so it may lack acknowledged writes, and there is no other voter to ask{}",
        Advice(self.remedies())
    )]
    Copied,
    /// So many voters have a diverged cluster history that this member cannot reach a quorum.
    #[error(
        "cannot form a quorum: too many voters have a cluster history that diverges from this member's"
    )]
    Forked,
    /// This member runs as a single-member cluster, but another cluster lists it as a member.
    #[error(
        "this member runs as a single-member cluster, but the cluster of member {by:x} lists it as a member"
    )]
    Superseded {
        /// A member of that cluster.
        by: u64,
    },
    /// `--force-new-cluster` cannot be applied, for the given reason.
    #[error("cannot apply --force-new-cluster: {0}{advice}", advice = Advice(self.remedies()))]
    NotForced(&'static str),
    /// This member's state digest differs from the one that a quorum agrees on.
    #[error("state digest at index {index} differs from the quorum's")]
    Differs {
        /// The log index of the digest.
        index: u64,
    },
    /// The store is corrupt and can be rebuilt neither from the WAL nor from a peer.
    #[error(
        "the state file is damaged, the WAL starts after index {start}, and there is no other member to copy the \
         state from{}",
        Advice(self.remedies())
    )]
    StateLost {
        /// The index after which the WAL starts.
        start: u64,
    },
    /// The data directory has been used, but the WAL is missing or empty.
    #[error("the data directory has been used, but the WAL was lost, or its disk is not mounted")]
    LogLost,
    /// The WAL is lost, and the other members cannot form a quorum to readmit this one.
    #[error(
        "{0}; the other members have no quorum without this one, so they cannot readmit it{advice}",
        advice = Advice(self.remedies())
    )]
    BeyondHelp(Box<Fatal>),
    /// An error that is handled by restarting: the next boot repairs, rejoins or waits.
    #[error("{0}; restarting to recover with the help of the peers")]
    StartsAnew(Box<Fatal>),
    /// A task panicked or exited early. Without it, the member would keep voting but not serve requests.
    #[error(
        "the {task} task panicked or exited early, so the member is stopping; please report this with the log above"
    )]
    TaskLost {
        /// The task's name.
        task: &'static str,
    },
    /// A graceful shutdown timed out.
    #[error(
        "shutdown timed out after {0:?}: the disk or a task is hanging; all acknowledged writes are in the WAL"
    )]
    NotStopped(std::time::Duration),
    /// A Raft invariant was violated, by a faulty disk or by a bug.
    #[error("consensus: {0}")]
    Broken(#[from] SafetyViolation),
}

impl Fatal {
    /// Returns a function that wraps an I/O error from the operation `what`.
    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Fatal {
        let what = what.into();
        move |source| Fatal::Io { what, source }
    }

    /// Returns the alternatives that the message offers to an operator.
    pub fn remedies(&self) -> &'static [Remedy] {
        match self {
            Fatal::Removed { .. } => &[REUSE_MACHINE, RESTORE],
            Fatal::NotAMember { .. } => &[CORRECT_FLAGS, ADD_MEMBER, JOIN_REPLACEMENT, RESTORE],
            Fatal::Copied => &[KEEP_MOVED, FORCE_OWN, RESTORE_OWN],
            Fatal::NotForced(reason) => ForceRefusal::remedies(reason),
            Fatal::StateLost { .. } => {
                &[START_PEERS, DROP_FORCE, FORCE_NEWEST, RESTORE, REUSE_MACHINE]
            }
            Fatal::BeyondHelp(_) => &[MOUNT_WAL, FORCE_NEWEST, RESTORE, REUSE_MACHINE],
            Fatal::Wal(WalError::WrongIdentity { .. }) => WRONG_MACHINE,
            Fatal::Config(crate::config::ConfigError::ArbiterAlone) => &[DROP_ARBITER],
            Fatal::Store(StoreError::OfArbiter) => WAS_ARBITER,
            Fatal::Store(StoreError::OfDataMember) => WAS_DATA_MEMBER,
            _ => &[],
        }
    }

    /// Returns whether the data on disk cannot be trusted, so that a plain restart would not help.
    pub fn is_corruption(&self) -> bool {
        match self {
            Fatal::Wal(error) => !matches!(error, WalError::Io { .. } | WalError::Poisoned),
            Fatal::Store(error) => error.is_corruption(),
            Fatal::BeyondHelp(fatal) => !fatal.is_unreadable(),
            Fatal::Broken(_)
            | Fatal::StateBehindLog { .. }
            | Fatal::LogBehindState { .. }
            | Fatal::DiskLost { .. }
            | Fatal::LogOfAnotherLife { .. }
            | Fatal::Disowned { .. }
            | Fatal::Removed { .. }
            | Fatal::Differs { .. }
            | Fatal::LogLost
            | Fatal::Copied
            | Fatal::StateLost { .. } => true,
            Fatal::Config(_)
            | Fatal::NotAMember { .. }
            | Fatal::AddressTaken { .. }
            | Fatal::Forked
            | Fatal::Superseded { .. }
            | Fatal::NotForced(_)
            | Fatal::Io { .. }
            | Fatal::StartsAnew(_)
            | Fatal::TaskLost { .. }
            | Fatal::NotStopped(_) => false,
        }
    }

    /// Returns whether a read kept failing with EIO. This does not count as corruption, since the device may recover.
    pub fn is_unreadable(&self) -> bool {
        match self {
            Fatal::Wal(WalError::Io { source, .. }) | Fatal::Io { source, .. } => {
                Unreadable::of(source).is_some()
            }
            Fatal::Store(error) => error.is_unreadable(),
            Fatal::BeyondHelp(fatal) | Fatal::StartsAnew(fatal) => fatal.is_unreadable(),
            _ => false,
        }
    }

    /// Returns which part of the storage is lost, if it can be recovered from the peers.
    pub fn loss(&self) -> Option<Loss> {
        match self {
            Fatal::Wal(WalError::Corrupt { .. })
            | Fatal::LogLost
            | Fatal::LogBehindState { .. }
            | Fatal::LogOfAnotherLife { .. }
            | Fatal::DiskLost { .. }
            | Fatal::Disowned { .. }
            | Fatal::Broken(SafetyViolation::LostEntries { .. }) => Some(Loss::Log),
            Fatal::Store(
                StoreError::Corrupt(_) | StoreError::Record { .. } | StoreError::UnfinishedImport,
            )
            | Fatal::StateBehindLog { .. }
            | Fatal::Differs { .. } => Some(Loss::State),
            Fatal::Wal(_) if self.is_unreadable() => Some(Loss::Log),
            Fatal::Store(_) if self.is_unreadable() => Some(Loss::State),
            Fatal::Io { source, .. } => {
                let (directory, _) = Unreadable::of(source)?.path.split_once('/')?;
                (directory == wal::DIR).then_some(Loss::Log)
            }
            _ => None,
        }
    }
}

/// The part of a member's storage that is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The WAL, including the member's votes and acknowledged entries.
    Log,
    /// Only the store, which is derived from the log.
    State,
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    fn unreadable(path: &str) -> io::Error {
        Unreadable { path: path.to_owned(), offset: 0, len: 512 }.into()
    }

    fn of_log(source: io::Error) -> Fatal {
        Fatal::Wal(WalError::Io { action: "read", path: "wal/1.wal".to_owned(), source })
    }

    #[test]
    fn an_unreadable_log_or_state_is_a_loss_and_no_corruption() {
        for (fatal, loss) in [
            (of_log(unreadable("wal/1.wal")), Some(Loss::Log)),
            (Fatal::io("read")(unreadable("wal/1.wal")), Some(Loss::Log)),
            (Fatal::Store(StoreError::Storage(unreadable("state.new"))), Some(Loss::State)),
            (Fatal::io("read")(unreadable("members")), None),
            (Fatal::BeyondHelp(Box::new(of_log(unreadable("wal/1.wal")))), None),
        ] {
            assert!(fatal.is_unreadable() && !fatal.is_corruption(), "{fatal}");
            assert_eq!(fatal.loss(), loss, "{fatal}");
        }
    }

    #[test]
    fn an_unmarked_io_error_is_no_loss() {
        let eio = || io::Error::from_raw_os_error(5);
        for fatal in [of_log(eio()), Fatal::Store(StoreError::Storage(eio()))] {
            assert!(!fatal.is_unreadable() && fatal.loss().is_none(), "{fatal}");
        }
    }
}
