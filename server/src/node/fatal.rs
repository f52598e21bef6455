//! Why a member stops by itself, and whether the others can give back what it has lost.

use crate::consensus::types::Broken;
use crate::identity::Life;
use crate::mvcc::StoreError;
use crate::platform::Unreadable;
use crate::wal::{self, WalError};

/// Why a member stops by itself.
#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    /// The configuration cannot be run.
    #[error(transparent)]
    Config(#[from] crate::config::ConfigError),
    /// The log cannot be trusted.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The state cannot be trusted.
    #[error("state: {0}")]
    Store(#[from] StoreError),
    /// The operating system refused something else.
    #[error("{what}: {source}")]
    Io {
        /// What was tried.
        what: String,
        /// Why it failed.
        source: std::io::Error,
    },
    /// Entries between state and log are gone: the state file is older than the log says it may be.
    #[error(
        "the state stands at index {applied}, but the log begins after {start}: the state file was \
         lost or replaced by an older one"
    )]
    StateBehindLog {
        /// Where the state stands.
        applied: u64,
        /// After which the log begins.
        start: u64,
    },
    /// The log has lost entries from which the state grew, and with them what this member voted.
    #[error(
        "the log ends at index {last}, but the state has applied {applied}: the log was lost, cut \
         or replaced, and writes and votes with it"
    )]
    LogBehindState {
        /// Where the state stands.
        applied: u64,
        /// Where the log ends.
        last: u64,
    },
    /// The log is new, and a peer knows this member: its disk was lost.
    #[error(
        "the data directory is empty, but member {peer:x} knows this member ({life}): what it had \
         promised is gone with its disk"
    )]
    DiskLost {
        /// Who knows it.
        peer: u64,
        /// As what.
        life: Life,
    },
    /// The state remembers a later life of this member than its log.
    #[error(
        "the state knows this member's {state}, but the log says {log}: the log was replaced by an \
         older copy"
    )]
    LogOfAnotherLife {
        /// What the member published last.
        state: Life,
        /// What the log says.
        log: Life,
    },
    /// A peer takes this member's disk for another one.
    #[error("member {by:x} does not listen to this member: {why}")]
    Disowned {
        /// The peer.
        by: u64,
        /// What it said.
        why: String,
    },
    /// The cluster has taken this member in anew, with another disk than this one.
    ///
    /// The server never returns it; it remains for programs that match on it.
    #[error(
        "member {by:x} knows this member with another disk, which has taken the place of this one: {why}"
    )]
    Replaced {
        /// The peer.
        by: u64,
        /// What it said.
        why: String,
    },
    /// The member was removed.
    #[error(
        "the member has been permanently removed from the cluster, as member {by:x} says. If that was by \
         --force-new-cluster, this data directory may hold writes that the cluster lacks, so keep it. To use this \
         machine again, move the directory away, add a new member, and start it with --initial-cluster-state existing"
    )]
    Removed {
        /// Who said so.
        by: u64,
    },
    /// No member of the running cluster has this member's peer URLs.
    #[error(
        "the cluster has no member at {urls}: run `etcdctl member add` first, or start a new cluster with \
         --initial-cluster-state new"
    )]
    NotAMember {
        /// This member's peer URLs.
        urls: String,
    },
    /// Peers of another history leave this member no quorum.
    #[error("too many voters belong to another history of this cluster")]
    Forked,
    /// This member is alone, and another cluster lists it.
    #[error("this member serves alone, but the cluster of member {by:x} lists it")]
    Superseded {
        /// A member of that cluster.
        by: u64,
    },
    /// `--force-new-cluster` cannot act.
    #[error("--force-new-cluster is refused: {0}")]
    NotForced(&'static str),
    /// The members disagree on the state, and this one is alone with its own.
    #[error("after entry {index} the state of a quorum is another than this member's")]
    Differs {
        /// After this entry.
        index: u64,
    },
    /// The state cannot be had from anywhere.
    #[error(
        "the state is damaged, the log begins after entry {start}, and there is no other member to take \
         the state from: restore a backup, or save what is intact with `mettled snapshot save --salvage`"
    )]
    StateLost {
        /// After which the log begins.
        start: u64,
    },
    /// The log is lost, and no other member is known.
    ///
    /// The server never returns it; it remains for programs that match on it.
    #[error(
        "the log is lost, and this member knows no other that could take it in anew: put the right \
         files back"
    )]
    LogLost,
    /// The log is lost, and the other members are no quorum that could take this one in anew.
    #[error(
        "{0}; the other members are no quorum and cannot help: put the right files back, or save what is \
         intact with `mettled snapshot save --salvage`"
    )]
    BeyondHelp(Box<Fatal>),
    /// A finding that the next process handles: it repairs, rejoins or waits.
    #[error("{0}; the member starts again, and asks its peers how to go on")]
    StartsAnew(Box<Fatal>),
    /// A task of the member has panicked, or has returned though it must go on: without it the member would vote and not answer.
    #[error(
        "the {task} is gone: it panicked or ended early; the member stops, please report what stands above"
    )]
    TaskLost {
        /// Which task.
        task: &'static str,
    },
    /// The member was asked to stop and could not.
    #[error(
        "not stopped within {0:?}: the disk does not answer, or a task hangs; what was acknowledged \
         is in the log"
    )]
    NotStopped(std::time::Duration),
    /// A promise of consensus was broken, by a disk or by a bug.
    #[error("consensus: {0}")]
    Broken(#[from] Broken),
}

impl Fatal {
    /// Wraps an error of the operating system.
    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Fatal {
        let what = what.into();
        move |source| Fatal::Io { what, source }
    }

    /// Whether starting again cannot help: what is on the disk is not to be trusted.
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
            | Fatal::Replaced { .. }
            | Fatal::Removed { .. }
            | Fatal::Differs { .. }
            | Fatal::LogLost
            | Fatal::StateLost { .. } => true,
            Fatal::Config(_)
            | Fatal::NotAMember { .. }
            | Fatal::Forked
            | Fatal::Superseded { .. }
            | Fatal::NotForced(_)
            | Fatal::Io { .. }
            | Fatal::StartsAnew(_)
            | Fatal::TaskLost { .. }
            | Fatal::NotStopped(_) => false,
        }
    }

    /// Whether a read kept failing with EIO. That is damage, but not corruption: the device may recover.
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

    /// What the member has lost, if the others can give it back.
    pub fn loss(&self) -> Option<Loss> {
        match self {
            Fatal::Wal(WalError::Corrupt { .. })
            | Fatal::LogBehindState { .. }
            | Fatal::LogOfAnotherLife { .. }
            | Fatal::DiskLost { .. }
            | Fatal::Disowned { .. }
            | Fatal::Broken(Broken::LostEntries { .. }) => Some(Loss::Log),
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

/// What a member has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The log, and with it what the member promised.
    Log,
    /// The state alone, which grows from the log.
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
