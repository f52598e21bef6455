//! Matches a fatal message with the disk errors that its process has received.

use mettle_excuses::Excuse;
use mettle_excuses::table::{EXIT_DISK_ERROR, EXIT_EIO, EXIT_NO_SPACE};
use mettle_scenarios::fault::Fault;

use super::mentions;

/// An error that a fault makes a disk return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskError {
    /// EIO.
    Io,
    /// ENOSPC.
    NoSpace,
}

impl DiskError {
    /// Returns the error of a disk fault, if it returns any.
    pub fn of(fault: &Fault) -> DiskError {
        if fault.fills_disk() { DiskError::NoSpace } else { DiskError::Io }
    }

    /// Returns whether this error is a cause of `excuse`.
    pub fn causes(self, excuse: &Excuse) -> bool {
        let own = match self {
            DiskError::Io => &EXIT_EIO,
            DiskError::NoSpace => &EXIT_NO_SPACE,
        };
        [own.name, EXIT_DISK_ERROR.name].contains(&excuse.name)
    }
}

/// Returns the excuse for the disk error that `message` reports, if it reports one.
pub fn reported_disk_error(message: &str) -> Option<&'static Excuse> {
    // A wrapper may put "I/O error" before any errno. musl has no other text for EIO.
    let has_other_errno = message.contains("(os error ") && !message.contains("(os error 5)");
    let named = [&EXIT_NO_SPACE, &EXIT_EIO].into_iter();
    let mut all = named.chain((!has_other_errno).then_some(&EXIT_DISK_ERROR));
    all.find(|excuse| mentions(message, excuse.errors))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_error_explains_only_a_message_that_reports_it() {
        let excuses = |message| {
            let reported = reported_disk_error(message);
            [DiskError::Io, DiskError::NoSpace]
                .map(|error| reported.filter(|it| error.causes(it)).map_or("", |it| it.name))
        };
        assert_eq!(excuses("write /data/wal: input/output error"), ["exit_eio", ""]);
        assert_eq!(excuses("I/O error: No space left on device"), ["", "exit_no_space"]);
        assert_eq!(excuses("disk I/O error"), ["exit_disk_error"; 2]);
        for other in ["I/O error: Broken pipe (os error 32)", "FileIO: lost the lease", ""] {
            assert_eq!(excuses(other), [""; 2], "{other}");
        }
    }
}
