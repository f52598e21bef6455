//! Terminal output of a nightly run: a progress line, and a final summary that fits one screen.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "command-line output")]

use std::io::{IsTerminal as _, Write as _};
use std::path::Path;

use anstream::{eprintln, println};

use super::record::{NightlyRun, Outcome, Part};

/// The maximum number of failures in the summary. The HTML page lists all of them.
const GROUPS: usize = 4;

pub(super) fn say(text: &str) {
    eprintln!("{text}");
}

pub(super) fn warn(text: &str) {
    clear();
    eprintln!("{text}");
}

/// Overwrites the progress line. If stderr is not a terminal, prints a new line instead.
pub(super) fn progress(text: &str) {
    clear();
    if std::io::stderr().is_terminal() {
        std::eprint!("{text}");
        let _ = std::io::stderr().flush();
    } else {
        eprintln!("{text}");
    }
}

fn clear() {
    if std::io::stderr().is_terminal() {
        std::eprint!("\r\x1b[K");
    }
}

/// Prints the final summary.
pub(super) fn summary(nightly: &NightlyRun, directory: &Path) {
    clear();
    println!("{}\n  page       {}", text(nightly), directory.join("index.html").display());
}

fn text(nightly: &NightlyRun) -> String {
    let sweep = &nightly.sweep;
    let mut lines = vec![
        format!("{}: {}", nightly.verdict.to_uppercase(), nightly.title()),
        format!(
            "  sweep      {} runs: {} pass, {} failed, {} undecided; {:.0} runs per core-hour",
            sweep.runs,
            sweep.pass,
            sweep.failed,
            sweep.undecided,
            sweep.runs_per_core_hour()
        ),
    ];
    let caught = nightly.canaries.iter().filter(|canary| canary.caught).count();
    let odd = nightly.canaries.iter().filter(|canary| canary.caught && canary.complaint.is_some());
    let odd = match odd.count() {
        0 => String::new(),
        odd => format!(", {odd} of them not in the way that planted.toml expects"),
    };
    lines.push(format!("  canaries   {caught} of {} caught{odd}", nightly.canaries.len()));
    lines.extend(nightly.mutants.iter().map(|score| format!("  mutants    {}", score.summary())));
    let passed = nightly.plans.iter().filter(|part| part.outcome == Outcome::Pass).count();
    lines.push(format!("  plans      {passed} of {} pass", nightly.plans.len()));
    let outcome = match nightly.processes.outcome {
        Outcome::Pass => "pass",
        Outcome::Fail => "FAILED",
        Outcome::Skipped => "skipped",
    };
    lines.push(format!("  processes  {outcome}"));
    lines.extend(nightly.processes.note.lines().map(|line| format!("    {line}")));
    let missed = nightly.canaries.iter().filter(|canary| !canary.caught);
    let missed = missed.map(|it| (format!("missed {}: {}", it.bug, it.wrong), &it.repro));
    let failed = nightly.failed_parts();
    let failed = failed.map(|Part { name, repro, .. }| (format!("failed {name}"), repro));
    let groups = mettle_reports::sweep::groups(&nightly.groups);
    let groups = groups.iter().map(|group| {
        let it = &group.messages[0];
        let small = it.small.as_ref().map(|small| format!(" (shrunk to {})", small.size_text()));
        let small = small.unwrap_or_default();
        (format!("{} × {}{small}", group.count, group.title), &it.repro)
    });
    let bad: Vec<_> = missed.chain(failed).chain(groups).collect();
    for (what, repro) in bad.iter().take(GROUPS) {
        lines.push(format!("  {what}\n    {repro}"));
    }
    if bad.len() > GROUPS {
        lines.push(format!("  and {} more", bad.len() - GROUPS));
    }
    if let [gap, others @ ..] = sweep.gaps().as_slice() {
        let more = if others.is_empty() { "" } else { "; see the page for more gaps" };
        lines.push(format!("  coverage   {gap}{more}"));
    }
    lines.extend(nightly.coverage.lines().iter().map(|line| format!("  {line}")));
    lines.extend(nightly.incomplete_reason().map(|why| format!("  {why}")));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nightly::record::Canary;

    #[test]
    fn the_last_screen_is_one_screen() {
        let canary = Canary { bug: "R2".into(), repro: "again".into(), ..Canary::default() };
        let nightly = NightlyRun { canaries: vec![canary; 30], ..NightlyRun::default() };
        let text = text(&nightly);
        assert!(text.lines().count() < 24 && text.contains("and 26 more"), "{text}");
    }
}
