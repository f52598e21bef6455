//! The older fault-span API, kept for compatibility. [`Exemption`] replaces it.

use std::collections::BTreeMap;

use super::{
    Call, Candidacy, Cause, Exemption, Impact, LeaderChange, Run, Scope, ServiceCheck,
    ServiceSettings,
};
use crate::history::Record;

/// The interval during which an injected fault was active, and what it affected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultSpan {
    /// The fault's description in messages, such as `kill of m2`.
    pub what: String,
    /// The affected members or, for a link fault, the members on one side of the links.
    pub group: Vec<u64>,
    /// Whether the fault affects the members themselves or their clients.
    pub strikes: Strikes,
    /// For a link fault, the members on the other side; empty for a fault on the members themselves.
    pub rest: Vec<u64>,
    /// Whether the affected members keep working, only slower. An affected leader may then keep its leadership and
    /// slow down the whole cluster.
    pub degrades: bool,
    /// Whether the fault starts by resetting peer connections, which both ends notice immediately.
    pub breaks: bool,
    /// Whether the fault asks an affected leader to transfer its leadership.
    pub hands_over: bool,
    /// The start time (ns).
    pub start_ns: u64,
    /// The end time (ns); `u64::MAX` if the fault lasted until the end of the run.
    pub end_ns: u64,
}

/// What a fault affects at the members in [`FaultSpan::group`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strikes {
    /// The members, or links between them.
    #[default]
    Members,
    /// Client calls to the members.
    Calls,
    /// Client watch streams to the members.
    Streams,
    /// All client traffic to the members.
    Clients,
}

/// The inputs of the availability checks for one run.
#[derive(Clone, Copy, Debug)]
pub struct ServedRun<'a> {
    /// The history recorded by the clients.
    pub records: &'a [Record],
    /// The calls, by the id of their record.
    pub calls: &'a BTreeMap<u64, Call>,
    /// The number of members; they are numbered from 1.
    pub members: u64,
    /// The injected faults.
    pub faults: &'a [FaultSpan],
    /// The leader changes, sorted by time.
    pub leaders: &'a [LeaderChange],
    /// The first candidacy of each term, sorted by time; `None` if the members' Raft state was not observed.
    pub candidacies: Option<&'a [Candidacy]>,
    /// The end of the run (ns).
    pub end_ns: u64,
    /// The limits to enforce.
    pub settings: ServiceSettings,
}

/// Runs [`check`](super::check) on a run whose faults are given as [`FaultSpan`]s.
pub fn service(run: &ServedRun<'_>) -> Vec<ServiceCheck> {
    let ServedRun { records, calls, members, faults, leaders, candidacies, end_ns, settings } =
        *run;
    let exemptions = &faults.iter().map(Exemption::from).collect::<Vec<_>>();
    super::check(&Run {
        records,
        calls,
        members,
        exemptions,
        leaders,
        candidacies,
        end_ns,
        settings,
    })
    .checks
}

impl From<&FaultSpan> for Exemption {
    fn from(span: &FaultSpan) -> Exemption {
        let group = span.group.clone();
        let scope = match span.strikes {
            Strikes::Members => Scope::links(group, span.rest.clone()),
            Strikes::Calls => Scope::Calls(group),
            Strikes::Streams => Scope::Streams(group),
            Strikes::Clients => Scope::Clients(group),
        };
        let impact = match span {
            FaultSpan { hands_over: true, .. } => Impact::Transfer,
            FaultSpan { degrades: true, .. } => Impact::Slowdown,
            FaultSpan { breaks: true, .. } => Impact::Reset,
            _ => Impact::Outage,
        };
        let cause = Cause { what: span.what.clone(), impact, fault: None };
        Exemption { scope, interval: span.start_ns..span.end_ns, cause }
    }
}

impl From<&Exemption> for FaultSpan {
    fn from(exemption: &Exemption) -> FaultSpan {
        let Exemption { scope, interval, cause } = exemption;
        FaultSpan {
            what: cause.what.clone(),
            group: scope.members().to_vec(),
            strikes: match scope {
                Scope::Members(_) | Scope::Links { .. } => Strikes::Members,
                Scope::Calls(_) => Strikes::Calls,
                Scope::Streams(_) => Strikes::Streams,
                Scope::Clients(_) => Strikes::Clients,
            },
            rest: scope.receivers().to_vec(),
            degrades: exemption.degrades(),
            breaks: cause.impact == Impact::Reset,
            hands_over: cause.impact == Impact::Transfer,
            start_ns: interval.start,
            end_ns: interval.end,
        }
    }
}
