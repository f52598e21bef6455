//! Renders the terminal report of a run.
//!
//! A pass takes about ten lines, and begins with what was checked. Any other verdict fits a 24-line screen: the finding, the events that led to it, the
//! follow-up commands, and the verdict again on the last line.

#[cfg(test)]
mod tests;

use std::fmt::Write as _;

use anstyle::{AnsiColor, Style};
use mettle_checker::history::History;
use mettle_checker::{CHECKERS, display};
use mettle_scenarios::checks::id;

use crate::checked;
use crate::guarantees::is_observed;
use crate::summary::{RunSummary, operation};
use crate::verdict::{DISK, FaultCount, Finding, Status, TimelineEvent, Verdict};

/// How many lines of a finding's message are printed at most.
const REASON_LINES: usize = 6;
/// The maximum number of evidence operations printed in addition to those in the finding's timeline.
const EVIDENCE_MAX: usize = 4;
/// The maximum number of other failed checks printed.
const FURTHER_MAX: usize = 3;
/// The column at which an event's description starts.
const MOMENT: usize = 16;
/// The column at which a row's value starts.
const VALUE: usize = 13;
/// The guide to debugging a failed run.
const GUIDE: &str = "docs/nightly.md";

const PLAIN: Style = Style::new();

/// The text styles of the terminal report.
#[derive(Clone, Copy, Debug)]
pub struct Palette {
    good: Style,
    bad: Style,
    doubtful: Style,
    quiet: Style,
    strong: Style,
}

impl Palette {
    /// Returns a palette without colours or other styles.
    pub const fn plain() -> Palette {
        let none = Style::new();
        Palette { good: none, bad: none, doubtful: none, quiet: none, strong: none }
    }

    /// Returns a palette with ANSI colours.
    pub fn coloured() -> Palette {
        Palette {
            good: AnsiColor::Green.on_default().bold(),
            bad: AnsiColor::Red.on_default().bold(),
            doubtful: AnsiColor::Yellow.on_default().bold(),
            quiet: Style::new().dimmed(),
            strong: Style::new().bold(),
        }
    }

    fn verdict(&self, word: Status) -> Style {
        match word {
            Status::Pass => self.good,
            Status::Broken => self.bad,
            Status::NoConvergence | Status::Unknown => self.doubtful,
        }
    }
}

/// The properties of the output terminal.
#[derive(Clone, Copy, Debug)]
pub struct Screen {
    /// The text styles.
    pub palette: Palette,
    /// The maximum line length in characters. Commands and paths are never wrapped, so that they can be copied.
    pub width: usize,
}

/// The optional parts of the report.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options<'a> {
    /// A description of the tested executable.
    pub server: Option<&'a str>,
    /// The history, with which evidence operations are described in full.
    pub history: Option<&'a History>,
    /// Whether to list everything that was not checked, instead of the largest gaps.
    pub verbose: bool,
    /// The lines of the members' output that stand out.
    pub excerpt: &'a [TimelineEvent],
}

/// Renders the report, ending with a newline. Without a history, it lists only the record ids of the evidence.
pub fn render(summary: &RunSummary, options: &Options<'_>, screen: &Screen) -> String {
    let Options { server, history, verbose, excerpt } = *options;
    let mut page = Page { text: String::new(), screen };
    let verdict = &summary.verdict;
    page.head(verdict);
    if let Some(server) = server {
        page.unwrapped("server", server);
    }
    if let Some(disk) = verdict.unusual_disk() {
        page.row(DISK, disk);
    }
    let Some((first, further)) = verdict.findings.split_first() else {
        for (name, text) in checked::rows(verdict, verbose) {
            page.row(name, &text);
        }
        page.excused(verdict);
        page.not_checked(verdict, checked::GAPS_SHOWN, verbose);
        let notes = verdict.other_notes().filter(|note| note.checker != DISK);
        page.further("note", notes, if verbose { usize::MAX } else { FURTHER_MAX });
        page.figures(summary);
        page.report(summary);
        return page.text;
    };
    page.finding(first);
    page.evidence(first, &crate::excerpt::interleave(&verdict.course, excerpt), history);
    let seen = seen_by_clients(&verdict.findings);
    if let Some(seen) = seen {
        let line = display::fitted(&format!("clients saw {}", brief(seen, 1)), screen.width - 2);
        page.line(&format!("  {line}"));
        page.evidence(seen, &[], history);
    }
    // If a check definitely failed, omit the inconclusive findings: they add nothing.
    let counts = |finding: &&Finding| {
        (finding.verdict == Status::Unknown) == (first.verdict == Status::Unknown)
    };
    let is_printed = |finding: &&Finding| {
        let is_of = |one: &Finding| one.checker == finding.checker;
        is_of(first) || seen.is_some_and(is_of)
    };
    let most = FURTHER_MAX - usize::from(seen.is_some());
    page.further(
        "also",
        further.iter().filter(counts).filter(|finding| !is_printed(finding)),
        most,
    );
    page.not_checked(verdict, 1, verbose);
    page.cost(summary);
    page.report(summary);
    page.commands(summary);
    page.end(verdict.verdict, id(&first.checker));
    page.text
}

