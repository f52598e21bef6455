//! The faults and probes that exist only for a server that runs as an executable (`--server`).

use super::kind::{Kind, Lasts, ProcessState};
use super::{FaultImpact, Group, registered};
pub use crate::executable_probes::{FUNCTION, KERNEL_PROBES, is_probe};
use crate::time::{Draw, MILLISECOND, SECOND};

/// The names of the faults.
pub const FAULTS: &[&str] = &[FREEZE_THREAD.word, SUSPEND_UNEVENLY.word, SWAP_SERVER.word];

const ONLY_SIMULATED: Option<&str> = Some("it needs an executable in the simulator");

pub(super) static FREEZE_THREAD: Kind = Kind {
    word: "freeze_thread",
    is_abrupt: true,
    about: "With `--server`: freezes one thread while the others go on. After `probe:fn:NAME`, that is the thread \
            at the breakpoint, and otherwise a random busy one.",
    effect: "a thread was frozen",
    lasts: Lasts::Range(Draw::between(100 * MILLISECOND, 1500 * MILLISECOND)),
    read: |_| Ok(registered::read("freeze_thread")),
    // A leader with a frozen thread may keep sending heartbeats.
    hinders: FaultImpact::Everybody,
    only_simulated: ONLY_SIMULATED,
    ..Kind::DEFAULTS
};

pub(super) static SUSPEND_UNEVENLY: Kind = Kind {
    word: "suspend_unevenly",
    is_abrupt: true,
    about: "With `--server`: like `suspend`, but afterwards each connection delivers its backlog gradually, and from \
            its own time.",
    effect: "a timer expired on another member or on a client",
    meanwhile: ProcessState::Frozen,
    lasts: Lasts::Range(Draw::between(SECOND / 2, 4 * SECOND)),
    read: |_| Ok(registered::read("suspend_unevenly")),
    only_simulated: ONLY_SIMULATED,
    ..Kind::DEFAULTS
};

pub(super) static SWAP_SERVER: Kind = Kind {
    word: "swap_server",
    about: "With `--swap-server`: like `rolling_restart`, but each member starts that executable, or its first one \
            again if it was swapped before.",
    effect: "a restarted member served requests again",
    usual_target: Group::All,
    lasts: Lasts::Range(Draw::between(3 * SECOND, 10 * SECOND)),
    read: |_| Ok(registered::read("swap_server")),
    hinders: FaultImpact::Nothing,
    only_simulated: ONLY_SIMULATED,
    ..Kind::DEFAULTS
};
