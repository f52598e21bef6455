//! Builds the [`VerdictView`] of a run, from its verdict and the files of its report.

#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;

use mettle_checker::display::{count, cut};
use mettle_checker::service::ANSWERED;
use mettle_page::verdict::{Row, VerdictView};
use mettle_scenarios::checks::id;

use crate::checks::AVAILABILITY;
use crate::commands::Commands;
use crate::excerpt::Excerpt;
use crate::guarantees::examined;
use crate::verdict::{
    Claim, DISK, FaultCount, Finding, HISTORY_SKIPS, LEADER_CHANGES, Operations, Status, Verdict,
    is_observed,
};
use crate::{story, untested};

/// The gaps and the notes that a pass shows without `--verbose`. A failure shows one gap.
const GAPS_SHOWN: usize = 4;
const NOTES_SHOWN: usize = 3;
/// The length of a note, in characters.
const QUOTE_CHARS: usize = 300;
/// The notes that help to understand a failure.
const OF_FAILURE: [&str; 4] = [DISK, "profile", "cpu", "sharing"];

/// Returns the view of a report, which leads with the finding of `check` if one is named.
pub fn of_report(
    report: &Path,
    check: Option<&str>,
    commands: &Commands,
) -> io::Result<VerdictView> {
    let verdict = Verdict::read(report)?;
    Ok(with_report(&verdict, check, Excerpt::read(report), report, commands))
}

/// Like [`of`], with the path of the page and the commands for it.
pub fn with_report(
    verdict: &Verdict,
    check: Option<&str>,
    excerpt: Excerpt,
    report: &Path,
    commands: &Commands,
) -> VerdictView {
    let mut view = of(verdict, check, excerpt);
    let is_other = verdict.finding(check) != verdict.lead();
    let check = view.findings.first().map(|first| first.checker.clone()).filter(|_| is_other);
    let anchor = check.as_ref().map(|check| format!("#finding={check}")).unwrap_or_default();
    view.rows.push(("report", format!("{}{anchor}", report.join("index.html").display())));
    if view.status != Status::Pass {
        view.rows.push(("reproduce", verdict.with_build(&commands.again)));
    }
    let next = [&commands.shrink, &commands.why].into_iter().find(|it| !it.is_empty());
    let option = check.map(|check| format!(" --check {check}")).unwrap_or_default();
    let has_failed = matches!(view.status, Status::Broken | Status::NoConvergence);
    view.next = next.filter(|_| has_failed).map(|next| format!("{next}{option}"));
    view
}

/// Returns the view of a run, which leads with the finding of `check` if one is named.
pub fn of(verdict: &Verdict, check: Option<&str>, excerpt: Excerpt) -> VerdictView {
    let mut view = VerdictView::new(verdict.verdict, subject(verdict));
    let lead = verdict.finding(check).or(verdict.lead());
    view.story = story::of(verdict, lead);
    if let Some(lead) = lead {
        let mut findings: Vec<&Finding> = verdict.findings.iter().collect();
        // What clients saw comes before what only the members' internal state shows.
        findings.sort_by_key(|it| (!std::ptr::eq(*it, lead), it.verdict, is_observed(&it.checker)));
        view.findings = findings.into_iter().map(|it| shown(verdict, it)).collect();
        view.cause = story::cause(verdict, lead).map(|cause| shown(verdict, cause));
        // The indented lines are the system's own: its stacks and its output.
        let named = |line: String| {
            if line.starts_with(' ') { line } else { verdict.with_names(&line, None) }
        };
        (view.output, view.details) =
            (excerpt.output, excerpt.details.into_iter().map(named).collect());
        let Operations { ok, fail, unknown } = verdict.operations;
        let fired = count(verdict.faults.iter().map(|it| it.fired as usize).sum(), "fault");
        let ok = count(ok as usize, "operation");
        view.rows.push((
            "run",
            format!("{fired}; {ok} ok, {fail} failed, {unknown} of unknown outcome"),
        ));
    } else {
        view.rows = proof(verdict);
    }
    add_notes(verdict, &mut view);
    let names: Vec<String> =
        verdict.named_nodes().map(|(number, name)| format!("{name} is m{number}")).collect();
    view.rows.extend((lead.is_some() && !names.is_empty()).then(|| ("nodes", names.join(", "))));
    let build = verdict.build.as_ref().map(|build| format!(" (build {build})")).unwrap_or_default();
    // A run on real processes has no events to hash.
    if verdict.trace_hash.bytes().any(|digit| digit != b'0') {
        let rows = if lead.is_some() { &mut view.more_rows } else { &mut view.rows };
        rows.push(("hash", format!("{}{build}", verdict.trace_hash)));
    }
    view
}

fn shown(verdict: &Verdict, finding: &Finding) -> Finding {
    let reason = verdict.with_names(&finding.reason, finding.fatal_message.as_deref());
    Finding { checker: id(&finding.checker).to_owned(), reason, ..finding.clone() }
}

fn subject(verdict: &Verdict) -> String {
    let plants =
        (!verdict.plants.is_empty()).then(|| format!("  planted {}", verdict.plants.join(" ")));
    let system = verdict.system.as_deref().filter(|_| verdict.is_of_etcd());
    let is_real = verdict.trace_hash.bytes().all(|digit| digit == b'0');
    let setting = [
        system.map(|name| if name == "mettle" { "mettled" } else { name }.to_owned()),
        (!verdict.nodes.is_empty()).then(|| count(verdict.nodes.len(), "node")),
        Some(format!("{:.1} s{}", verdict.sim_seconds, if is_real { "" } else { " simulated" })),
    ];
    let setting = setting.into_iter().flatten().collect::<Vec<_>>().join(", ");
    format!(
        "{}  seed {}{}  ({setting})",
        verdict.scenario,
        verdict.seed,
        plants.unwrap_or_default()
    )
}

