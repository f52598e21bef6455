//! Computes the median and 95th percentile of the runs needed to catch a bug, over its starting seeds.
//!
//! A search that missed the bug ranks as slower than every catch, and is printed as `>500`. With an even number of
//! searches, the median is the slower of the middle two.

use std::collections::BTreeSet;
use std::fmt;

use mettle_scenarios::planted::Bug;
use serde::{Serialize, Serializer};

use super::checkpoint::{Measured, Start};

/// Column headings for [`Figures::line`].
pub(super) const HEAD: &str = "bug  starts median    p95   CPU s  smallest run                 \
                               caught by: description";

/// Title and column headings for [`Figures::page_row`].
pub(super) const PAGE_HEAD: &str = "# Planted bug track record\n\n\
    | bug | description | runs: median | runs: p95 | starts | CPU s | caught by | smallest run | shrink time |\n\
    |---|---|--:|--:|--:|--:|---|---|--:|";

/// The number of runs in the search from one starting seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Runs {
    /// The last of these runs caught the bug.
    Caught(u64),
    /// None of these runs caught the bug.
    Without(u64),
}

impl fmt::Display for Runs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Runs::Caught(runs) => f.pad(&runs.to_string()),
            Runs::Without(runs) => f.pad(&format!(">{runs}")),
        }
    }
}

impl Serialize for Runs {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Runs {
    fn of(start: &Start) -> Runs {
        match start.caught {
            Some(_) => Runs::Caught(start.runs),
            None => Runs::Without(start.runs),
        }
    }
}

/// The statistics for one bug.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Figures {
    /// Number of starting seeds measured.
    pub(super) starts: usize,
    pub(super) median: Option<Runs>,
    pub(super) percentile_95: Option<Runs>,
    /// Median CPU time of a search, in seconds.
    pub(super) cpu_seconds: f64,
    /// The checks that caught the bug.
    pub(super) checkers: BTreeSet<String>,
}

impl Figures {
    /// Computes the statistics over all searches that have at least one run.
    pub(super) fn of(measured: &Measured) -> Figures {
        let starts = measured.starts.values().filter(|start| start.runs > 0);
        let mut runs: Vec<Runs> = starts.clone().map(Runs::of).collect();
        let mut seconds: Vec<f64> = starts.clone().map(|start| start.cpu_seconds).collect();
        runs.sort_unstable();
        seconds.sort_by(f64::total_cmp);
        let caught = starts.filter_map(|start| start.caught.as_ref());
        Figures {
            starts: runs.len(),
            median: runs.get(runs.len() / 2).copied(),
            percentile_95: runs.get((runs.len() * 95).div_ceil(100).saturating_sub(1)).copied(),
            cpu_seconds: seconds.get(seconds.len() / 2).copied().unwrap_or_default(),
            checkers: caught.map(|caught| caught.checker.clone()).collect(),
        }
    }

    /// Returns the comma-separated ids of the checks that caught the bug; empty if none did.
    fn caught_by(&self) -> String {
        let ids = self.checkers.iter().map(|name| mettle_scenarios::checks::id(name));
        ids.collect::<Vec<_>>().join(", ")
    }

    /// Formats the statistics as one row of a Markdown table.
    pub(super) fn page_row(&self, bug: Bug, measured: &Measured) -> String {
        format!(
            "| {bug} | {} | {} | {} | {} | {:.0} | {} | {} | {} |",
            bug.wrong(),
            or_dash(self.median),
            or_dash(self.percentile_95),
            self.starts,
            self.cpu_seconds,
            self.caught_by(),
            or_dash(measured.small.as_ref()),
            or_dash(measured.small.as_ref().map(|small| format!("{:.0} s", small.seconds))),
        )
    }

    /// Formats the statistics as one table row for the terminal.
    pub(super) fn line(&self, bug: Bug, measured: &Measured) -> String {
        let small = or_dash(measured.small.as_ref());
        let checkers = match self.caught_by() {
            none if none.is_empty() => "NOT CAUGHT".to_owned(),
            checkers => checkers,
        };
        format!(
            "{:<4} {:>6} {:>6} {:>6} {:>7.0}  {small:<27}  {checkers}: {}",
            bug.name(),
            self.starts,
            or_dash(self.median),
            or_dash(self.percentile_95),
            self.cpu_seconds,
            bug.wrong(),
        )
    }
}

/// Formats a value, or a dash if it was not measured.
fn or_dash(measured: Option<impl fmt::Display>) -> String {
    measured.map_or_else(|| "-".to_owned(), |it| it.to_string())
}

#[cfg(test)]
mod tests {
    use super::super::checkpoint::Caught;
    use super::*;

    fn measured(starts: &[Runs]) -> Measured {
        let start = |runs: &Runs| {
            let caught = |checker: &str| Caught {
                seed: 1,
                checker: checker.to_owned(),
                reason: "why".to_owned(),
            };
            let (runs, caught) = match *runs {
                Runs::Caught(runs) => (runs, Some(caught("linearizability"))),
                Runs::Without(runs) => (runs, None),
            };
            Start { runs, caught, cpu_seconds: runs as f64, ..Start::default() }
        };
        let starts = (1..).zip(starts.iter().map(start)).collect();
        Measured { starts, small: None }
    }

    #[test]
    fn a_start_without_a_catch_is_slower_than_every_catch() {
        use Runs::{Caught, Without};
        let figures = |starts: &[Runs]| {
            let figures = Figures::of(&measured(starts));
            (figures.median, figures.percentile_95)
        };
        assert_eq!(figures(&[]), (None, None));
        assert_eq!(figures(&[Caught(7)]), (Some(Caught(7)), Some(Caught(7))));
        assert_eq!(figures(&[Caught(7), Caught(90)]).0, Some(Caught(90)), "the slower one");
        let three = [Caught(90), Without(20), Caught(7)];
        assert_eq!(figures(&three), (Some(Caught(90)), Some(Without(20))));
        let twenty: Vec<Runs> = (1..=20).map(Caught).collect();
        assert_eq!(figures(&twenty), (Some(Caught(11)), Some(Caught(19))));
    }

    #[test]
    fn a_missed_bug_is_marked_not_caught() {
        let bug: Bug = "R2".parse().unwrap();
        let line = |starts: &[Runs]| {
            let measured = measured(starts);
            Figures::of(&measured).line(bug, &measured)
        };
        assert!(line(&[Runs::Without(500)]).contains(">500   >500"));
        assert!(line(&[Runs::Without(500)]).contains("NOT CAUGHT"));
        assert!(line(&[Runs::Caught(3)]).contains("linearizability: A write"));
    }
}