/// Renders the run as one line without a newline: the verdict and, for a failure, the check and the report path.
pub fn one_line(summary: &RunSummary, screen: &Screen) -> String {
    let mut page = Page { text: String::new(), screen };
    page.head(&summary.verdict);
    let report = summary.report.as_deref().map(display::printable);
    let mut parts = vec![page.text.trim_end()];
    if let Some(first) = summary.verdict.findings.first() {
        parts.push(id(&first.checker));
        parts.extend(report.as_deref());
    }
    parts.join("  ")
}

/// If the primary finding concerns the members' internal state, returns the first violation that clients saw.
fn seen_by_clients(findings: &[Finding]) -> Option<&Finding> {
    let by_clients = |finding: &&Finding| {
        finding.verdict == Status::Broken && CHECKERS.contains(&finding.checker.as_str())
    };
    let seen = findings.iter().find(by_clients);
    seen.filter(|_| is_observed(&findings[0].checker))
}

/// Formats the check's id, the number of its findings, and the first line of the message.
fn brief(finding: &Finding, count: usize) -> String {
    let times = if count > 1 { format!(" ×{count}") } else { String::new() };
    format!(
        "{}{times}: {}",
        id(&finding.checker),
        finding.reason.lines().next().unwrap_or_default()
    )
}

fn capitals(verdict: Status) -> &'static str {
    match verdict {
        Status::Pass => "PASS",
        Status::Broken => "BROKEN",
        Status::NoConvergence => "NO CONVERGENCE",
        Status::Unknown => "UNKNOWN",
    }
}

struct Page<'a> {
    text: String,
    screen: &'a Screen,
}

