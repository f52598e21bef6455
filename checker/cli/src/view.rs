//! Builds the verdict of a history as a reader sees it.

use std::collections::BTreeSet;

use mettle_checker::display::{count, long_keys};
use mettle_checker::{Examination, Figures, Report, Verdict};
use mettle_page::table::table;
use mettle_page::verdict::{Finding, Status, VerdictView};
use mettle_workloads::{ISOLATION, Promises};

use crate::import::Recording;
use crate::rows;

/// Maximum number of long keys printed in full below the table.
const KEYS_MAX: usize = 8;

/// Returns a view that has only the findings of a report.
pub(crate) fn of_report(file: &str, report: &Report) -> VerdictView {
    let others =
        report.checks.iter().map(|check| &check.verdict).filter(|it| **it != report.verdict);
    let finding = |verdict: &Verdict| match verdict.clone() {
        Verdict::Legal => None,
        Verdict::Broken(it) => Some(Finding {
            records: it.evidence,
            anomaly: it.anomaly.map(str::to_owned),
            ..Finding::new(Status::Broken, it.checker, it.reason)
        }),
        Verdict::Unknown(it) => Some(Finding {
            records: it.evidence,
            ..Finding::new(Status::Unknown, it.checker, it.reason)
        }),
    };
    let findings: Vec<Finding> =
        [&report.verdict].into_iter().chain(others).filter_map(finding).collect();
    let status = findings.first().map_or(Status::Pass, |first| first.verdict);
    VerdictView { findings, ..VerdictView::new(status, file.to_owned()) }
}

/// Returns the view of a history that was checked against these promises.
pub fn of(
    file: &str,
    recording: &Recording,
    examination: &Examination,
    promises: &Promises,
) -> VerdictView {
    let Examination { report, skipped, .. } = examination;
    let mut view = of_report(file, report);
    let log = if let Recording::Log(log) = recording { Some(log) } else { None };
    let workload = log.and_then(|log| log.workload_verdict());
    view.subject.extend(log.map(|log| format!("  (model {})", log.model.name())));
    if let Some(first) = view.findings.first_mut() {
        first.anomaly = workload
            .and_then(|it| Some(it.violation.as_ref()?.anomaly.clone()))
            .or(first.anomaly.take());
        let rows = rows::evidence(recording, &report.placed, &first.records);
        *first =
            first.clone().on(rows.iter().map(|row| row.member as u32).filter(|node| *node > 0));
        view.details = table(rows, log.is_some()).lines().map(str::to_owned).collect();
        if let Recording::Etcd { history, .. } = recording {
            let records =
                history.records.iter().filter(|record| first.records.contains(&record.id));
            let keys: BTreeSet<String> = records.flat_map(long_keys).collect();
            view.details.extend(keys.iter().take(KEYS_MAX).map(|key| format!("key {key}")));
        }
    } else {
        let model = log.and_then(|log| log.model.workload());
        let noun = if model.is_some_and(|it| it.check_name() == ISOLATION) {
            "transaction"
        } else {
            "operation"
        };
        let Figures { ok, events, .. } = report.figures;
        let property =
            model.map_or_else(|| "linearizable".to_owned(), |model| promises.claim(model));
        let events = if events > 0 {
            format!("; {} right, and in order", are(events, "watch event"))
        } else {
            String::new()
        };
        view.rows.push(("safety", format!("{} {property}{events}", are(ok, noun))));
    }
    if let Verdict::Broken(violation) = &report.verdict {
        view.rows.extend(violation.revision.map(|revision| ("revision", revision.to_string())));
    }
    view.rows.push(("history", figures(recording, report)));
    // Nothing that was left out can undo a violation.
    if view.status != Status::Broken {
        let allowed =
            workload.map(|verdict| verdict.tolerated.to_string()).filter(|line| !line.is_empty());
        view.rows.extend(allowed.map(|line| ("allowed", line)));
        view.rows.extend(not_tested(report).map(|names| ("not tested", names)));
        let not_checked = skipped
            .lines()
            .chain(workload.into_iter().flat_map(mettle_workloads::Verdict::not_checked_lines));
        view.rows.extend(not_checked.map(|line| ("not checked", line)));
        view.rows.extend(mettle_excuses::listed(skipped.excuses()).map(|line| ("excused", line)));
    }
    view
}

fn are(number: u64, noun: &str) -> String {
    format!("{} {}", count(number as usize, noun), if number == 1 { "is" } else { "are" })
}

/// Names the checks of a passing history that had no case, and a whole family as in `watch.*`.
fn not_tested(report: &Report) -> Option<String> {
    let is_tested = |family: &str| {
        report.checks.iter().any(|it| it.name.starts_with(family) && it.examined > 0)
    };
    let untested = report.checks.iter().filter(|it| it.examined == 0).map(|it| {
        match it.name.split_once('.') {
            Some((family, _)) if !is_tested(family) => format!("{family}.*"),
            _ => it.name.to_owned(),
        }
    });
    let mut names: Vec<String> = untested.collect();
    names.dedup();
    (report.verdict == Verdict::Legal && !names.is_empty()).then(|| names.join(", "))
}

fn figures(recording: &Recording, report: &Report) -> String {
    let Figures { ok, fail, unknown, revisions, placed, watchers, events, .. } = report.figures;
    let operations = format!("{ok} operations ok, {fail} failed, {unknown} unknown");
    let skipped = match recording.skipped() {
        0 => String::new(),
        count => format!(", {count} skipped"),
    };
    if let Recording::Log(log) = recording {
        let nemesis = match log.nemesis.len() {
            0 => String::new(),
            count => format!("; nemesis faults: {count}"),
        };
        return format!("{operations}{skipped}{nemesis}");
    }
    let revisions = match (revisions, &report.verdict) {
        // The linearizability search succeeded without using revisions.
        (0, Verdict::Legal) => String::new(),
        (0, _) => "write order not established; ".to_owned(),
        (count, _) => format!("{count} revisions; "),
    };
    format!(
        "{operations} ({placed} of them took effect){skipped}; {revisions}{watchers} watchers, {events} events"
    )
}
