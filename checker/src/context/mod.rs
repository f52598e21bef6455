//! What a recorder knows beyond its records: the cluster's settings, its epochs and its auth policy.
//!
//! The simulator checks each run through a [`Context`], and stores it in the history's header line. `mettle-check`
//! therefore reaches the same verdict on that file.

mod epoch;
#[cfg(test)]
mod tests;
mod wire_forms;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::ops::{Range, RangeInclusive};

use mettle_excuses::{Cause, Excuse, Failure, Uses, table};
use serde::{Deserialize, Serialize};

use crate::accepted::Accepted;
use crate::access::{self, AccessHistory};
use crate::epochs::{self, Reset};
use crate::header::headers;
use crate::history::{Blob, History, Outcome, PlainOp, Record, Response};
use crate::rejection::refusals;
use crate::skipped::Skip;
use crate::{
    Check, ClusterSettings, Examination, Options, Releases, Report, Skipped, Verdict, Violation,
};
pub use epoch::{Epoch, Outsider};
pub use wire_forms::WireForms;

const NEW_ID: &str = "new member id at an address";

/// The circumstances of a complete recording: one in which no other client wrote.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Context {
    /// The election timeout (ms).
    pub election_timeout_ms: u64,
    /// `--max-txn-ops`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_txn_ops: Option<usize>,
    /// `--max-request-bytes`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_request_bytes: Option<u64>,
    /// The time that fast clocks gained, by which a lease may expire early (ns).
    pub clock_gain_ns: u64,
    /// Whether a restarted member catches up before it serves.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub catches_up_first: bool,
    /// Whether a machine may have had several member ids.
    pub replaced: bool,
    /// Limits `replaced` to these machines, each from a time on (ns), unless it is empty.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub replaced_from_ns: BTreeMap<u64, u64>,
    /// The time from which "database space exceeded" is a legal error (ns).
    pub quota_from_ns: Option<u64>,
    /// The time from which "corrupt cluster" is a legal error (ns).
    pub corrupt_from_ns: Option<u64>,
    /// Limits `quota_from_ns` to these periods (ns), unless it is empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub quota_periods_ns: Vec<Range<u64>>,
    /// Limits `corrupt_from_ns` to these periods (ns), unless it is empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub corrupt_periods_ns: Vec<Range<u64>>,
    /// The epochs, each of which is checked by itself. If empty, the history is one epoch.
    pub epochs: Vec<Epoch>,
    /// The prefix of the keys that [`epochs::check`] follows across epochs.
    pub marker_prefix: Option<Blob>,
    /// The actions that may have discarded markers.
    pub resets: Vec<Reset>,
    /// The permissions and locks of each epoch that had any.
    pub access: Vec<AccessHistory>,
    /// The releases of etcd that the members ran.
    #[serde(skip_serializing_if = "Releases::is_empty")]
    pub releases: Releases,
    /// The RPC and the transport of each request that was not a plain gRPC call.
    #[serde(skip_serializing_if = "WireForms::is_empty")]
    pub sent: WireForms,
}

impl Context {
    /// Reads the context from a history's header line. Returns `None` if the line has none.
    pub fn from_header(line: &[u8]) -> Result<Option<Context>, serde_json::Error> {
        #[derive(Deserialize)]
        struct Header {
            run_context: Option<Context>,
        }
        serde_json::from_slice(line).map(|header: Header| header.run_context)
    }

    /// Writes `history` with this context in its header line.
    pub fn write<W: Write>(&self, history: &History, out: W) -> io::Result<W> {
        history.write_with(self, out)
    }

    /// Runs every check of a history. Also returns the times of those violations that have no record as evidence (ns).
    pub fn check(
        &self,
        history: &History,
        options: &Options,
    ) -> (Examination, BTreeMap<&'static str, u64>) {
        self.check_with(history, options, None)
    }

