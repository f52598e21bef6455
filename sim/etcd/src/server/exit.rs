//! Classifies the server's exits.

use mettle_cluster::target::{Cause, Ended, reported_disk_error};
use mettle_server::mvcc::StoreError;
use mettle_server::node::Fatal;
use mettle_server::wal::WalError;
use mettle_world::disk::FileClass;

pub(crate) fn ended(fatal: Fatal) -> Ended {
    Ended { reason: fatal.to_string(), cause: cause(&fatal), for_good: fatal.is_corruption() }
}

/// Classifies a fatal error by the kind of disk fault that can cause it.
fn cause(fatal: &Fatal) -> Cause {
    let of_disk = |class| match reported_disk_error(&fatal.to_string()) {
        Some(_) => Cause::Error(class),
        None => Cause::Own,
    };
    match fatal {
        // The WAL also fsyncs its parent directory, which belongs to another file class.
        Fatal::Wal(WalError::Io { path, .. }) => of_disk(FileClass::of(&format!("{path}/"))),
        Fatal::Wal(WalError::Poisoned) => Cause::Error(FileClass::Wal),
        Fatal::Wal(WalError::Corrupt { .. } | WalError::WrongVersion { .. }) => {
            Cause::Damaged(FileClass::Wal)
        }
        Fatal::Store(
            StoreError::Identity { .. } | StoreError::OfArbiter | StoreError::OfDataMember,
        )
        | Fatal::StateBehindLog { .. } => Cause::Lost(FileClass::State),
        Fatal::Store(error) if error.is_corruption() => Cause::Damaged(FileClass::State),
        Fatal::Store(StoreError::Failed) => Cause::Error(FileClass::State),
        Fatal::Store(_) => of_disk(FileClass::State),
        Fatal::Differs { .. } | Fatal::StateLost { .. } => Cause::Damaged(FileClass::State),
        Fatal::BeyondHelp(fatal) | Fatal::StartsAnew(fatal) => cause(fatal),
        Fatal::Io { .. } => of_disk(FileClass::Any),
        Fatal::Wal(WalError::WrongIdentity { .. })
        | Fatal::LogBehindState { .. }
        | Fatal::DiskLost { .. }
        | Fatal::LogLost
        | Fatal::LogOfAnotherLife { .. }
        | Fatal::Disowned { .. }
        | Fatal::Forked
        | Fatal::Superseded { .. }
        | Fatal::Removed { .. }
        | Fatal::Broken(_) => Cause::Lost(FileClass::Wal),
        Fatal::NotStopped(_) => Cause::Hung,
        Fatal::Config(_)
        | Fatal::NotForced(_)
        | Fatal::NotAMember { .. }
        | Fatal::AddressTaken { .. }
        | Fatal::Copied
        | Fatal::TaskLost { .. } => Cause::Own,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_of_an_executable_has_the_same_cause() {
        let why = || "it has another history".to_owned();
        for fatal in [
            Fatal::Wal(WalError::Poisoned),
            Fatal::Store(StoreError::Failed),
            Fatal::Store(StoreError::Corrupt(why())),
            Fatal::Store(StoreError::UnfinishedImport),
            Fatal::Store(StoreError::OfArbiter),
            Fatal::Store(StoreError::OfDataMember),
            Fatal::StateBehindLog { applied: 1, start: 2 },
            Fatal::LogBehindState { applied: 2, last: 1 },
            Fatal::Disowned { by: 1, why: why() },
            Fatal::Removed { by: 1 },
            Fatal::Forked,
            Fatal::Superseded { by: 1 },
            Fatal::Differs { index: 1 },
            Fatal::StateLost { start: 1 },
            Fatal::BeyondHelp(Box::new(Fatal::LogLost)),
            Fatal::StartsAnew(Box::new(Fatal::LogLost)),
            Fatal::NotStopped(std::time::Duration::ZERO),
            Fatal::TaskLost { task: "apply" },
        ] {
            let message = fatal.to_string();
            let of_text = mettle_cluster::target::executable::mettled_exit(&message);
            let of_text = of_text.map_or((Cause::Own, false), |exit| (exit.cause, exit.for_good));
            let typed = ended(fatal);
            assert_eq!(of_text, (typed.cause, typed.for_good), "{message}");
        }
    }

    #[test]
    fn an_error_of_the_log_belongs_to_the_files_that_it_names() {
        let of = |path: &str| {
            let source = std::io::Error::other("input/output error");
            cause(&Fatal::Wal(WalError::Io { action: "sync", path: path.to_owned(), source }))
        };
        assert_eq!(of("wal"), Cause::Error(FileClass::Wal));
        assert_eq!(of("wal/0000000000000001.wal"), Cause::Error(FileClass::Wal));
        assert_eq!(of("the data directory"), Cause::Error(FileClass::State));
    }

    #[test]
    fn an_error_that_no_fault_injects_is_the_members_own() {
        let of = |errno| cause(&Fatal::io("rename")(std::io::Error::from_raw_os_error(errno)));
        let (enoent, enospc) = (2, 28);
        assert_eq!([of(enoent), of(enospc)], [Cause::Own, Cause::Error(FileClass::Any)]);
    }
}