/// Returns the rows that say what a pass has proved, and under which faults.
fn proof(verdict: &Verdict) -> Vec<Row> {
    let has_exception = verdict.notes.iter().any(|note| note.verdict != Status::Unknown);
    let exception = if has_exception { ", apart from the notes below" } else { "" };
    let Operations { ok, fail, unknown } = verdict.operations;
    let unchecked = verdict.checked_operations().map_or(0, |checked| ok.saturating_sub(checked));
    let unchecked =
        if unchecked > 0 { format!(" ({unchecked} of them NOT checked)") } else { String::new() };
    let changes = verdict.seen.get(LEADER_CHANGES).filter(|changes| **changes > 0);
    let changes = changes
        .map(|it| format!("; {} of leader", count(*it as usize, "change")))
        .unwrap_or_default();
    let exempt =
        verdict.exempt_permille.filter(|it| *it > 0 && verdict.examined.contains_key(ANSWERED));
    let not_tested = untested::promises(verdict);
    let rows = [
        (
            "safety",
            (!verdict.claims.is_empty()).then(|| Claim::sentence(&verdict.claims) + exception),
        ),
        (
            "operations",
            (verdict.operations.sent() > 0).then(|| {
                format!("{ok} ok{unchecked}, {fail} failed, {unknown} of unknown outcome")
            }),
        ),
        ("checks", verdict.is_of_etcd().then(|| checks(verdict))),
        ("faults", Some(faults(&verdict.faults) + &changes)),
        (
            "directed",
            (!verdict.directed_tests.is_empty()).then(|| verdict.directed_tests.join(", ")),
        ),
        ("not tested", (!not_tested.is_empty()).then(|| not_tested.join(", "))),
        (
            "exempt",
            exempt.map(|it| {
                format!("{} % of the run, from the availability checks", it.div_ceil(10))
            }),
        ),
        ("excused", verdict.excused()),
    ];
    let plants = verdict.plants.iter().map(|plant| {
        let is_reached = verdict.seen.contains_key(&format!("planted {plant}"));
        let what =
            if is_reached { "was reached, but no check failed" } else { "was never reached" };
        ("planted", format!("the code of {plant} {what}"))
    });
    rows.into_iter().filter_map(|(label, text)| Some((label, text?))).chain(plants).collect()
}

/// Counts the checks that had cases, and names their families.
fn checks(verdict: &Verdict) -> String {
    let describe = |family: &str| match verdict.availability_requests() {
        Some(requests) if family == AVAILABILITY => {
            format!("{family} (of {})", count(requests as usize, "request"))
        }
        _ => family.to_owned(),
    };
    let names: Vec<String> = untested::tested_families(verdict).into_iter().map(describe).collect();
    format!(
        "{} passed{}{}",
        examined(verdict).len(),
        if names.is_empty() { "" } else { ": " },
        names.join(", ")
    )
}

/// Counts the faults that fired by kind, and names the kinds that did not.
pub fn faults(counts: &[FaultCount]) -> String {
    let fired = counts.iter().filter(|it| it.fired > 0).map(|it| {
        let idle = if it.effect < it.fired {
            format!(" ({} with effect)", it.effect)
        } else {
            String::new()
        };
        format!("{} ×{}{idle}", it.name, it.fired)
    });
    let idle = counts.iter().filter(|it| it.fired == 0).map(|it| match (it.skipped, it.armed) {
        (0, _) => it.name.clone(),
        (_, 0) => format!("{} (skipped: impossible in this cluster)", it.name),
        _ => format!("{} (skipped: no target)", it.name),
    });
    let [fired, idle] = [fired.collect::<Vec<_>>(), idle.collect()].map(|names| names.join(", "));
    let fired = if fired.is_empty() { "none" } else { &fired };
    if idle.is_empty() { fired.to_owned() } else { format!("{fired}; never fired: {idle}") }
}

/// Adds what was not checked, the largest gaps first, and the other notes. Only the first few are shown by default.
fn add_notes(verdict: &Verdict, view: &mut VerdictView) {
    let is_pass = view.findings.is_empty();
    let (routine, gaps): (Vec<&str>, Vec<&str>) =
        verdict.not_checked().partition(|it| it.starts_with(HISTORY_SKIPS));
    let shown = gaps.len().min(if is_pass { GAPS_SHOWN } else { 1 });
    let row = |text: &&str| ("not checked", verdict.with_names(text, None));
    view.rows.extend(gaps[..shown].iter().map(row));
    if let more @ 1.. = gaps.len() - shown {
        view.rows.push(("not checked", format!("and {more} more on the page, or with --verbose")));
    }
    view.more_rows.extend(gaps[shown..].iter().chain(&routine).map(row));
    let without_cases = untested::checks(verdict);
    if is_pass && !without_cases.is_empty() {
        let number = count(without_cases.len(), "check");
        view.more_rows.push(("no case", format!("{number}: {}", without_cases.join(", "))));
    }
    let mut checks = Vec::new();
    for note in verdict.other_notes() {
        let label = OF_FAILURE.into_iter().find(|label| *label == note.checker);
        let is_new = !checks.contains(&&note.checker);
        checks.extend(is_new.then_some(&note.checker));
        let line = cut(note.reason.lines().next().unwrap_or_default(), QUOTE_CHARS);
        match label {
            Some(label) => view.rows.push((label, note.reason.clone())),
            None if is_pass && is_new && checks.len() <= NOTES_SHOWN => {
                view.rows.push(("note", format!("{}: {line}", id(&note.checker))));
            }
            None => {
                view.more_rows.push(("note", format!("{}: {}", id(&note.checker), note.reason)));
            }
        }
    }
}
