//! Terminal output of a nightly run: lines of progress, and a final summary that fits one screen.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "command-line output")]

use std::path::Path;
use std::time::Duration;

use anstream::{eprintln, println};
use mettle_checker::display::printable;

use super::record::{NightlyRun, Outcome, Part};

/// The maximum number of failures in the summary. The HTML page lists all of them.
const GROUPS: usize = 4;

/// The time between two lines of progress.
pub(super) const PROGRESS_EVERY: Duration = Duration::from_secs(30);

pub(super) fn say(text: &str) {
    eprintln!("{text}");
}

/// Prints the final summary.
pub(super) fn summary(nightly: &NightlyRun, directory: &Path) {
    let text = text(nightly).lines().map(printable).collect::<Vec<_>>().join("\n");
    println!("{text}\n  page       {}", directory.join("index.html").display());
}

fn text(nightly: &NightlyRun) -> String {
    let sweep = &nightly.night.sweep;
    let mut lines = vec![
        format!("{}: {}", nightly.night.verdict.to_uppercase(), nightly.title()),
        format!(
            "  sweep      {} runs in {:.1} CPU-minutes, {:.0} per core-hour; {:.1} % of operations checked",
            sweep.runs,
            sweep.core_seconds / 60.0,
            sweep.runs_per_core_hour(),
            sweep.checked_percent()
        ),
        format!("             {}", sweep.rates_text()),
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
    if !nightly.sampled.is_empty() {
        lines.push(format!("  sampled    {}", nightly.sampled.join(", ")));
    }
    let known = nightly
        .night
        .known
        .rows()
        .into_iter()
        .map(|(_, text)| text)
        .chain(nightly.night.known_exposure.lines());
    lines.extend(known.map(|line| format!("  {line}")));
    let missed = nightly.canaries.iter().filter(|canary| !canary.caught);
    let missed = missed.map(|it| (format!("missed {}: {}", it.bug, it.wrong), &it.repro));
    let failed = nightly.failed_parts();
    let failed = failed.map(|Part { name, repro, .. }| (format!("failed {name}"), repro));
    let failures = nightly.night.failures();
    let groups = failures.iter().map(|(title, repro)| (title.clone(), repro));
    let bad: Vec<_> = groups.chain(missed).chain(failed).collect();
    for (what, repro) in bad.iter().take(GROUPS) {
        lines.push(format!("  {what}\n    {repro}"));
    }
    if bad.len() > GROUPS {
        lines.push(format!("  and {} more", bad.len() - GROUPS));
    }
    if let [gap, others @ ..] = nightly.gaps().as_slice() {
        let more = if others.is_empty() { "" } else { "; see the page for more gaps" };
        lines.push(format!("  coverage   {gap}{more}"));
    }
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
