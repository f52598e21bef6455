//! The result of `why`, and its text.

use std::fmt;

use mettle_checker::display::{count, duration, time};
use mettle_scenarios::time::MILLISECOND;
use serde::Serialize;

/// Bounds further apart than this are reported as an interval instead of a point in time (ns).
const WIDE_NS: u64 = 20 * MILLISECOND;

/// When a failure became inevitable, and which faults caused it.
#[derive(Debug, Serialize)]
pub struct Cause {
    /// Time from which every reseeded continuation fails the same way (ns). `None` if some continuation still passed at
    /// the time of detection, or if the analysis timed out. It is 0 if most continuations fail from the start.
    pub certain_ns: Option<u64>,
    /// Number of continuations run from each point in time.
    pub futures: u64,
    /// The latest point at which the failure was still avoidable. `None` if it never was, or if the analysis timed out.
    pub before: Option<Before>,
    /// The faults that had started when the failure became inevitable, in time order.
    pub faults: Vec<AnalyzedFault>,
    /// Number of such faults that were not analyzed because time ran out.
    pub not_asked: usize,
    /// Whether time ran out, so that more of it may decide more faults.
    pub is_cut_short: bool,
}

/// A point in time at which the failure was still avoidable.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Before {
    /// The time (ns).
    pub at_ns: u64,
    /// Number of continuations from this point that fail the same way; `None` if time ran out.
    pub failing: Option<u64>,
}

/// A fault, and whether the failure depends on it.
#[derive(Debug, Serialize)]
pub struct AnalyzedFault {
    /// The fault's id in the plan.
    pub id: u32,
    /// The fault's kind.
    pub name: String,
    /// The affected members.
    pub target: String,
    /// Start time (ns).
    pub start_ns: u64,
    /// Whether the failure needs this fault; `None` if the runs could not tell a cause from a shift in timing.
    pub decided: Option<bool>,
}

impl Cause {
    /// Returns the line that divides the events around [`Cause::certain_ns`], or else around the violation.
    pub fn divider(&self) -> &'static str {
        match (self.certain_ns, self.before) {
            (Some(certain_ns), Some(before)) if certain_ns - before.at_ns > WIDE_NS => {
                "---------- failure inevitable from here at the latest"
            }
            (Some(1..), _) => "---------- failure inevitable from here",
            _ => "---------- failure detected",
        }
    }

    /// Describes when the failure became inevitable, and on how many continuations that is based. `shown_ns` is the
    /// time of its detection.
    pub fn describe(&self, shown_ns: Option<u64>) -> String {
        let Cause { certain_ns, before, futures, .. } = self;
        let continuations = count(*futures as usize, "reseeded continuation");
        match (certain_ns, before) {
            (Some(0), Some(Before { failing: Some(failing), .. })) => {
                format!(
                    "found no useful moment: even from the start, {failing} of {continuations} without faults \
                     failed the same way"
                )
            }
            (Some(certain_ns), Some(Before { at_ns, .. })) if certain_ns - at_ns > WIDE_NS => {
                format!(
                    "became inevitable between {} and {}, when {futures} of {continuations} failed the same \
             way; raise --max-seconds for a more precise result",
                    time(*at_ns),
                    time(*certain_ns),
                )
            }
            (Some(certain_ns), Some(Before { at_ns, .. }))
                if shown_ns.is_some_and(|shown_ns| shown_ns <= *certain_ns) =>
            {
                format!(
                    "found no useful moment: it could still be avoided {} before it was detected",
                    duration(certain_ns - at_ns)
                )
            }
            (Some(certain_ns), Some(Before { at_ns, failing })) => {
                let early = shown_ns.map_or_else(String::new, |shown_ns| {
                    format!(
                        ", {} before it was detected",
                        duration(shown_ns.saturating_sub(*certain_ns))
                    )
                });
                let earlier = failing.map_or_else(String::new, |failing| {
                    format!(
                        ", compared with {failing} of {futures} from {} earlier",
                        duration(certain_ns - at_ns)
                    )
                });
                format!(
                    "became inevitable at {}{early}: {futures} of {continuations} failed the same way{earlier}",
                    time(*certain_ns),
                )
            }
            (Some(_), None) => {
                format!(
                    "inevitable from the start: {futures} of {continuations} without faults failed the same way"
                )
            }
            (None, Some(Before { failing, .. })) => {
                let failing =
                    failing.map_or_else(|| "not all".to_owned(), |failing| failing.to_string());
                format!(
                    "found no useful moment: even at its detection, {failing} of {continuations} failed the same way"
                )
            }
            (None, None) => {
                "timed out before finding when the failure became inevitable; raise --max-seconds"
                    .to_owned()
            }
        }
    }
}

impl fmt::Display for AnalyzedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AnalyzedFault { name, target, start_ns, decided, .. } = self;
        let part = match decided {
            Some(true) => "cause: removing it lets the run pass",
            Some(false) => "not a cause: the run can fail without it",
            None => "undecided: a cause, or only a shift in timing",
        };
        // A directed test has no target.
        let fault = if target.is_empty() { name.clone() } else { format!("{name} of {target}") };
        write!(f, "{:>12}  {fault:<32} {part}", time(*start_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_most_runs_without_faults_has_no_useful_moment() {
        let (certain_ns, before) = (Some(0), Some(Before { at_ns: 0, failing: Some(6) }));
        let cause = Cause {
            certain_ns,
            futures: 8,
            before,
            faults: Vec::new(),
            not_asked: 0,
            is_cut_short: false,
        };
        assert!(cause.describe(Some(MILLISECOND)).starts_with("found no useful moment"));
        assert!(cause.divider().ends_with("failure detected"));
    }

    #[test]
    fn an_imprecise_result_is_not_shown_as_an_instant() {
        let describe = |certain_ms: Option<u64>, before_ms: Option<u64>| {
            let before = before_ms.map(|at| Before {
                at_ns: at * MILLISECOND,
                failing: Some(2).filter(|_| at > 1000),
            });
            let certain_ns = certain_ms.map(|at| at * MILLISECOND);
            let cause = Cause {
                certain_ns,
                futures: 8,
                before,
                faults: Vec::new(),
                not_asked: 0,
                is_cut_short: false,
            };
            let text = cause.describe(Some(9000 * MILLISECOND));
            assert_eq!(cause.divider().ends_with("at the latest"), text.contains(" between "));
            text
        };
        let near = "became inevitable at 5.000000 s, 4 s before it was detected: \
                    8 of 8 reseeded continuations failed the same way";
        assert_eq!(
            describe(Some(5000), Some(4999)),
            format!("{near}, compared with 2 of 8 from 1 ms earlier")
        );
        let wide = describe(Some(5000), Some(900));
        assert!(wide.starts_with("became inevitable between 0.900000 s and 5.000000 s"), "{wide}");
        assert!(
            describe(None, Some(5000))
                .starts_with("found no useful moment: even at its detection, 2 of 8")
        );
        let late = "found no useful moment: it could still be avoided 1 ms before it was detected";
        assert_eq!(describe(Some(9000), Some(8999)), late);
        assert!(describe(None, None).starts_with("timed out before finding"));
    }
}
