//! The results of one run of all checks over a history, before they become a report.

use crate::guarantees::CHECKERS;
use crate::model::Store;
use crate::session::SESSION;
use crate::skipped::Skipped;
use crate::verdict::{Check, Figures, Verdict, Violation};

#[derive(Default)]
pub(crate) struct Findings {
    /// In report order.
    pub(crate) checks: Vec<Check>,
    pub(crate) figures: Figures,
    pub(crate) skipped: Skipped,
    /// The indeterminate writes that took effect, as (revision, record id).
    pub(crate) placed: Vec<(i64, u64)>,
    /// The replayed store, if an order was found for a reduced history.
    pub(crate) store: Option<Store>,
    /// The check whose violation depends on which writes took effect, and so may name the wrong operation.
    pub(crate) suspect: Option<&'static str>,
    /// Whether the evidence against linearizability has been minimized.
    pub(crate) is_minimized: bool,
    /// If the initial store was inferred: whether a violation of linearizability holds for any initial store.
    pub(crate) doubted: Option<bool>,
}

impl Findings {
    pub(crate) fn has_order(&self) -> bool {
        self.figures.revisions != 0
    }

    pub(crate) fn verdict(&self, name: &str) -> Option<&Verdict> {
        self.checks.iter().find(|check| check.name == name).map(|check| &check.verdict)
    }

    pub(crate) fn violation(&mut self, name: &str) -> Option<&mut Violation> {
        match &mut self.checks.iter_mut().find(|check| check.name == name)?.verdict {
            Verdict::Broken(violation) => Some(violation),
            _ => None,
        }
    }

    /// Adds a check, or replaces its result. A violation is never replaced.
    pub(crate) fn add(&mut self, check: Check) {
        if let Some(own) = self.checks.iter_mut().find(|own| own.name == check.name) {
            own.examined = own.examined.max(check.examined);
            if !matches!(own.verdict, Verdict::Broken(_)) {
                own.verdict = check.verdict;
            }
            return;
        }
        let rank = |name| (name == SESSION, CHECKERS.iter().position(|it| *it == name));
        let index = self.checks.partition_point(|own| rank(own.name) < rank(check.name));
        self.checks.insert(index, check);
    }

    pub(crate) fn extend(&mut self, checks: impl IntoIterator<Item = Check>) {
        for check in checks {
            self.add(check);
        }
    }

    /// Replaces the verdict of a check that has run.
    pub(crate) fn replace(&mut self, name: &str, verdict: Verdict) {
        if let Some(own) = self.checks.iter_mut().find(|own| own.name == name) {
            own.verdict = verdict;
        }
    }

    pub(crate) fn add_violation(&mut self, violation: Violation) {
        let name = violation.checker;
        self.add(Check { name, verdict: Verdict::Broken(violation), examined: 1 });
    }
}
