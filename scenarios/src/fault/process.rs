//! Process and machine faults: crashes, power loss, graceful stops, pauses and CPU throttling.

mod internal;

use crate::kinds::{ANY_RUNNING, Requirement, shipped};
pub use internal::{StatePart, Task};
use serde::{Deserialize, Serialize};

use super::FaultImpact;
use super::kind::{Family, Kind, Lasts, ProcessState, Targets};
use super::{Fault, Group};
use crate::number::Spread;
use crate::settings::{Keyed, Random, Unsynced, Value};
use crate::time::{Draw, MILLISECOND, SECOND};

/// A fault in a process or its machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    tag = "kind",
    rename_all = "snake_case",
    deny_unknown_fields,
    bound(
        serialize = "T: Serialize, T::Count: Serialize, T::Number: Serialize, Unsynced<T>: Serialize",
        deserialize = "T: Deserialize<'de>, T::Count: Deserialize<'de>, T::Number: Deserialize<'de>, \
                       Unsynced<T>: Deserialize<'de>"
    )
)]
pub enum ProcessFault<T: Value = u64> {
    /// Kills the processes, and restarts them after the fault's duration. The page cache survives, and connections are
    /// reset.
    Kill,
    /// Cuts the machines' power, and boots them after the fault's duration. Unsynced sectors may be lost, and
    /// connections go silent without a reset.
    PowerLoss {
        /// What survives of the unsynced data.
        unsynced: Unsynced<T>,
    },
    /// A simultaneous power loss on any number of machines, possibly a majority.
    PowerLossMany {
        /// What survives of the unsynced data.
        unsynced: Unsynced<T>,
    },
    /// A power loss that drops unsynced sectors, but tears none.
    LostUnsynced,
    /// A power loss in the middle of a write, so that only part of the write survives.
    TornWrite,
    /// A power loss that reverts an unsynced directory change.
    LostRename,
    /// Kills the processes repeatedly, each time shortly after they start.
    CrashLoop {
        /// The maximum time between a start and the next kill.
        up_ns: T,
        /// The time between a kill and the next start.
        down_ns: T,
    },
    /// Stops the processes gracefully, and restarts them after the fault's duration.
    Stop,
    /// Lets the processes run for only a fraction of each period.
    SlowCpu {
        /// The fraction of each period in which the process runs, in thousandths.
        share_permille: T::Count,
        /// The length of a period.
        period_ns: T,
    },
    /// Pauses the processes for the fault's duration, like SIGSTOP.
    Pause,
    /// Pauses the processes and their monotonic clocks, as in a suspended virtual machine.
    Suspend,
    /// Crashes the first target member that reaches a probe (a named point in the server's code), once, and restarts it
    /// after `down_ns`. The fault is armed from `at` until its duration ends.
    CrashAt {
        /// The name of a probe in the server.
        probe: String,
        /// The type of crash.
        by: Crash,
        /// The time until the member restarts.
        down_ns: T,
    },
    /// Cuts one member's power at a given disk operation, counting writes, syncs and directory changes. The fault is
    /// armed from `at` until its duration ends.
    CrashPoint {
        /// The number of the operation, counted from 1; 0 for none.
        operation: T::Number,
        /// The number of an operation of the following start at which the power fails again; 0 for none.
        again: T::Number,
        /// What survives of the unsynced data.
        unsynced: Unsynced<T>,
        /// The time until the member restarts.
        down_ns: T,
    },
    /// Stalls one task when it next runs on a target member. The fault is armed from `at` until its duration ends.
    StallTask {
        /// The task.
        task: Task,
        /// The time for which the task does not run.
        stall_ns: T,
    },
    /// Changes one member's state in memory, so that it is stored with valid checksums.
    AlterState {
        /// The part of the state.
        part: StatePart,
    },
}

/// The counter in which a [`ProcessFault::CrashPoint`] that did not fire reports how many operations there were.
pub const OPERATIONS_COUNTER: &str = "crash_point operations";

/// Likewise for the operations of the recovery, if the power did not fail again.
pub const RECOVERY_COUNTER: &str = "crash_point recovery_operations";

/// The type of crash that [`ProcessFault::CrashAt`] injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Crash {
    /// A process kill, like [`ProcessFault::Kill`].
    Kill,
    /// A power loss, like [`ProcessFault::PowerLoss`], with the plan's disk settings.
    PowerLoss,
}

pub(super) static FAMILY: Family = Family {
    name: "process",
    kinds: &[
        &KILL,
        &POWER_LOSS,
        &POWER_LOSS_MANY,
        &LOST_UNSYNCED,
        &TORN_WRITE,
        &LOST_RENAME,
        &CRASH_LOOP,
        &STOP,
        &SLOW_CPU,
        &PAUSE,
        &SUSPEND,
        &CRASH_AT,
        &CRASH_POINT,
        &internal::STALL_TASK,
        &internal::ALTER_STATE,
        &Kind::of(&shipped::FREEZE_THREAD),
        &Kind::of(&shipped::SUSPEND_UNEVENLY),
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Process),
};

