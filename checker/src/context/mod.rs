//! What a recorder knows beyond its records: the cluster's settings, its epochs and its auth policy.
//!
//! The simulator checks each run through a [`Context`], and stores it in the history's header line. `mettle-check`
//! therefore reaches the same verdict on that file.

mod epoch;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::{Deserialize, Serialize};

use crate::access::{self, AccessHistory};
use crate::epochs::{self, Reset};
use crate::history::{Blob, History, Outcome, PlainOp, Record};
use crate::rejection::refusals;
use crate::skipped::Skip;
use crate::{Check, ClusterSettings, Examination, Options, Report, Skipped, Verdict};
pub use epoch::{Epoch, Outsider};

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
    /// Whether a machine may have had several member ids.
    pub replaced: bool,
    /// The time from which "database space exceeded" is a legal error (ns).
    pub quota_from_ns: Option<u64>,
    /// The time from which "corrupt cluster" is a legal error (ns).
    pub corrupt_from_ns: Option<u64>,
    /// The epochs, each of which is checked by itself. If empty, the history is one epoch.
    pub epochs: Vec<Epoch>,
    /// The prefix of the keys that [`epochs::check`] follows across epochs.
    pub marker_prefix: Option<Blob>,
    /// The actions that may have discarded markers.
    pub resets: Vec<Reset>,
    /// The permissions and locks of each epoch that had any.
    pub access: Vec<AccessHistory>,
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
        let lease_tolerance_ns = options.lease_tolerance_ns.saturating_add(self.clock_gain_ns);
        let within =
            Options { cluster: self.settings(options, u64::MAX), lease_tolerance_ns, ..*options };
        let (mut report, mut times) = (access::empty_report(), BTreeMap::new());
        let mut skipped = Skipped::default();
        if self.epochs.iter().all(Epoch::is_whole_run) {
            Examination { report, skipped } = crate::examine(history, &within);
        } else {
            for part in
                (0..self.epochs.len()).filter_map(|it| epoch::history(history, &self.epochs, it))
            {
                let part = crate::examine(&part, &within);
                skipped.merge(&part.skipped);
                merge(&mut report, part.report);
            }
            let is_ok = |it: &&Record| it.outcome == Outcome::Ok && it.request.op().is_operation();
            let ok = history.records.iter().filter(is_ok).count();
            skipped.add(Skip::OutsideEpochs, ok.saturating_sub(report.figures.ok as usize));
            let verdict = crate::sufficient(&report.figures);
            add(&mut report, Check { name: crate::verdict::ASSUMPTIONS, verdict, examined: 0 });
        }
        for until_ns in self.quota_from_ns.into_iter().chain(self.corrupt_from_ns) {
            let earlier =
                history.records.iter().filter(|it| it.return_ns.is_some_and(|ns| ns < until_ns));
            let check = refusals(earlier, &self.settings(options, until_ns));
            let check = crate::check::conclude(
                vec![Check { examined: 0, ..check }],
                crate::Figures::default(),
            );
            merge(&mut report, check);
        }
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
        (Examination::new(report, skipped), times)
    }

    /// Returns the settings that apply to responses before `until_ns`.
    fn settings(&self, options: &Options, until_ns: u64) -> ClusterSettings {
        let (given, applies) =
            (options.cluster, |from: Option<u64>| from.is_some_and(|ns| ns < until_ns));
        ClusterSettings {
            auth: given.auth || !self.access.is_empty(),
            quota: given.quota || applies(self.quota_from_ns),
            corrupt: given.corrupt || applies(self.corrupt_from_ns),
            replaced: given.replaced || self.replaced,
            every_grant: true,
            max_txn_ops: self.max_txn_ops.unwrap_or(options.cluster.max_txn_ops),
            max_request_bytes: self.max_request_bytes.unwrap_or(options.cluster.max_request_bytes),
            election_timeout_ms: self.election_timeout_ms,
        }
    }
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
