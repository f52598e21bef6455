//! The declared actions that shipped scenarios name, which every program must be able to read without the harness.

use crate::kinds::{
    ANY_RUNNING, Declaration, Family, FaultImpact, Group, Need, Parameter, ProcessState,
    Requirement, Targets,
};

const SECOND: u64 = 1_000_000_000;

const ONLY_EXECUTABLES: Option<&str> = Some("it needs an executable in the simulator");

/// `freeze_thread`.
pub static FREEZE_THREAD: Declaration = Declaration {
    name: "freeze_thread",
    family: Family::Process,
    about: "With `--server`: freezes one thread while the others go on. After `probe:fn:NAME`, that is the thread or \
            the goroutine at the breakpoint, and otherwise a random busy thread.",
    effect: "a thread was frozen",
    is_abrupt: true,
    duration_ns: Some(SECOND / 10..=3 * SECOND / 2),
    // A leader with a frozen thread may keep sending heartbeats.
    impact: FaultImpact::Everybody,
    requires: Requirement::Executable,
    only_simulated: ONLY_EXECUTABLES,
    ..Declaration::DEFAULTS
};

/// `hold_threads`.
pub static HOLD_THREADS: Declaration = Declaration {
    name: "hold_threads",
    family: Family::Maintenance,
    about: "With `--server`: now and then holds one thread for up to 50 ms while the others run, at a call, an \
            instruction or a lock that the seed draws. `--no-holds` turns it off.",
    effect: "a thread was held",
    default_target: Group::All,
    duration_ns: Some(SECOND..=10 * SECOND),
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    // Any scheduler may do this, so the cluster must keep serving.
    impact: FaultImpact::Nothing,
    requires: Requirement::Executable,
    only_simulated: ONLY_EXECUTABLES,
    ..Declaration::DEFAULTS
};

/// `suspend_unevenly`.
pub static SUSPEND_UNEVENLY: Declaration = Declaration {
    name: "suspend_unevenly",
    family: Family::Process,
    about: "With `--server`: like `suspend`, but afterwards each connection delivers its backlog gradually, and from \
            its own time.",
    effect: "a timer expired on another member or on a client",
    is_abrupt: true,
    process_state: ProcessState::Frozen,
    duration_ns: Some(SECOND / 2..=4 * SECOND),
    requires: Requirement::Executable,
    only_simulated: ONLY_EXECUTABLES,
    ..Declaration::DEFAULTS
};

/// `write_burst`.
pub static WRITE_BURST: Declaration = Declaration {
    name: "write_burst",
    family: Family::Client,
    about: "Sends up to 256 writes at once that change no key. A leader without a quorum gets a long uncommitted log.",
    effect: "the writes were sent",
    duration_ns: Some(SECOND..=2 * SECOND),
    impact: FaultImpact::EverybodySlowed,
    concurrent_calls: 256,
    only_simulated: Some("only the simulator checks the logs that it lengthens"),
    ..Declaration::DEFAULTS
};

/// `rolling_restart`.
pub static ROLLING_RESTART: Declaration = Declaration {
    name: "rolling_restart",
    about: "Restarts the members one by one within the fault's duration. Each gets half of its turn to stop gracefully.",
    effect: "a restarted member served requests again",
    default_target: Group::All,
    duration_ns: Some(3 * SECOND..=10 * SECOND),
    // Each restart gets its own exemption from the availability checks.
    impact: FaultImpact::Nothing,
    ..Declaration::DEFAULTS
};

/// `request_burst`.
pub static REQUEST_BURST: Declaration = Declaration {
    name: "request_burst",
    about: "Sends one member requests of each kind within the fault's duration: on keys and leases that were just \
            written through another member, and administrative calls that must change nothing.",
    effect: "the member served a request",
    duration_ns: Some(SECOND / 2..=3 * SECOND),
    impact: FaultImpact::Nothing,
    concurrent_calls: 96,
    needs: &[Need::OneHistory],
    requires: Requirement::BUILT_IN_SERVER,
    only_simulated: Some("real processes do not report their roles"),
    ..Declaration::DEFAULTS
};

/// `swap_server`.
pub static SWAP_SERVER: Declaration = Declaration {
    name: "swap_server",
    about: "With `--swap-server`: like `rolling_restart`, but each member starts that executable, or its first one \
            again if it was swapped before. A return to an earlier minor release of etcd begins with its downgrade \
            procedure.",
    effect: "a restarted member served requests again",
    default_target: Group::All,
    duration_ns: Some(3 * SECOND..=10 * SECOND),
    impact: FaultImpact::Nothing,
    requires: Requirement::SecondExecutable,
    only_simulated: ONLY_EXECUTABLES,
    ..Declaration::DEFAULTS
};

/// `recovery_drill`.
pub static RECOVERY_DRILL: Declaration = Declaration {
    name: "recovery_drill",
    family: Family::Maintenance,
    about: "After the run, takes a cluster on spare machines through random incidents, crashes and printed remedies. Each \
            member must serve, wait or be refused exactly as the manual says. `steps` lists the incidents, instead \
            of drawing them. The target has no effect.",
    effect: "the drill ran",
    steps: &[
        "grow",
        "damage",
        "restore",
        "force",
        "add",
        "remove",
        "relocate",
        "separate",
        "roll_back",
        "misplace",
        "outlive",
        "force_by_mistake",
        "force_all",
        "reuse",
        "force_deposed",
        "attach",
        "park",
        "disturb",
        "copy_files",
        "damage_wal",
        "misread",
        "drop_arbiter_flag",
        "depose",
        "download",
    ],
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    impact: FaultImpact::Nothing,
    requires: Requirement::BUILT_IN_SERVER,
    only_simulated: Some("a run with real processes cannot change their flags or data directories"),
    ..Declaration::DEFAULTS
};

