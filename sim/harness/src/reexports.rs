//! The public modules whose items the internal crates define. Each item is listed, so that none is released by accident.

/// The recording client: calls the real gRPC API, records every response, and never retries.
pub mod client {
    pub use mettle_cluster::client::{
        Act, Called, Client, ClientEnv, TimedAct, WatchOver, WatchSession, WatcherProgress,
        notices_silence_ns,
    };
    #[cfg(madsim)]
    pub use mettle_cluster::client::{
        Form, MalformedRequest, REFLECTION, Refusal, UNBUILT, UNFIT, WRONG,
    };

    #[cfg(madsim)]
    #[doc(hidden)]
    pub use self::MalformedRequest as Unfit;
    #[doc(hidden)]
    pub use self::{ClientEnv as Place, WatchSession as Listen, WatcherProgress as Heard};
    #[doc(hidden)]
    pub use super::recorder::{CallResult as Ending, Recorder};
    #[doc(hidden)]
    pub use mettle_world::host::CLIENT_PORT;
}

/// The hash that identifies a file or a build.
pub mod digest {
    pub use mettle_observe::bulk::hash;
}

/// Tracks whether each planned fault fired and had an observable effect, and which availability checks it waives.
pub mod effects {
    pub use mettle_cluster::context::ledger::{Effect, FaultLedger, Span};

    #[doc(hidden)]
    pub use self::FaultLedger as Ledger;
}

/// Harness errors. Each message states what failed, the cause and a remedy.
pub mod error {
    pub use mettle_cluster::error::{EXIT_HARNESS, HarnessError};
}

/// Counts what the faults of a plan did to the network and the disks.
pub mod fault_counters {
    pub use mettle_cluster::compat::consequences;
}

/// Custom invariants that a test supplies. They are checked after each run.
pub mod invariant {
    pub use mettle_cluster::verdict::invariant::{Broken, Evidence, Invariant, ReportedFact};

    #[doc(hidden)]
    pub use self::ReportedFact as Told;
}

/// The server's limits that have no scenario key.
pub mod limits {
    pub use mettle_cluster::target::limits::unreached;
}

/// Runs the members as real processes on this machine instead of in the simulator.
pub mod machine {
    pub use mettle_cluster::compat::can_do;
    pub use mettle_cluster::target::real::{Address, Allowed, Endpoints, Real, Servers};
    #[cfg(not(madsim))]
    pub use mettle_cluster::target::real::{
        ClientPlatform, Cluster, Environment, Links, Observer, Server, Stalls,
    };
}

/// The outcome of a run as plain data, ready to be checked and reported.
pub mod outcome {
    pub use mettle_cluster::outcome::{
        Convergence, EventHash, MemberDump, Outcome, Panic, RejoiningMember, Row, StateDump,
        Violation,
    };

    #[doc(hidden)]
    pub use self::{MemberDump as MemberStill, RejoiningMember as Newcomer, StateDump as Still};
}

/// Records the history of client operations, and answers queries about it during a run.
pub mod recorder {
    pub use mettle_cluster::client::recorder::{
        Breach, CallResult, Count, RecordUpdate, Recorder, Values, WatchStream,
    };

    #[doc(hidden)]
    pub use self::RecordUpdate as Heard;
}

/// Counts the kinds of operations, errors and rare watch responses in a history.
pub mod response_coverage {
    pub use mettle_cluster::verdict::responses::{ANSWERS, recovery_rows, refusal, seen};
}

/// The names of all sabotages: deliberate defects in the simulator and the harness.
pub mod sabotage {
    pub use mettle_cluster::sabotage::{NAMES, VARIABLE, enabled, sabotaged};
}

/// The workload generator.
pub mod traffic {
    pub use mettle_cluster::generator::{
        CallTimeout, ClientView, ExtraWatcher, Generator, LONGEST_TTL, LaneNumber, Operation, Own,
        Source, Start, Stop, WatchPlan, Watcher, Watches, When, WorkloadRecorder, check,
    };

    #[doc(hidden)]
    pub use self::{
        CallTimeout as Patience, ClientView as Seen, ExtraWatcher as Beside,
        WorkloadRecorder as Taping,
    };
}

/// The interface for a custom client workload that a test supplies.
pub mod workload {
    pub use mettle_cluster::generator::{Turn, Workload, Workloads};
}