static KILL: Kind = Kind {
    word: "kill",
    is_abrupt: true,
    about: "Kills the processes and restarts them when the fault ends. The page cache survives; connections reset.",
    effect: "the member served requests again",
    process_state: ProcessState::Down,
    lasts: Lasts::Range(Draw::between(SECOND / 2, 5 * SECOND)),
    read: |_| Ok(ProcessFault::Kill.into()),
    ..Kind::DEFAULTS
};

/// Defaults for all kinds of power loss.
const POWER: Kind = Kind {
    effect: "unsynced data was lost or torn",
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    process_state: ProcessState::Down,
    lasts: Lasts::Range(Draw::between(SECOND / 2, 5 * SECOND)),
    only_simulated: Some("the host cannot be made to lose power or unsynced data"),
    ..Kind::DEFAULTS
};

static POWER_LOSS: Kind = Kind {
    word: "power_loss",
    is_abrupt: true,
    about: "Machines lose power. `keep` selects which unsynced sectors survive. Connections go silent without a reset.",
    read: |keys| Ok(ProcessFault::PowerLoss { unsynced: Unsynced::read(keys)? }.into()),
    ..POWER
};

static POWER_LOSS_MANY: Kind = Kind {
    word: "power_loss_many",
    is_abrupt: true,
    about: "Like `power_loss`, but for any number of machines at the same instant, possibly a majority.",
    usual_target: Group::Some,
    read: |keys| Ok(ProcessFault::PowerLossMany { unsynced: Unsynced::read(keys)? }.into()),
    ..POWER
};

static LOST_UNSYNCED: Kind = Kind {
    word: "lost_unsynced",
    about: "A power loss that drops unsynced sectors: all of them, the most recent ones, or a random subset.",
    effect: "an unsynced sector was lost",
    read: |_| Ok(ProcessFault::LostUnsynced.into()),
    ..POWER
};

static TORN_WRITE: Kind = Kind {
    word: "torn_write",
    about: "A power loss in the middle of a write. Its sectors, of 512 B or 4 KiB, end up partly old or as garbage.",
    effect: "a sector was torn or became garbage",
    requires: Requirement::DamageTolerance,
    read: |_| Ok(ProcessFault::TornWrite.into()),
    ..POWER
};

static LOST_RENAME: Kind = Kind {
    word: "lost_rename",
    about: "A power loss after a file is created, renamed or removed, but before its directory is synced.",
    effect: "a directory change was reverted",
    read: |_| Ok(ProcessFault::LostRename.into()),
    ..POWER
};

static CRASH_LOOP: Kind = Kind {
    word: "crash_loop",
    is_abrupt: true,
    about: "Kills the processes repeatedly, at most `up` after each start, and restarts them after `down`.",
    effect: "a restarted process was killed again",
    process_state: ProcessState::Down,
    lasts: Lasts::Range(Draw::between(SECOND, 5 * SECOND)),
    read: |keys| {
        let up_ns = keys.draw_above_zero("up", Draw::between(MILLISECOND, 300 * MILLISECOND))?;
        let down_ns = keys.draw_above_zero("down", Draw::between(MILLISECOND, SECOND / 5))?;
        Ok(ProcessFault::CrashLoop { up_ns, down_ns }.into())
    },
    ..Kind::DEFAULTS
};

static STOP: Kind = Kind {
    word: "stop",
    is_abrupt: true,
    about: "Stops the processes gracefully, and restarts them when the fault ends.",
    effect: "the member stopped and later served requests again",
    process_state: ProcessState::Down,
    lasts: Lasts::Range(Draw::between(2 * SECOND, 6 * SECOND)),
    read: |_| Ok(ProcessFault::Stop.into()),
    ..Kind::DEFAULTS
};

static SLOW_CPU: Kind = Kind {
    word: "slow_cpu",
    about: "The processes run for only `share_permille` thousandths of each `period`, as under a CPU quota.",
    effect: "a call to the member took half a period or got no response",
    lasts: Lasts::Range(Draw::between(2 * SECOND, 8 * SECOND)),
    read: |keys| {
        let share_permille = keys.choice("share_permille", 1..=999, 100, Spread::Even)?;
        let default = Draw::between(200 * MILLISECOND, 2 * SECOND);
        let period_ns = keys.draw_above_zero("period", default)?;
        Ok(ProcessFault::SlowCpu { share_permille, period_ns }.into())
    },
    hinders: FaultImpact::GroupSlowed,
    ..Kind::DEFAULTS
};

static PAUSE: Kind = Kind {
    word: "pause",
    is_abrupt: true,
    about: "Pauses the processes, like SIGSTOP.",
    effect: "a timer expired on another member or on a client",
    process_state: ProcessState::Frozen,
    lasts: Lasts::Range(Draw::between(SECOND / 2, 4 * SECOND)),
    read: |_| Ok(ProcessFault::Pause.into()),
    ..Kind::DEFAULTS
};

static SUSPEND: Kind = Kind {
    word: "suspend",
    is_abrupt: true,
    about: "Pauses the processes and their monotonic clocks, as in a suspended virtual machine.",
    read: |_| Ok(ProcessFault::Suspend.into()),
    only_simulated: Some("the host's monotonic clock cannot be stopped"),
    ..PAUSE
};

