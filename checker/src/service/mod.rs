//! Availability and latency checks: a cluster that is consistent but does not serve requests is broken too.
//!
//! The history checks decide whether responses are correct; these decide whether they arrive. A **window** is an
//! interval in which the same members are *healthy*: they form a quorum, and no injected fault affects them or the
//! links between them ([`windows`]). A window becomes **steady** once the recovery timeout has passed. From then on,
//! its healthy members must serve as if there had been no fault. Every exemption needs an injected cause; overload
//! counts as a fault that affects all members. A client-side fault affects no member, and exempts only the calls and
//! streams that it targets ([`client_faults`]).
//!
//! The checks depend only on the records, [exemptions](Exemption), leader changes and settings, not on the server.

mod backpressure;
mod client_faults;
mod connection_resets;
mod elections;
mod exemption;
mod latency;
mod partitioned_reads;
mod pending;
mod recovery;
mod staleness;
mod streams;
mod terms;
#[cfg(test)]
mod tests;
mod windows;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::history::Record;

pub use exemption::{Cause, Exemption, Impact, Scope};

/// Check name: every operation on a healthy, recovered quorum gets a definite response.
pub const ANSWERED: &str = "service.answered";
/// Check name: every operation on a healthy, recovered quorum completes within the latency limit.
pub const LATENCY: &str = "service.latency";
/// Check name: 90% of operations on a healthy, recovered quorum complete within the typical latency.
pub const THROUGHPUT: &str = "service.throughput";
/// Check name: watch streams to a healthy, recovered quorum stay open.
pub const STREAM: &str = "service.stream";
/// Check name: a healthy, recovered quorum keeps its leader.
pub const LEADER: &str = "service.leader";
/// Check name: the number of leader changes is bounded by the number and duration of faults.
pub const ELECTIONS: &str = "service.elections";
/// Check name: writes succeed again soon after a quorum is restored.
pub const RECOVERY: &str = "service.recovery";
/// Check name: a write in flight during an election completes or is rejected soon afterwards.
pub(crate) const PENDING: &str = "service.pending";
/// Check name: serializable reads on a healthy, recovered quorum have bounded staleness.
pub const STALE: &str = "service.stale";

/// Check name: responses from a healthy, recovered quorum carry the leader's term or a later one.
pub const TERM: &str = "service.term";

/// Check name: a partitioned member still serves serializable reads.
pub const LOCAL: &str = "service.local";

/// The name and description of each availability check. A quorum is *stable* once it has recovered from faults.
pub const RULES: [(&str, &str); 11] = [
    (ANSWERED, "every operation on a stable, fault-free quorum gets a definite response"),
    (LATENCY, "every operation on a stable, fault-free quorum completes within the latency limit"),
    (THROUGHPUT, "90% of operations on a stable, fault-free quorum meet the typical-latency limit"),
    (STREAM, "watch streams to a stable, fault-free quorum stay open"),
    (LEADER, "a stable, fault-free quorum keeps its leader"),
    (ELECTIONS, "leader changes are bounded by the number and duration of faults"),
    (RECOVERY, "writes succeed again soon after a quorum is restored"),
    (
        PENDING,
        "a write in flight during an election or a connection reset completes or is rejected soon afterwards, and `too many requests` needs a real backlog",
    ),
    (STALE, "serializable reads on a stable, fault-free quorum have bounded staleness"),
    (LOCAL, "a partitioned member still serves serializable reads"),
    (TERM, "responses from a stable, fault-free quorum carry the leader's term or a later one"),
];

/// The limits that the availability checks enforce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceSettings {
    /// The maximum latency of an operation once the cluster has recovered from faults (ns).
    pub latency_ns: u64,
    /// The limit on 90th-percentile latency once the cluster has recovered from faults (ns).
    pub usual_ns: u64,
    /// The transfer time added to both latency limits per MiB of response (ns).
    pub mib_ns: u64,
    /// The recovery timeout: the maximum time from a restored quorum to the first successful write (ns).
    pub recovery_ns: u64,
    /// The maximum time for a client to detect a dead stream (ns). A machine that loses power does not close its
    /// connections, so the client finds out only through its keepalive.
    pub silence_ns: u64,
    /// The maximum time from an election to the response to a write that was waiting for it (ns).
    pub pending_ns: u64,
    /// The number of leader changes allowed per fault, counting both its start and its end.
    pub changes_per_fault: u64,
    /// The interval at which one more leader change is allowed while faults are active (ns).
    pub change_every_ns: u64,
    /// Whether members are known to queue at least 1,000 pending writes and 64 MiB before applying backpressure.
    pub has_waiting_room: bool,
}

/// An election won by a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderChange {
    /// The time at which the member became leader (ns).
    pub at_ns: u64,
    /// The new leader.
    pub member: u64,
    /// The new leader's term.
    pub term: u64,
}