/// `epilogue`.
pub static EPILOGUE: Declaration = Declaration {
    name: "epilogue",
    family: Family::Maintenance,
    about: "Makes the epilogue run the tests in `steps`, instead of those that the seed draws. The target and the time \
            have no effect.",
    effect: "the epilogue ran",
    steps: &[
        "member_visitors",
        "unread_response",
        "wide_requests",
        "proxy_traffic",
        "proxy_failures",
        "proxy_outage",
        "proxy_slow_clients",
        "proxy_visitors",
        "proxy_permissions",
        "client_login",
        "client_retries",
        "client_cache",
        "client_work_queue",
        "client_election",
    ],
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    impact: FaultImpact::Nothing,
    requires: Requirement::BUILT_IN_SERVER,
    only_simulated: Some("a run with real processes has no epilogue"),
    ..Declaration::DEFAULTS
};

/// `early_end`.
pub static EARLY_END: Declaration = Declaration {
    name: "early_end",
    family: Family::Maintenance,
    about: "Ends the run with its traffic, without the recovery, the directed tests and the epilogue. A swarm then has \
            two election timeouts after its faults, instead of a quiet period. The verdict says what was not checked. \
            The target and the time have no effect.",
    effect: "the run ended early",
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    impact: FaultImpact::Nothing,
    only_simulated: Some("a run with real processes always waits for the cluster to recover"),
    ..Declaration::DEFAULTS
};

/// The number of cases of [`RAFT_CORE`].
pub const CASES: Parameter = Parameter::number("cases", 1..=100_000, 300);

/// `raft_core`.
pub static RAFT_CORE: Declaration = Declaration {
    name: "raft_core",
    family: Family::Maintenance,
    about: "After the run, tests the Raft core alone in `cases` small clusters, without a runtime or files. A failed \
            case is shrunk, and its events are in the message. The target and the time have no effect.",
    effect: "the cases ran",
    parameters: &[CASES],
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    impact: FaultImpact::Nothing,
    requires: Requirement::BUILT_IN_SERVER,
    only_simulated: Some("a real process does not expose its Raft core"),
    ..Declaration::DEFAULTS
};

/// Returns whether an action only says how a run ends. Such an action causes no failure, and no swarm draws it.
pub fn shapes_the_end(name: &str) -> bool {
    [EPILOGUE.name, EARLY_END.name].contains(&name)
}

/// Returns whether an action is a switch of the harness, which adds or omits tests or traffic. It counts as no fault.
pub fn is_switch(name: &str) -> bool {
    let others =
        [&RECOVERY_DRILL, &RAFT_CORE, &HOLD_THREADS, &crate::kinds::kubernetes::KUBERNETES];
    shapes_the_end(name) || others.iter().any(|it| it.name == name)
}

/// `neighbour_adds`.
pub static NEIGHBOUR_ADDS: Declaration = Declaration {
    name: "neighbour_adds",
    about: "The operator of an unrelated cluster with the same token adds the target's peer URL as a learner by mistake, \
            and removes it when the fault ends. Only a member that holds no write may join that cluster.",
    effect: "the other cluster listed the member",
    duration_ns: Some(2 * SECOND..=10 * SECOND),
    impact: FaultImpact::Nothing,
    ..BESIDE_NEIGHBOUR
};

/// `neighbour_flags`.
pub static NEIGHBOUR_FLAGS: Declaration = Declaration {
    name: "neighbour_flags",
    about: "Restarts members with the flags for joining an unrelated cluster with the same token, which does not list \
            them. They keep those flags.",
    effect: "the members restarted",
    duration_ns: Some(SECOND / 10..=3 * SECOND),
    process_state: ProcessState::Down,
    ..BESIDE_NEIGHBOUR
};

const BESIDE_NEIGHBOUR: Declaration = Declaration {
    family: Family::Maintenance,
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    requires: Requirement::BUILT_IN_SERVER,
    only_simulated: Some("a run with real processes has no second cluster"),
    ..Declaration::DEFAULTS
};

/// The fault id of the epilogue's tests and of the faults that they inject, whether or not the plan has an [`EPILOGUE`].
pub const EPILOGUE_ID: u32 = u32::MAX - 2;

pub(crate) static ALL: [&Declaration; 15] = [
    &FREEZE_THREAD,
    &HOLD_THREADS,
    &SUSPEND_UNEVENLY,
    &WRITE_BURST,
    &ROLLING_RESTART,
    &REQUEST_BURST,
    &SWAP_SERVER,
    &RECOVERY_DRILL,
    &EPILOGUE,
    &EARLY_END,
    &RAFT_CORE,
    &NEIGHBOUR_ADDS,
    &NEIGHBOUR_FLAGS,
    &crate::kinds::window::HOLD_WINDOW,
    &crate::kinds::kubernetes::KUBERNETES,
];
