//! What a night says on the terminal: one line while it runs, one screen at its end.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command for people")]

use std::io::{IsTerminal as _, Write as _};

use anstream::{eprintln, println};

use super::FOLDER;
use super::record::{Night, Outcome, Part};

/// Groups that the last screen shows; the page has all.
const GROUPS: usize = 4;

pub(super) fn say(text: &str) {
    eprintln!("{text}");
}

pub(super) fn warn(text: &str) {
    clear();
    eprintln!("{text}");
}

/// Replaces the line that tells how far the night is. A file gets lines instead.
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

/// The last screen.
pub(super) fn summary(night: &Night) {
    clear();
    println!("{}", text(night));
}

fn text(night: &Night) -> String {
    let sweep = &night.sweep;
    let mut lines = vec![
        format!("{}: {}", night.verdict.to_uppercase(), night.title()),
        format!(
            "  sweep      {} runs: {} pass, {} failed, {} undecided; {:.0} runs a core-hour",
            sweep.runs,
            sweep.pass,
            sweep.failed,
            sweep.undecided,
            sweep.runs_per_core_hour()
        ),
    ];
    let caught = night.canaries.iter().filter(|canary| canary.caught).count();
    let odd = night.canaries.iter().filter(|canary| canary.caught && canary.complaint.is_some());
    let odd = match odd.count() {
        0 => String::new(),
        odd => format!(", {odd} not as the table of planted bugs says"),
    };
    lines.push(format!("  canaries   {caught} of {} caught{odd}", night.canaries.len()));
    let passed = night.plans.iter().filter(|part| part.outcome == Outcome::Pass).count();
    lines.push(format!("  plans      {passed} of {} pass", night.plans.len()));
    let outcome = match night.processes.outcome {
        Outcome::Pass => "pass",
        Outcome::Fail => "FAILED",
        Outcome::Skipped => "skipped",
    };
    let note = night.processes.note.lines().last().unwrap_or_default();
    lines.push(format!("  processes  {outcome}: {note}"));
    let missed = night.canaries.iter().filter(|canary| !canary.caught);
    let missed = missed.map(|it| (format!("missed {}: {}", it.bug, it.wrong), &it.repro));
    let failed = night.plans.iter().chain([&night.processes]).chain(&night.slow_tier);
    let failed = failed.filter(|part| part.outcome == Outcome::Fail);
    let failed = failed.map(|Part { name, repro, .. }| (format!("failed {name}"), repro));
    let groups = night.groups.iter().map(|it| {
        let small = it.small.as_ref().map(|small| format!(" ({} left)", small.words()));
        let small = small.unwrap_or_default();
        (format!("{} × {}: {}{small}", it.count, it.checker, it.sentence), &it.repro)
    });
    let bad: Vec<_> = missed.chain(failed).chain(groups).collect();
    for (what, repro) in bad.iter().take(GROUPS) {
        lines.push(format!("  {what}\n    {repro}"));
    }
    if bad.len() > GROUPS {
        lines.push(format!("  and {} more", bad.len() - GROUPS));
    }
    if let [gap, others @ ..] = sweep.gaps().as_slice() {
        let more = if others.is_empty() { "" } else { "; the page has more" };
        lines.push(format!("  too little {gap}{more}"));
    }
    lines.extend(night.cut_short().map(|why| format!("  {why}")));
    lines.push(format!("  page       {FOLDER}/index.html"));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nightly::record::Canary;

    #[test]
    fn the_last_screen_is_one_screen() {
        let canary = Canary { bug: "R2".into(), repro: "again".into(), ..Canary::default() };
        let night = Night { canaries: vec![canary; 30], ..Night::default() };
        let text = text(&night);
        assert!(text.lines().count() <= 24 && text.contains("and 26 more"), "{text}");
    }
}