/// A member becoming a candidate in a new term, whether or not any peer noticed. Pre-votes do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidacy {
    /// The time at which the member became a candidate (ns).
    pub at_ns: u64,
    /// The candidate.
    pub member: u64,
    /// The term that the candidate started.
    pub term: u64,
}

/// Client-side details of a call that its history record does not contain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Call {
    /// The client's timeout for the call (ns).
    pub deadline_ns: u64,
    /// When the call ended for the client, regardless of its outcome (ns).
    pub ended_ns: u64,
    /// Whether the client canceled the call.
    pub cancelled: bool,
}

/// The inputs of the availability checks for one run.
#[derive(Clone, Copy, Debug)]
pub struct Run<'a> {
    /// The history recorded by the clients.
    pub records: &'a [Record],
    /// The calls, by the id of their record.
    pub calls: &'a BTreeMap<u64, Call>,
    /// The number of members; they are numbered from 1.
    pub members: u64,
    /// The faults and other causes that exempt members, links or calls from the checks for a time.
    pub exemptions: &'a [Exemption],
    /// The leader changes, sorted by time.
    pub leaders: &'a [LeaderChange],
    /// The first candidacy of each term, sorted by time; `None` if the members' Raft state was not observed.
    pub candidacies: Option<&'a [Candidacy]>,
    /// The end of the run (ns).
    pub end_ns: u64,
    /// The limits to enforce.
    pub settings: ServiceSettings,
}

/// The result of one availability check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceCheck {
    /// The check's name.
    pub name: &'static str,
    /// The number of cases that the check examined.
    pub examined: u64,
    /// The earliest violation, if any.
    pub finding: Option<ServiceFinding>,
}

/// A violation of an availability check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceFinding {
    /// The message shown to the user.
    pub reason: String,
    /// The ids of the records that show the violation.
    pub evidence: Vec<u64>,
    /// The time of the violation (ns).
    pub at_ns: u64,
}

/// The result of the availability checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Availability {
    /// Each check with its finding.
    pub checks: Vec<ServiceCheck>,
    /// The fraction of the run outside steady windows, averaged over the members, in permille.
    pub exempt_permille: u32,
    /// The ids of the records that had to get a response.
    pub examined_records: Vec<u64>,
    /// Each member and interval (ns) in which it had to serve, by ascending time.
    pub steady: Vec<(u64, Range<u64>)>,
}

/// Runs the availability checks. `voters` has each set of voters with its start time (ns), in order.
///
/// Another member, such as a read replica, must serve while it is healthy and connected to the healthy quorum. Member 0
/// stands for a proxy or a library, which must find such a member. An `arbiter` transfers the leadership whenever it
/// is elected.
pub fn check(given: &Run<'_>, voters: &[(u64, Vec<u64>)], arbiter: Option<u64>) -> Availability {
    let leaders = without_obsolete(given.leaders);
    let run = &Run { leaders: &leaders, ..*given };
    let windows = windows::windows(run, voters);
    let (mut checks, examined_records) = latency::checks(run, &windows);
    checks.push(streams::check(run, &windows));
    checks.push(elections::uncaused(run, &windows, arbiter));
    checks.push(elections::bounded(given, voters));
    checks.push(recovery::check(run, &windows));
    checks.push(pending::check(run, &windows));
    checks.push(staleness::check(run, &windows));
    checks.push(terms::check(run, &windows));
    checks.push(partitioned_reads::check(run, &windows));
    let exempt_permille = windows::exempt_permille(run, &windows);
    Availability {
        checks,
        exempt_permille,
        examined_records,
        steady: windows::steady(run, &windows),
    }
}

/// Drops leaders whose term was already obsolete when they won it. A paused candidate may receive its votes after
/// another member has become leader.
fn without_obsolete(leaders: &[LeaderChange]) -> Vec<LeaderChange> {
    let mut latest = 0;
    let mut office = leaders.to_vec();
    office.retain(|one| {
        let is_new = one.term > latest;
        latest = latest.max(one.term);
        is_new
    });
    office
}

impl ServiceCheck {
    fn new(name: &'static str) -> Self {
        ServiceCheck { name, examined: 0, finding: None }
    }

    /// Counts one examined case, and keeps the earliest violation.
    fn look(&mut self, found: Option<ServiceFinding>) {
        self.examined += 1;
        if let Some(found) = found
            && self.finding.as_ref().is_none_or(|first| found.at_ns < first.at_ns)
        {
            self.finding = Some(found);
        }
    }
}

impl Run<'_> {
    /// Returns when a call ended for its client (ns).
    fn ended_ns(&self, record: &Record) -> Option<u64> {
        record.return_ns.or_else(|| self.calls.get(&record.id).map(|call| call.ended_ns))
    }

    /// Returns whether the client canceled the call or used a timeout shorter than the latency limit.
    fn client_gave_up_early(&self, record: &Record) -> bool {
        let call = self.calls.get(&record.id);
        call.is_some_and(|call| call.cancelled || call.deadline_ns < self.settings.latency_ns)
    }
}