    /// Like [`Context::check`], but a watcher's checks continue after each violation that `accepts`. Also returns those.
    pub fn check_accepting(
        &self,
        history: &History,
        options: &Options,
        accepts: &dyn Fn(&Violation) -> bool,
    ) -> (Examination, BTreeMap<&'static str, u64>, Vec<Violation>) {
        let explained = |mut violation: Violation| {
            self.sent.explain_one(&mut violation, &history.records);
            violation
        };
        let decide = |violation: &Violation| accepts(&explained(violation.clone()));
        let accepted = Accepted::new(&decide);
        let (examination, times) = self.check_with(history, options, Some(&accepted));
        (examination, times, accepted.into_violations().into_iter().map(explained).collect())
    }

    fn check_with(
        &self,
        history: &History,
        options: &Options,
        accepted: Option<&Accepted<'_>>,
    ) -> (Examination, BTreeMap<&'static str, u64>) {
        let (mut report, mut times) = (access::empty_report(), BTreeMap::new());
        let mut skipped = Skipped::default();
        if self.epochs.iter().all(Epoch::is_whole_run) {
            Examination { report, skipped } = self.examine(history, options, accepted);
        } else {
            for part in
                (0..self.epochs.len()).filter_map(|it| epoch::history(history, &self.epochs, it))
            {
                let part = self.examine(&part, options, accepted);
                skipped.merge(&part.skipped);
                merge(&mut report, part.report);
            }
            let is_ok = |it: &&Record| it.outcome == Outcome::Ok && it.request.op().is_operation();
            let ok = history.records.iter().filter(is_ok).count();
            skipped.add(Skip::OutsideEpochs, ok.saturating_sub(report.figures.ok as usize));
            let verdict = crate::sufficient(&report.figures);
            add(&mut report, Check { name: crate::verdict::ASSUMPTIONS, verdict, examined: 0 });
        }
        self.check_alarms(history, options, &mut report, skipped.uses());
        if let Some(prefix) = &self.marker_prefix {
            let lists_markers = |record: &&Record| {
                record
                    .request
                    .ops()
                    .any(|op| matches!(op, PlainOp::Range(range) if range.key == *prefix))
            };
            let markers: Vec<Record> =
                history.records.iter().filter(lists_markers).cloned().collect();
            epochs::check(&markers, &self.resets)
                .checks
                .into_iter()
                .for_each(|it| add(&mut report, it));
        }
        for access in &self.access {
            let mut own = access::empty_report();
            times = access::check(access, &mut own).into_iter().chain(times).collect();
            own.checks.into_iter().for_each(|it| add(&mut report, it));
        }
        self.sent.explain(&mut report, &history.records);
        (Examination::new(report, skipped), times)
    }

    /// Checks the errors of alarms that lie outside the scope of their excuses.
    fn check_alarms(
        &self,
        history: &History,
        options: &Options,
        report: &mut Report,
        uses: &mut Uses,
    ) {
        for (excuse, from_ns, periods) in [
            (table::NO_SPACE, self.quota_from_ns, &self.quota_periods_ns),
            (table::CORRUPT_ALARM, self.corrupt_from_ns, &self.corrupt_periods_ns),
        ] {
            let Some(from_ns) = from_ns else { continue };
            let mut periods = periods.clone();
            periods.extend(periods.is_empty().then_some(from_ns..u64::MAX));
            let unexcused =
                history.records.iter().filter(|it| is_unexcused(it, &excuse, &periods, uses));
            add_alone(report, refusals(unexcused, &self.settings(options)));
        }
    }

    /// Returns the headers' check of the records that no replacement can explain.
    fn check_kept_ids(&self, history: &History) -> Check {
        let causes = || {
            self.replaced_from_ns.iter().map(|(member, ns)| Cause::from((*member, *ns..u64::MAX)))
        };
        let is_kept = |record: &&Record| {
            let failure = Failure::new(record.member, time_of(record), NEW_ID);
            !causes().any(|cause| table::REPLACED_MEMBER.covers(&cause, &failure))
        };
        headers(&history.records.iter().filter(is_kept).cloned().collect::<Vec<_>>(), false)
    }

