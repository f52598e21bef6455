//! Summarises what a run checked and what it left out, for the terminal and the page.

use std::collections::BTreeSet;

use mettle_checker::service::ANSWERED;

use crate::checks::{FAMILIES, OTHER_FAMILY, family};
use crate::guarantees::examined;
use crate::verdict::{HISTORY_SKIPS, Operations, Verdict};

/// The maximum number of gaps that a pass shows at once.
pub(crate) const GAPS_SHOWN: usize = 4;

/// Returns the rows with which a pass begins, as (label, text).
pub(crate) fn rows(verdict: &Verdict) -> Vec<(&'static str, String)> {
    let mut rows = vec![("operations", operations(verdict)), ("checks", checks(verdict))];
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

/// Counts the checks that had cases, and names their families. Those of no family go by the first part of their id.
fn checks(verdict: &Verdict) -> String {
    let all = examined(verdict);
    let names = all.iter().filter_map(|it| match family(it.id) {
        OTHER_FAMILY => it.id.split_once('.').map(|(first, _)| first),
        family => Some(family),
    });
    let mut left: BTreeSet<&str> = names.collect();
    let mut names: Vec<&str> = FAMILIES.iter().filter_map(|(name, _)| left.take(*name)).collect();
    names.extend(left);
    let passed = all.iter().filter(|it| it.found == 0).count();
    format!("{passed} passed{}{}", if names.is_empty() { "" } else { ": " }, names.join(", "))
}
