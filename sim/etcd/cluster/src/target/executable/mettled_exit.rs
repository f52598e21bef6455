//! Classifies the fatal message of a `mettled` process, as the built-in server's typed errors are classified.

use mettle_plans::exits::reported_disk_error;
use mettle_world::disk::FileClass::{Any, State, Wal};

use crate::target::{Cause, Ended};

/// A part of each message, its cause, and whether every later start fails too.
const MESSAGES: [(&str, Cause, bool); 24] = [
    ("WAL: unusable after an earlier", Cause::Error(Wal), false),
    ("the store is unusable after an earlier", Cause::Error(State), false),
    (" is corrupt at byte ", Cause::Damaged(Wal), true),
    (" has format version ", Cause::Damaged(Wal), true),
    ("the state file is corrupt", Cause::Damaged(State), true),
    ("the state file is damaged", Cause::Damaged(State), true),
    ("unsupported format version", Cause::Damaged(State), true),
    ("an incomplete snapshot import", Cause::Damaged(State), true),
    ("differs from the quorum's", Cause::Damaged(State), true),
    ("the state file belongs to an arbiter", Cause::Lost(State), false),
    ("--arbiter is set, but the state file", Cause::Lost(State), false),
    ("the state file belongs to ", Cause::Lost(State), true),
    ("the state file was lost or replaced", Cause::Lost(State), true),
    (" belongs to ", Cause::Lost(Wal), true),
    ("the WAL was lost", Cause::Lost(Wal), true),
    ("the WAL was replaced", Cause::Lost(Wal), true),
    ("its disk was lost", Cause::Lost(Wal), true),
    ("rejects this member", Cause::Lost(Wal), true),
    ("has rejoined with a different disk", Cause::Lost(Wal), true),
    ("permanently removed from the cluster", Cause::Lost(Wal), true),
    ("consensus: ", Cause::Lost(Wal), true),
    ("a cluster history that diverges", Cause::Lost(Wal), false),
    ("runs as a single-member cluster", Cause::Lost(Wal), false),
    ("shutdown timed out", Cause::Hung, false),
];

/// Returns `None` for a message that no fault and no operator can cause.
pub fn mettled_exit(message: &str) -> Option<Ended> {
    let listed = MESSAGES.iter().find(|(part, ..)| message.contains(part));
    let disk_error = || reported_disk_error(message).map(|_| (Cause::Error(Any), false));
    let (cause, for_good) =
        listed.map(|(_, cause, for_good)| (*cause, *for_good)).or_else(disk_error)?;
    let restarts = message.ends_with("with the help of the peers");
    Some(Ended { reason: message.to_owned(), cause, for_good: for_good && !restarts })
}
