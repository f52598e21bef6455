//! `verify`: tells whether a change to the program has fixed a failure.
//!
//! Any change moves the timing, so one passing run proves little. A report or a saved plan therefore records with how
//! many seeds its plan fails, and from that follows how many must pass before chance is ruled out.

use std::io;
use std::path::Path;
use std::time::Duration;

use mettle_page::verdict::VerdictView;
use mettle_reports::excerpt::Excerpt;
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::file::read_text;
use serde::{Deserialize, Serialize};

use crate::{Limits, Order, Sweep, count};

/// The file of a report that has its [`FailureRate`].
const FILE: &str = "failure-rate.json";
/// A fix is accepted once a program that still has the bug would pass as many seeds with at most this probability.
const DOUBT: f64 = 0.01;
/// The fewest seeds of a measurement that has time, and of a verdict of `fixed`.
const SEEDS_MIN: u64 = 20;
/// A measurement goes on until it has this many failures, or this many seeds.
const FAILURES_ENOUGH: u64 = 5;
const MEASURED_MAX: u64 = 200;
/// The most seeds that `verify` runs, and the number that it runs without a recorded rate.
const VERIFIED_MAX: u64 = 2000;
const UNMEASURED: u64 = 100;
/// How long a shrink measures its result.
pub const AFTER_SHRINK: Duration = Duration::from_secs(10);

/// How many seeds of a plan fail. The plan's own seed does not count, because it was chosen for failing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureRate {
    /// The long name of the check that fails.
    pub check: String,
    /// The seeds that failed it.
    pub failed: u64,
    /// The seeds that had a verdict.
    pub seeds: u64,
}

impl FailureRate {
    /// Reads the rate of a report, or of a saved plan.
    pub fn read(path: &Path) -> Option<FailureRate> {
        let report = if path.ends_with("plan.json") { path.parent()? } else { path };
        let json = |file: &Path| read_text(file).ok()?.parse::<serde_json::Value>().ok();
        let value = json(&report.join(FILE))
            .or_else(|| json(path)?.get(mettle_scenarios::plan::FAILURE_RATE).cloned());
        serde_json::from_value(value?).ok().filter(|rate: &FailureRate| rate.failed <= rate.seeds)
    }

    /// Removes the rate of a report that is about to get another run.
    pub fn forget(report: &Path) {
        let _ = std::fs::remove_file(report.join(FILE));
    }

    /// Returns the probability that a program with this rate passes `passes` seeds. All rates were equally likely
    /// before the measurement, so this is a beta-binomial probability.
    fn chance(&self, passes: u64) -> f64 {
        let (passed, seeds) = ((self.seeds - self.failed) as f64, self.seeds as f64);
        (0..passes).map(|run| (passed + 1.0 + run as f64) / (seeds + 2.0 + run as f64)).product()
    }

    /// Returns how many seeds must pass, unless that is more than `verify` runs.
    fn needed(&self) -> Option<u64> {
        (SEEDS_MIN..=VERIFIED_MAX).find(|passes| self.chance(*passes) <= DOUBT)
    }
}

impl std::fmt::Display for FailureRate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let check = mettle_scenarios::checks::id(&self.check);
        write!(
            f,
            "{} of {} of this plan failed `{check}`",
            self.failed,
            count(self.seeds, "other seed")
        )
    }
}

/// Runs one plan with other seeds.
pub struct Reseeded<'a> {
    /// The plan's own seed.
    pub seed: u64,
    /// The number of parallel runs.
    pub jobs: usize,
    /// Runs the plan with a seed.
    pub run: &'a (dyn Fn(u64) -> Result<Verdict, String> + Sync),
}

fn has_failed(verdict: &Verdict) -> bool {
    matches!(verdict.verdict, Status::Broken | Status::NoConvergence)
}

