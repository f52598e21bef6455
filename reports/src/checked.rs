//! Summarises what a run checked and what it left out, for the terminal and the page.

use mettle_checker::display::count;
use mettle_checker::service::ANSWERED;

use crate::checks::AVAILABILITY;
use crate::guarantees::examined;
use crate::untested;
use crate::verdict::{HISTORY_SKIPS, Operations, Verdict};

/// The maximum number of gaps that a pass shows at once.
pub(crate) const GAPS_SHOWN: usize = 4;

/// Returns the rows with which a pass begins, as (label, text). If `verbose`, they name each check without a case.
pub(crate) fn rows(verdict: &Verdict, verbose: bool) -> Vec<(&'static str, String)> {
    let mut rows = vec![("operations", operations(verdict)), ("checks", checks(verdict))];
    rows.extend(not_tested(verdict, verbose).map(|text| ("not tested", text)));
    let exempt = verdict.exempt_permille.filter(|_| verdict.examined.contains_key(ANSWERED));
    rows.extend(exempt.filter(|permille| *permille > 0).map(|permille| {
        ("exempt", format!("{} % of the run, from the availability checks", permille.div_ceil(10)))
    }));
    rows.extend(verdict.plants.iter().map(|plant| {
        let is_reached = verdict.seen.contains_key(&format!("planted {plant}"));
        let what =
            if is_reached { "was reached, but no check failed" } else { "was never reached" };
        ("planted", format!("the code of {plant} {what}"))
    }));
    rows
}

/// Returns the parts of the run that were not checked, largest first, without the [`routine`] note.
pub(crate) fn gaps(verdict: &Verdict) -> impl Iterator<Item = &str> {
    verdict.not_checked().filter(|it| !it.starts_with(HISTORY_SKIPS))
}

/// Returns the note on the details that the history checker skipped, which almost every run has.
pub(crate) fn routine(verdict: &Verdict) -> impl Iterator<Item = &str> {
    verdict.not_checked().filter(|it| it.starts_with(HISTORY_SKIPS))
}

fn operations(verdict: &Verdict) -> String {
    let Operations { ok, fail, unknown } = verdict.operations;
    let outcomes = format!("{ok} ok, {fail} failed, {unknown} of unknown outcome");
    let Some(checked) = verdict.checked_operations() else { return outcomes };
    let sent = verdict.operations.sent();
    let left = match ok.saturating_sub(checked) {
        0 => String::new(),
        left => format!("{left} ok but NOT checked, "),
    };
    let checked = checked.min(ok);
    format!(
        "{sent} sent: {checked} ok and checked, {left}{fail} failed, {unknown} of unknown outcome"
    )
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
    let passed = examined(verdict).iter().filter(|it| it.found == 0).count();
    format!("{passed} passed{}{}", if names.is_empty() { "" } else { ": " }, names.join(", "))
}

fn not_tested(verdict: &Verdict, verbose: bool) -> Option<String> {
    let (promises, checks) = (untested::promises(verdict), untested::checks(verdict));
    let names = if verbose { format!(": {}", checks.join(", ")) } else { String::new() };
    let parts = [
        (!promises.is_empty()).then(|| promises.join(", ")),
        (!checks.is_empty())
            .then(|| format!("{} had no case{names}", count(checks.len(), "check"))),
    ];
    parts.into_iter().flatten().reduce(|promises, checks| format!("{promises}; {checks}"))
}
