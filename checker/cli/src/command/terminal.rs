//! Terminal output: the verdict, its explanation, the conflicting records in time order, and summary statistics.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use anstyle::{AnsiColor, Style};
use mettle_check::import::Recording;
use mettle_check::rows;
use mettle_checker::display::{folded, long_keys};
use mettle_checker::{Examination, Figures, Report, Verdict};
use mettle_page::table::table;

use super::checked::Checked;

/// Width at which the explanation is wrapped, in characters.
const WIDTH: usize = 98;

/// Maximum number of long keys printed in full below the table.
const KEYS_MAX: usize = 8;

/// Returns the text style for a verdict.
fn colour(verdict: &Verdict) -> Style {
    let colour = match verdict {
        Verdict::Legal => AnsiColor::Green,
        Verdict::Broken(_) => AnsiColor::Red,
        Verdict::Unknown(_) => AnsiColor::Yellow,
    };
    colour.on_default().bold()
}

/// Returns the output for one history as styled fragments, or nothing if the file could not be read.
pub(crate) fn page(judged: &Checked) -> Vec<(Style, String)> {
    let Ok((recording, Examination { report, skipped, .. })) = &judged.outcome else {
        return Vec::new();
    };
    let mut parts = vec![
        (Style::new(), format!("{}: ", judged.file)),
        (colour(&report.verdict), report.verdict.name().to_owned()),
        (
            Style::new(),
            format!("\n{}  {}\n", finding(recording, report), figures(recording, report)),
        ),
    ];
    // Nothing that was left out can undo a violation.
    if !matches!(report.verdict, Verdict::Broken(_)) {
        let tolerated = judged.workload().map(|verdict| verdict.tolerated.to_string());
        let tolerated = tolerated.filter(|line| !line.is_empty());
        parts.extend(tolerated.map(|line| (Style::new(), format!("  allowed: {line}\n"))));
        parts.extend(not_tested(judged, report).map(|lines| (Style::new(), lines)));
        let not_checked = judged.not_checked().into_iter();
        parts.extend(not_checked.map(|line| (Style::new(), format!("  not checked: {line}\n"))));
        let excuses = mettle_excuses::listed(skipped.excuses());
        parts.extend(excuses.map(|line| (Style::new(), format!("  excused: {line}\n"))));
    }
    parts
}

/// Names the checks of a legal history that had no case, and a whole family as in `watch.*`.
fn not_tested(judged: &Checked, report: &Report) -> Option<String> {
    let untested = judged.not_tested();
    let is_tested = |family: &str| {
        report.checks.iter().any(|it| it.name.starts_with(family) && !untested.contains(&it.name))
    };
    let shorten = |name: &&str| match name.split_once('.') {
        Some((family, _)) if !is_tested(family) => format!("{family}.*"),
        _ => (*name).to_owned(),
    };
    let mut names: Vec<String> = untested.iter().map(shorten).collect();
    names.dedup();
    let lines = folded(&format!("not tested: {}", names.join(", ")), WIDTH - 2);
    (report.verdict == Verdict::Legal && !names.is_empty())
        .then(|| format!("  {}\n", lines.join("\n    ")))
}

fn finding(recording: &Recording, report: &Report) -> String {
    let mut page = String::new();
    let told = match &report.verdict {
        Verdict::Legal => None,
        Verdict::Broken(violation) => {
            Some((violation.checker, violation.revision, &violation.reason, &violation.evidence))
        }
        Verdict::Unknown(doubt) => Some((doubt.checker, None, &doubt.reason, &doubt.evidence)),
    };
    if let Some((checker, revision, reason, evidence)) = told {
        for line in reason.split('\n').flat_map(|line| folded(line, WIDTH)) {
            let _ = writeln!(page, "  {line}");
        }
        let at = revision.map_or_else(String::new, |revision| format!(", revision {revision}"));
        let _ = writeln!(page, "  ({checker}{at})");
        let rows = rows::evidence(recording, &report.placed, evidence);
        if !rows.is_empty() {
            let _ = write!(page, "\n{}\n", table(rows, matches!(recording, Recording::Log(_))));
        }
        if let Recording::Etcd { history, .. } = recording {
            let records = history.records.iter().filter(|record| evidence.contains(&record.id));
            let keys: BTreeSet<String> = records.flat_map(long_keys).collect();
            page.extend(keys.iter().take(KEYS_MAX).map(|key| format!("  key {key}\n")));
        }
    }
    page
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
        return format!("{operations}{skipped}; model {}{nemesis}", log.model.name());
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