impl Reseeded<'_> {
    /// Passes the results of up to `most` other seeds to `goes_on`, in order.
    fn each(
        &self,
        most: u64,
        limit: Duration,
        mut goes_on: impl FnMut(Result<Verdict, String>) -> bool,
    ) {
        let seeds = (1..=most).map(|step| self.seed.wrapping_add(step));
        let sweep = Sweep { jobs: self.jobs, order: Order::Input, limits: &Limits::start(limit) };
        let _ =
            sweep.run(seeds, self.run, |result| if goes_on(result) { Ok(false) } else { Err(()) });
    }

    /// Counts the seeds that fail `check`, and records that in a report.
    pub fn measure(&self, check: &str, limit: Duration, report: &Path) -> io::Result<FailureRate> {
        let mut rate = FailureRate { check: check.to_owned(), failed: 0, seeds: 0 };
        self.each(MEASURED_MAX, limit, |result| {
            if let Some(verdict) = result.ok().filter(|it| it.verdict != Status::Unknown) {
                rate.seeds += 1;
                rate.failed += u64::from(
                    verdict.finding(Some(check)).is_some_and(|it| it.verdict != Status::Unknown),
                );
            }
            rate.seeds < SEEDS_MIN || rate.failed < FAILURES_ENOUGH
        });
        std::fs::write(report.join(FILE), serde_json::to_string_pretty(&rate)? + "\n")?;
        Ok(rate)
    }

    /// Returns the rate of a report for `save`. It measures one that is missing or too small, if the run still repeats.
    pub fn rate_of(&self, report: &Path, limit: Duration) -> io::Result<Option<FailureRate>> {
        let known = FailureRate::read(report);
        let is_enough =
            |rate: &FailureRate| rate.seeds >= SEEDS_MIN && rate.failed >= FAILURES_ENOUGH;
        let Some(recorded) = Verdict::read(report).ok().filter(has_failed) else { return Ok(None) };
        let repeats = || {
            (self.run)(self.seed)
                .is_ok_and(|now| now.trace_hash == recorded.trace_hash && has_failed(&now))
        };
        if limit.is_zero() || known.as_ref().is_some_and(is_enough) || !repeats() {
            return Ok(known);
        }
        let check = known.map(|it| it.check).or(recorded.lead().map(|it| it.checker.clone()));
        self.measure(&check.unwrap_or_default(), limit, report).map(Some)
    }

    /// Runs enough seeds to tell whether the failure of a report or a saved plan is fixed. Returns the answer, and the
    /// further fields of `--json`. `again` returns the command that runs one seed.
    pub fn verify(
        &self,
        path: &Path,
        limit: Duration,
        again: impl Fn(u64) -> String,
    ) -> Result<(VerdictView, serde_json::Value), String> {
        let mut rate = FailureRate::read(path);
        let recorded = Verdict::read(path).ok();
        if recorded.as_ref().is_some_and(|it| !has_failed(it)) {
            return Err(format!(
                "{} has no violation, so there is nothing to verify",
                path.display()
            ));
        }
        // The first error is not passed over: the program may not start at all.
        let own = (self.run)(self.seed)?;
        if rate.is_none() && has_failed(&own) {
            rate = self
                .rate_of(path, limit.min(Duration::from_mins(1)))
                .map_err(|error| error.to_string())?;
        }
        let needed = rate.as_ref().and_then(FailureRate::needed);
        let wanted = needed.unwrap_or(UNMEASURED);
        let (mut failure, mut passed, mut undecided) =
            (Some(own).filter(has_failed), 0, Vec::new());
        if failure.is_none() {
            self.each(2 * wanted, limit, |result| {
                match result {
                    Ok(verdict) if has_failed(&verdict) => failure = Some(verdict),
                    Ok(Verdict { verdict: Status::Pass, .. }) => passed += 1,
                    Ok(verdict) => undecided.extend(verdict.reason),
                    Err(error) => undecided.push(error),
                }
                failure.is_none() && passed < wanted
            });
        }
        let check = rate
            .as_ref()
            .map(|it| &*it.check)
            .or(recorded.as_ref().and_then(|it| Some(&*it.lead()?.checker)));
        let mut view = match &failure {
            Some(verdict) => still_failing(verdict, check, passed, again(verdict.seed)),
            None => without_failure(path, rate.as_ref(), passed, &undecided),
        };
        view.rows.splice(..0, rate.iter().map(|rate| ("before", rate.to_string())));
        let seed = failure.map(|it| it.seed);
        Ok((
            view,
            serde_json::json!({ "before": rate, "passed": passed, "undecided": undecided.len(), "failed_seed": seed }),
        ))
    }
}

