//! The faults that act inside a process: a stalled task, and a state that is altered beneath its checksums.

use crate::kinds::{ANY_RUNNING, Need, Requirement};
use serde::{Deserialize, Serialize};

use super::ProcessFault;
use crate::fault::FaultImpact;
use crate::fault::kind::{Kind, Lasts, Targets};
use crate::time::{Draw, MILLISECOND, SECOND};

/// A task of the server that [`ProcessFault::StallTask`] can stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Task {
    /// Writes and syncs the WAL.
    WalWriter,
    /// Applies entries, flushes and compacts the store, and installs snapshots.
    Applier,
    /// Proposes automatic compactions.
    Compactor,
    /// Exports a snapshot and sends it to a follower.
    SnapshotSender,
    /// Writes an incoming snapshot to a new state file.
    SnapshotReceiver,
    /// Catches up watchers, and sends progress notifications.
    WatchHub,
    /// Sends one stream of messages to one peer.
    PeerLink,
    /// Renews and expires leases.
    Lessor,
}

/// The part of the state that [`ProcessFault::AlterState`] changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StatePart {
    /// The table of applied proposals.
    Proposals,
    /// The leases.
    Leases,
}

const INTERNAL: Kind = Kind {
    // Other members depend on the target in ways that the availability checks do not model.
    hinders: FaultImpact::Everybody,
    only_simulated: Some("a real process cannot be changed from within"),
    ..Kind::DEFAULTS
};

pub(super) static STALL_TASK: Kind = Kind {
    word: "stall_task",
    is_abrupt: true,
    about: "Stalls one task for `stall` when it next runs on a target member, while the rest of the process goes on. \
            `task` is `wal_writer`, `applier`, `compactor`, `snapshot_sender`, `snapshot_receiver`, `watch_hub`, \
            `peer_link` or `lessor`.",
    effect: "the task had work to do",
    lasts: Lasts::UntilNext,
    read: |keys| {
        let tasks = [
            ("wal_writer", Task::WalWriter),
            ("applier", Task::Applier),
            ("compactor", Task::Compactor),
            ("snapshot_sender", Task::SnapshotSender),
            ("snapshot_receiver", Task::SnapshotReceiver),
            ("watch_hub", Task::WatchHub),
            ("peer_link", Task::PeerLink),
            ("lessor", Task::Lessor),
        ];
        Ok(ProcessFault::StallTask {
            task: keys.word("task", &tasks, Task::Applier)?,
            stall_ns: keys.draw_above_zero("stall", Draw::between(10 * MILLISECOND, 4 * SECOND))?,
        }
        .into())
    },
    ..INTERNAL
};

pub(super) static ALTER_STATE: Kind = Kind {
    word: "alter_state",
    about: "Adds an entry to the `proposals` or `leases` of one member's state, with valid checksums. That member, and \
            no other, must replace its state. Unless `unrestricted`, it is skipped if another fault may disturb a \
            member from 5 s before it until 500 heartbeat intervals after it.",
    effect: "the member replaced its state",
    damages: true,
    targets: Targets { needs_peers: true, ..ANY_RUNNING },
    needs: &[Need::NoArbiter, Need::ThreeVoters, Need::Witness, Need::OneHistory],
    requires: Requirement::BUILT_IN_SERVER,
    read: |keys| {
        let parts = [("proposals", StatePart::Proposals), ("leases", StatePart::Leases)];
        Ok(ProcessFault::AlterState { part: keys.word("part", &parts, StatePart::Leases)? }.into())
    },
    ..INTERNAL
};