static CRASH_AT: Kind = Kind {
    word: "crash_at",
    about: "Crashes the first target member that reaches `probe`, once, and restarts it after `down`.",
    effect: "the probe was reached",
    process_state: ProcessState::Down,
    lasts: Lasts::UntilNext,
    read: |keys| {
        let words = [("kill", Crash::Kill), ("power_loss", Crash::PowerLoss)];
        Ok(ProcessFault::CrashAt {
            probe: keys.probe("probe")?,
            by: keys.word("by", &words, Crash::Kill)?,
            down_ns: keys.draw("down", Draw::between(SECOND / 2, 3 * SECOND))?,
        }
        .into())
    },
    only_simulated: Some("real processes do not report their probes"),
    ..Kind::DEFAULTS
};

static CRASH_POINT: Kind = Kind {
    word: "crash_point",
    about: "One member loses power at its write, sync or directory change number `operation`, and restarts after \
            `down`. It loses power again at operation `again` of its recovery. 0 means never.",
    effect: "the operation was reached",
    lasts: Lasts::UntilNext,
    read: |keys| {
        Ok(ProcessFault::CrashPoint {
            operation: keys.choice("operation", 0..=1 << 30, 13, Spread::Wide)?,
            again: keys.choice("again", 0..=1 << 30, 5, Spread::Wide)?,
            unsynced: Unsynced::read(keys)?,
            down_ns: keys.draw("down", Draw::between(SECOND / 10, 2 * SECOND))?,
        }
        .into())
    },
    ..POWER
};

impl<T: Value> ProcessFault<T> {
    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            ProcessFault::Kill => &KILL,
            ProcessFault::PowerLoss { .. } => &POWER_LOSS,
            ProcessFault::PowerLossMany { .. } => &POWER_LOSS_MANY,
            ProcessFault::LostUnsynced => &LOST_UNSYNCED,
            ProcessFault::TornWrite => &TORN_WRITE,
            ProcessFault::LostRename => &LOST_RENAME,
            ProcessFault::CrashLoop { .. } => &CRASH_LOOP,
            ProcessFault::Stop => &STOP,
            ProcessFault::SlowCpu { .. } => &SLOW_CPU,
            ProcessFault::Pause => &PAUSE,
            ProcessFault::Suspend => &SUSPEND,
            ProcessFault::CrashAt { .. } => &CRASH_AT,
            ProcessFault::CrashPoint { .. } => &CRASH_POINT,
            ProcessFault::StallTask { .. } => &internal::STALL_TASK,
            ProcessFault::AlterState { .. } => &internal::ALTER_STATE,
        }
    }

    pub(super) fn probe(&self) -> Option<&str> {
        match self {
            ProcessFault::CrashAt { probe, .. } => Some(probe),
            _ => None,
        }
    }
}

impl ProcessFault<Draw> {
    pub(super) fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> ProcessFault {
        match self {
            ProcessFault::Kill => ProcessFault::Kill,
            ProcessFault::PowerLoss { unsynced } => {
                ProcessFault::PowerLoss { unsynced: unsynced.draw(random, keyed) }
            }
            ProcessFault::PowerLossMany { unsynced } => {
                ProcessFault::PowerLossMany { unsynced: unsynced.draw(random, keyed) }
            }
            ProcessFault::CrashLoop { up_ns, down_ns } => {
                ProcessFault::CrashLoop { up_ns: up_ns.draw(random), down_ns: down_ns.draw(random) }
            }
            ProcessFault::LostUnsynced => ProcessFault::LostUnsynced,
            ProcessFault::TornWrite => ProcessFault::TornWrite,
            ProcessFault::LostRename => ProcessFault::LostRename,
            ProcessFault::Stop => ProcessFault::Stop,
            ProcessFault::SlowCpu { share_permille, period_ns } => ProcessFault::SlowCpu {
                share_permille: share_permille.draw_count("share_permille", keyed),
                period_ns: period_ns.draw(random),
            },
            ProcessFault::Pause => ProcessFault::Pause,
            ProcessFault::Suspend => ProcessFault::Suspend,
            ProcessFault::CrashAt { probe, by, down_ns } => ProcessFault::CrashAt {
                probe: probe.clone(),
                by: *by,
                down_ns: down_ns.draw(random),
            },
            ProcessFault::CrashPoint { operation, again, unsynced, down_ns } => {
                ProcessFault::CrashPoint {
                    operation: operation.draw("operation", keyed),
                    again: again.draw("again", keyed),
                    unsynced: unsynced.draw(random, keyed),
                    down_ns: down_ns.draw(random),
                }
            }
            ProcessFault::StallTask { task, stall_ns } => {
                ProcessFault::StallTask { task: *task, stall_ns: stall_ns.draw_wide(random) }
            }
            ProcessFault::AlterState { part } => ProcessFault::AlterState { part: *part },
        }
    }
}

impl<T: Value> From<ProcessFault<T>> for Fault<T> {
    fn from(fault: ProcessFault<T>) -> Fault<T> {
        Fault::Process(fault)
    }
}