fn still_failing(
    verdict: &Verdict,
    check: Option<&str>,
    passed: u64,
    again: String,
) -> VerdictView {
    let mut view = mettle_reports::view::of(verdict, check, Excerpt::default());
    let is_other = check.is_some() && verdict.finding(check).is_none();
    let now = format!(
        "seed {} fails{}, after {} passed",
        verdict.seed,
        if is_other { " another check" } else { "" },
        count(passed, "seed")
    );
    view.rows.insert(0, ("now", now));
    VerdictView { verdict: "still_failing", status: Status::Broken, next: Some(again), ..view }
}

fn without_failure(
    path: &Path,
    rate: Option<&FailureRate>,
    passed: u64,
    undecided: &[String],
) -> VerdictView {
    let mut view = VerdictView::new(Status::Unknown, path.display().to_string());
    view.rows.push(("now", format!("{} passed, and none failed", count(passed, "other seed"))));
    view.rows.extend(undecided.first().map(|reason| {
        let line = reason.lines().next().unwrap_or_default();
        ("no verdict", format!("{}, such as: {line}", count(undecided.len() as u64, "seed")))
    }));
    let why = match (rate, rate.and_then(FailureRate::needed)) {
        // A change that turns the failure into an error has fixed nothing.
        _ if !undecided.is_empty() => "a seed without a verdict may hide the failure".to_owned(),
        (Some(rate), Some(needed)) if passed >= needed => {
            (view.verdict, view.status) = ("fixed", Status::Pass);
            let percent = (rate.chance(passed) * 100.0).max(0.01);
            format!(
                "without a fix, the chance of that is at most {percent:.2} %; this tests one plan, so sweep again too"
            )
        }
        (Some(_), Some(needed)) => format!("it takes {needed} to tell: raise --max-seconds"),
        (Some(_), None) => {
            "the plan failed too rarely to tell: shrink it with the old program, or sweep again"
                .to_owned()
        }
        (None, _) => {
            "nothing records how often the plan failed: run this command once with the old program"
                .to_owned()
        }
    };
    view.rows.push(("reason", why));
    view
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the answer for a program that had failed every `before`-th seed, and now gives these results.
    fn answer(before: Option<u64>, now: fn(u64) -> Option<Status>) -> &'static str {
        let verdict = |seed, status| Verdict { seed, ..crate::record::sample_verdict(status) };
        let report = tempfile::tempdir().unwrap();
        if let Some(period) = before {
            let run = |seed| {
                Ok(verdict(seed, if seed % period == 0 { Status::Broken } else { Status::Pass }))
            };
            Reseeded { seed: 0, jobs: 2, run: &run }
                .measure("linearizability", Duration::MAX, report.path())
                .unwrap();
        }
        let run = |seed| {
            now(seed).map(|status| verdict(seed, status)).ok_or_else(|| "crashed".to_owned())
        };
        let reseeded = Reseeded { seed: 0, jobs: 2, run: &run };
        reseeded.verify(report.path(), Duration::MAX, |seed| seed.to_string()).unwrap().0.verdict
    }

    #[test]
    fn a_fix_needs_as_many_passes_as_rule_out_chance() {
        assert_eq!(answer(Some(2), |_| Some(Status::Pass)), "fixed");
        // The rarer the failure was, the more seeds are tried.
        let rare = |seed| Some(if seed == 70 { Status::Broken } else { Status::Pass });
        assert_eq!(answer(Some(25), rare), "still_failing");
        let needed = |failed, seeds| FailureRate { check: String::new(), failed, seeds }.needed();
        assert_eq!([needed(12, 20), needed(1, 20), needed(0, 200)], [Some(20), Some(185), None]);
    }

    #[test]
    fn passes_prove_nothing_without_a_rate_or_beside_errors() {
        assert_eq!(answer(None, |_| Some(Status::Pass)), "unknown");
        assert_eq!(answer(Some(1000), |_| Some(Status::Pass)), "unknown");
        assert_eq!(answer(Some(2), |seed| (seed % 2 == 0).then_some(Status::Pass)), "unknown");
        assert_eq!(answer(Some(2), |_| Some(Status::Unknown)), "unknown");
    }
}