impl Page<'_> {
    /// Writes a line of styled parts. All output goes through here, so that control characters are always escaped.
    fn styled(&mut self, parts: &[(Style, &str)]) {
        for (style, text) in parts {
            let _ = write!(self.text, "{style}{}{style:#}", display::printable(text));
        }
        self.text.truncate(self.text.trim_end_matches(' ').len());
        self.text.push('\n');
    }

    fn line(&mut self, line: &str) {
        self.styled(&[(PLAIN, line)]);
    }

    /// Writes a label and its value, wrapping the value as needed.
    fn row(&mut self, name: &str, value: &str) {
        let mut name = name;
        for line in display::folded(value, self.screen.width - VALUE) {
            self.unwrapped(name, &line);
            name = "";
        }
    }

    /// Writes a label and its value on one line, without wrapping.
    fn unwrapped(&mut self, name: &str, value: &str) {
        self.named(name, PLAIN, value);
    }

    fn named(&mut self, name: &str, style: Style, value: &str) {
        let name = format!("{name:<11}");
        self.styled(&[(PLAIN, "  "), (self.screen.palette.quiet, &name), (style, value)]);
    }

    /// Writes the verdict in capitals, followed by `rest`.
    fn word(&mut self, verdict: Status, rest: &str) {
        self.styled(&[(self.screen.palette.verdict(verdict), capitals(verdict)), (PLAIN, rest)]);
    }

    fn head(&mut self, verdict: &Verdict) {
        let mut run = format!("  {}  seed {}", verdict.scenario, verdict.seed);
        if !verdict.plants.is_empty() {
            run = run + "  planted " + &verdict.plants.join(" ");
        }
        self.word(verdict.verdict, &run);
    }

    fn finding(&mut self, finding: &Finding) {
        let style = self.screen.palette.verdict(finding.verdict);
        let at = finding.at_ns.map_or_else(String::new, |at| format!(" at {}", display::time(at)));
        self.line("");
        self.styled(&[(PLAIN, "  "), (style, id(&finding.checker)), (PLAIN, &at)]);
        let width = self.screen.width - 2;
        let reason = finding.reason.lines().flat_map(|line| display::folded(line, width));
        let reason: Vec<String> = reason.collect();
        for line in reason.iter().take(REASON_LINES) {
            self.line(&format!("  {line}"));
        }
        if reason.len() > REASON_LINES {
            self.line("  … see the report for the full message");
        }
        self.line("");
    }

    /// Writes the events that led to the finding, then its remaining evidence operations, one per line.
    fn evidence(
        &mut self,
        finding: &Finding,
        moments: &[TimelineEvent],
        history: Option<&History>,
    ) {
        for moment in moments {
            self.moment(&display::time(moment.at_ns), &moment.words);
        }
        let is_in_timeline = |id: &&u64| moments.iter().any(|moment| moment.record == Some(**id));
        let record = |id: u64| history?.records.iter().find(|record| record.id == id);
        let mut left: Vec<&u64> = finding.records.iter().filter(|id| !is_in_timeline(id)).collect();
        left.sort_by_key(|id| record(**id).map(|record| record.call_ns));
        for id in left.iter().copied().take(EVIDENCE_MAX) {
            match record(*id) {
                Some(record) => self.moment(&display::time(record.call_ns), &operation(record)),
                None => self.moment("", &format!("#{id}")),
            }
        }
        if left.len() > EVIDENCE_MAX {
            self.moment("", &format!("and {} more", left.len() - EVIDENCE_MAX));
        }
        if !moments.is_empty() || !left.is_empty() {
            self.line("");
        }
    }

    fn moment(&mut self, at: &str, what: &str) {
        let quiet = self.screen.palette.quiet;
        let what = display::fitted(what, self.screen.width - MOMENT);
        self.styled(&[(PLAIN, "  "), (quiet, &format!("{at:>12}")), (PLAIN, &format!("  {what}"))]);
    }

    /// Writes the other findings, one line per check, because one cause often fails a check repeatedly. Violations that
    /// clients can see come before those in the members' internal state.
    fn further<'f>(
        &mut self,
        mut name: &str,
        findings: impl Iterator<Item = &'f Finding>,
        most: usize,
    ) {
        let mut groups: Vec<(&Finding, usize)> = Vec::new();
        for finding in findings {
            match groups.iter_mut().find(|(first, _)| first.checker == finding.checker) {
                Some((_, count)) => *count += 1,
                None => groups.push((finding, 1)),
            }
        }
        groups.sort_by_key(|(first, _)| is_observed(&first.checker));
        for (first, count) in groups.iter().take(most) {
            let line = brief(first, *count);
            self.unwrapped(name, &display::fitted(&line, self.screen.width - VALUE));
            name = "";
        }
        let rest: Vec<&str> = groups.iter().skip(most).map(|(it, _)| id(&it.checker)).collect();
        if !rest.is_empty() {
            self.row("", &format!("and {}", rest.join(", ")));
        }
    }

    /// Writes the `most` largest gaps in the checks, and counts the others. If `verbose`, writes all, and the routine note.
    fn not_checked(&mut self, verdict: &Verdict, most: usize, verbose: bool) {
        let most = if verbose { usize::MAX } else { most };
        let routine = checked::routine(verdict).filter(|_| verbose);
        for reason in checked::gaps(verdict).take(most).chain(routine) {
            // The label fills its column, so the text starts one column later.
            let mut name = "not checked";
            for line in display::folded(reason, self.screen.width - VALUE - 1) {
                self.unwrapped(std::mem::take(&mut name), &format!(" {line}"));
            }
        }
        if let more @ 1.. = checked::gaps(verdict).skip(most).count() {
            self.unwrapped("", &format!(" and {more} more in the report, or with --verbose"));
        }
    }

    /// Writes how often each excuse was used.
    fn excused(&mut self, verdict: &Verdict) {
        if let Some(excuses) = verdict.excused() {
            self.row("excused", &excuses);
        }
    }

    /// Writes the statistics of a failing run: duration, operations, faults and elections.
    fn cost(&mut self, summary: &RunSummary) {
        let Verdict { sim_seconds, operations, faults, leaders, .. } = &summary.verdict;
        let fired: u64 = faults.iter().map(|fault| fault.fired).sum();
        self.row(
            "run",
            &format!(
                "{sim_seconds:.1} s in {:.1} s; {} ok, {} fail, {} unknown; {}, {}",
                summary.wall_seconds,
                display::count(operations.ok as usize, "operation"),
                operations.fail,
                operations.unknown,
                display::count(fired as usize, "fault"),
                display::count(*leaders as usize, "election"),
            ),
        );
    }

    fn figures(&mut self, summary: &RunSummary) {
        let verdict = &summary.verdict;
        let simulated = verdict.sim_seconds;
        let (wall, cpu, peak) = (summary.wall_seconds, summary.cpu_seconds, summary.peak_mb);
        // A run with real processes has an all-zero event hash and reports no probes.
        let is_real = verdict.trace_hash.bytes().all(|digit| digit == b'0');
        let took = format!("{wall:.2} s ({cpu:.2} CPU-seconds, {peak:.0} MB)");
        let time = if is_real { took } else { format!("{simulated:.1} s simulated in {took}") };
        let faults = verdict.faults.iter().map(|fault| {
            let FaultCount { name, armed, fired, effect, skipped } = fault;
            let what = match (fired, skipped) {
                (0, 0) => "never triggered".to_owned(),
                (0, _) if *armed == 0 => "skipped: impossible in this cluster".to_owned(),
                (0, _) => "skipped: no target".to_owned(),
                (_, 0) => format!("{effect} with effect"),
                _ => format!("{effect} with effect, {skipped} skipped"),
            };
            format!("{} {fired} of {armed} ({what})", name.replace('_', " "))
        });
        if !verdict.faults.is_empty() {
            self.row("faults", &faults.collect::<Vec<_>>().join(", "));
        }
        if !verdict.directed_tests.is_empty() {
            self.row("directed", &verdict.directed_tests.join(", "));
        }
        let reached = verdict.probes.values().filter(|count| **count > 0).count();
        let probes = if is_real {
            String::new()
        } else {
            format!(", {} reached", display::count(reached, "probe"))
        };
        self.row("leaders", &format!("{} elected{probes}", verdict.leaders));
        self.row("time", &time);
        let build = verdict.build.as_ref().map(|build| format!("build {build}"));
        match (is_real, build) {
            (false, Some(build)) => self.row("hash", &format!("{} ({build})", verdict.trace_hash)),
            (false, None) => self.row("hash", &verdict.trace_hash),
            (true, build) => build.iter().for_each(|build| self.row("harness", build)),
        }
    }

    fn report(&mut self, summary: &RunSummary) {
        if let Some(report) = &summary.report {
            self.unwrapped("report", &format!("{}/index.html", report.trim_end_matches('/')));
        }
    }

    /// Repeats the verdict, with a pointer to the debugging guide if that fits on the same line.
    fn end(&mut self, verdict: Status, checker: &str) {
        let guided = format!(": {checker}  (guide: {GUIDE})");
        let fits = capitals(verdict).len() + guided.len() <= self.screen.width;
        let rest = if fits && verdict != Status::Unknown { guided } else { format!(": {checker}") };
        self.word(verdict, &rest);
    }

    /// Writes the commands for investigating the failure.
    fn commands(&mut self, summary: &RunSummary) {
        let strong = self.screen.palette.strong;
        let commands = &summary.commands;
        self.named("reproduce", strong, &summary.verdict.with_build(&commands.again));
        let can_investigate = summary.report.is_some() && !commands.why.is_empty();
        if can_investigate && summary.verdict.verdict != Status::Unknown {
            self.unwrapped("smaller", &commands.shrink);
            self.unwrapped("why", &commands.why);
        }
    }
}