    /// Checks one epoch.
    fn examine(
        &self,
        history: &History,
        options: &Options,
        accepted: Option<&Accepted<'_>>,
    ) -> Examination {
        let (mut within, mut uses) = (*options, Uses::default());
        within.cluster = self.settings(options);
        // `check` decides about each error of an alarm.
        within.cluster.quota |= self.quota_from_ns.is_some();
        within.cluster.corrupt |= self.corrupt_from_ns.is_some();
        let mut excuses = |excuse: &Excuse, error: &str| {
            uses.excuse(excuse, [(0_u64, 0..u64::MAX)], &Failure::at(0_u64, 0, error))
        };
        let has_new_ids = self.replaced
            && headers(&history.records, false).verdict != Verdict::Legal
            && excuses(&table::REPLACED_MEMBER, NEW_ID);
        within.cluster.replaced |= has_new_ids;
        if self.clock_gain_ns > 0
            && history.records.iter().any(|it| it.request.op().is_lease())
            && excuses(&table::FAST_CLOCK, "early expiry")
        {
            within.lease_tolerance_ns =
                within.lease_tolerance_ns.saturating_add(self.clock_gain_ns);
        }
        let mut examination = self.releases.examine_accepting(history, &within, accepted);
        examination.skipped.uses().merge(&uses);
        if has_new_ids && !self.replaced_from_ns.is_empty() {
            add_alone(&mut examination.report, self.check_kept_ids(history));
        }
        examination
    }

    /// Returns the settings without any excuse.
    fn settings(&self, options: &Options) -> ClusterSettings {
        let given = options.cluster;
        ClusterSettings {
            auth: given.auth || !self.access.is_empty(),
            every_grant: true,
            catches_up_first: self.catches_up_first,
            max_txn_ops: self.max_txn_ops.unwrap_or(options.cluster.max_txn_ops),
            max_request_bytes: self.max_request_bytes.unwrap_or(options.cluster.max_request_bytes),
            election_timeout_ms: self.election_timeout_ms,
            ..given
        }
    }
}

/// Returns whether a record has the error of an alarm, but lies outside the scope of its excuse.
fn is_unexcused(record: &Record, excuse: &Excuse, periods: &[Range<u64>], uses: &mut Uses) -> bool {
    let Some(Response::Error(error)) = &record.response else { return false };
    let failure = Failure::new(record.member, time_of(record), &error.message);
    excuse.errors.iter().any(|it| error.message.ends_with(it))
        && !uses.excuse(excuse, periods.iter().map(|it| (0_u64, it.clone())), &failure)
}

fn time_of(record: &Record) -> RangeInclusive<u64> {
    record.call_ns..=record.return_ns.unwrap_or(u64::MAX)
}

/// Adds the result of a check whose cases the report has already counted.
fn add_alone(report: &mut Report, check: Check) {
    let checks = vec![Check { examined: 0, ..check }];
    merge(report, crate::check::conclude(checks, crate::Figures::default()));
}

fn merge(report: &mut Report, part: Report) {
    part.checks.into_iter().for_each(|check| add(report, check));
    report.placed.extend(part.placed);
    let (sum, part) = (&mut report.figures, part.figures);
    sum.ok += part.ok;
    sum.fail += part.fail;
    sum.unknown += part.unknown;
    sum.revisions = sum.revisions.max(part.revisions);
    sum.placed += part.placed;
    sum.steps += part.steps;
    sum.watchers += part.watchers;
    sum.events += part.events;
}

/// Adds a check's cases to a report, and keeps the first of the worst verdicts.
fn add(report: &mut Report, check: Check) {
    let worsen = |verdict: &mut Verdict| {
        if let (Verdict::Legal, _) | (Verdict::Unknown(_), Verdict::Broken(_)) =
            (&*verdict, &check.verdict)
        {
            *verdict = check.verdict.clone();
        }
    };
    worsen(&mut report.verdict);
    match report.checks.iter_mut().find(|it| it.name == check.name) {
        Some(known) => {
            worsen(&mut known.verdict);
            known.examined += check.examined;
        }
        None => report.checks.push(check),
    }
}
