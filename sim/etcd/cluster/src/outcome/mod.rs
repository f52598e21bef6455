//! The outcome of a run as plain data, ready to be checked and reported.

mod state_dump;

use std::collections::BTreeMap;

use mettle_checker::context::WireForms;
use mettle_checker::history;
use mettle_checker::service::{Call, Candidacy, Exemption};
use mettle_observe::check::ReportedFact;
pub use mettle_observe::violation::Violation;
use mettle_reports::timeline::Timeline;
use mettle_reports::verdict::{FaultCount, Operations};
use mettle_scenarios::tape::Tape;
use mettle_world::member::Member;
use mettle_world::trace::Line;
use serde::Serialize;

use crate::error::HarnessError;
pub use state_dump::{MemberDump, Row, StateDump};

/// Everything that one run produced.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The client history, in the order in which it was recorded.
    pub records: Vec<history::Record>,
    /// The RPC and the transport of each request in that history.
    pub sent: WireForms,
    /// The internal events that members reported. Collected only on request, such as for custom invariants.
    pub facts: Vec<ReportedFact>,
    /// The deadline and end time of each call, keyed by the id of its record.
    pub calls: BTreeMap<u64, Call>,
    /// The simulator's event trace.
    pub trace: Vec<Line>,
    /// The recorded workload, if recording was enabled.
    pub tape: Option<Tape>,
    /// Whether the members were real processes, whose internal state cannot be observed.
    pub is_from_outside: bool,
    /// The event hash.
    pub hash: EventHash,
    /// How often each probe was reached.
    pub probes: BTreeMap<String, u64>,
    /// The number of cases that each run-time check examined.
    pub examined: BTreeMap<&'static str, u64>,
    /// Counters of the faults' effects on the network and the disks, by name.
    pub consequences: BTreeMap<String, u64>,
    /// The counters of each planned fault, in plan order.
    pub faults: Vec<FaultCount>,
    /// The timeline for the HTML report.
    pub timeline: Timeline,
    /// The periods in which members were exempt from the availability checks.
    pub exemptions: Vec<Exemption>,
    /// The candidates that started each term. `None` for real processes.
    pub candidacies: Option<Vec<Candidacy>>,
    /// The members that restarted after a fault replaced their files.
    pub newcomers: Vec<RejoiningMember>,
    /// The number of client operations with each outcome.
    pub operations: Operations,
    /// The operator actions, such as a restore, that may legitimately lose acknowledged writes.
    pub resets: Vec<mettle_checker::epochs::Reset>,
    /// What the clients saw, if the run tests access control.
    pub access: mettle_checker::access::AccessHistory,
    /// Workload counters, keyed by their names in a scenario's `[floor]` table.
    pub traffic: BTreeMap<String, u64>,
    /// The violations detected during the run.
    pub violations: Vec<Violation>,
    /// A panic inside a member's code.
    pub panic: Option<Panic>,
    /// Whether the cluster recovered after the last fault was healed.
    pub convergence: Convergence,
    /// The state dump of a run that was stopped for inspection. Such a run has no verdict.
    pub still: Option<StateDump>,
    /// A failure of the harness itself, after which the run says nothing about the cluster.
    pub harness: Option<HarnessError>,
    /// The reason why the history may be incomplete, if any. Violations are then reported as inconclusive.
    pub doubt: Option<String>,
}

/// The rolling 128-bit hash of a run's events. Equal hashes show that two runs were identical.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct EventHash {
    /// The hash of all events.
    pub global: u128,
    /// The hash of each member's events.
    pub members: BTreeMap<Member, u128>,
}

/// A member that restarted after a fault replaced its files or destroyed its WAL.
#[derive(Clone, Copy, Debug)]
pub struct RejoiningMember {
    /// The member.
    pub member: Member,
    /// The earliest time at which it could start (ns).
    pub at_ns: u64,
    /// When it had a usable WAL and a state again (ns), if ever. A member that joins must first reach a leader.
    pub began_ns: Option<u64>,
}

/// A panic inside a member's code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Panic {
    /// Time of the panic (ns).
    pub at_ns: u64,
    /// The member, or `None` if the simulator itself panicked, which is a harness error.
    pub member: Option<Member>,
    /// The message.
    pub message: String,
    /// File and line.
    pub location: String,
}

/// A condition that the healed cluster did not meet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Miss {
    /// The members that it concerns.
    pub members: Vec<Member>,
    /// A description of the condition.
    pub reason: String,
}

impl Miss {
    pub(crate) fn on(members: impl IntoIterator<Item = Member>, reason: String) -> Miss {
        Miss { members: members.into_iter().collect(), reason }
    }
}

/// The result of the final phase, in which all faults are healed and the cluster must recover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub enum Convergence {
    /// The run ended before the phase began (a panic, a stuck run).
    #[default]
    NotReached,
    /// The run was cut short on purpose. It can show a failure, but can never pass.
    CutShort,
    /// Every member serves writes, revisions and hashes are equal, and the watchers have caught up.
    Converged {
        /// How long it took (ns).
        after_ns: u64,
        /// The revision at which all members agreed.
        revision: i64,
    },
    /// The cluster did not converge before the deadline.
    Missed(Miss),
    /// The cluster did not converge, but was not required to, because faults had left no intact quorum.
    NotOwed {
        /// The condition that was not met.
        reason: String,
    },
    /// Members returned different hashes for the same revision, which is a violation.
    HashesDiffer(Miss),
    /// A member's hash did not change although its store did, which is a violation.
    HashInsensitive(Miss),
}
