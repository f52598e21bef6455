//! The output for a terminal: the verdict, its sentence, the records that contradict each other in
//! the order of time, and the figures.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use anstyle::{AnsiColor, Style};
use mettle_check::import::Recording;
use mettle_check::rows;
use mettle_checker::words::{folded, long_keys};
use mettle_checker::{Figures, Report, Verdict};
use mettle_page::table::table;

use super::judged::Judged;

/// The width of the sentence, in characters.
const WIDTH: usize = 98;

/// The most keys that are shown in full below the table.
const KEYS_MAX: usize = 8;

/// The colour of a verdict's word.
fn colour(verdict: &Verdict) -> Style {
    let colour = match verdict {
        Verdict::Legal => AnsiColor::Green,
        Verdict::Broken(_) => AnsiColor::Red,
        Verdict::Unknown(_) => AnsiColor::Yellow,
    };
    colour.on_default().bold()
}

/// The output for one file, in parts with their styles; empty if the file cannot be read.
pub(crate) fn page(judged: &Judged) -> Vec<(Style, String)> {
    let Ok((recording, report)) = &judged.outcome else { return Vec::new() };
    vec![
        (Style::new(), format!("{}: ", judged.file)),
        (colour(&report.verdict), report.verdict.name().to_owned()),
        (
            Style::new(),
            format!("\n{}  {}\n", finding(recording, report), figures(recording, report)),
        ),
    ]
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
        for line in folded(reason, WIDTH) {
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
        // A search finds an order without revisions.
        (0, Verdict::Legal) => String::new(),
        (0, _) => "order not established; ".to_owned(),
        (count, _) => format!("{count} revisions; "),
    };
    format!(
        "{operations} ({placed} placed){skipped}; {revisions}{watchers} watchers, {events} events"
    )
}
