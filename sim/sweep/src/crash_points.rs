//! `sweep --crash-points`: cuts the power at each disk operation of a plan in turn, and again during the recovery.

use mettle_plans::crashes::{Point, counting_points, first_points, second_points, spread};
use mettle_scenarios::Plan;
use mettle_scenarios::fault::{Fault, OPERATIONS_COUNTER, ProcessFault, RECOVERY_COUNTER};

use crate::flags::SweepFlags;
use crate::{Outcome, RunRecord, interrupt, pool};

/// The runs of one seed with crash points.
pub struct CrashPoints<'a> {
    /// The sweep's flags.
    pub flags: &'a SweepFlags,
    /// Runs a plan, whose crash point has this name.
    pub run: &'a (dyn Fn(Plan, &str) -> RunRecord + Sync),
}

impl CrashPoints<'_> {
    /// Counts the disk operations of each node, crashes it at a sample of them, and then again while it recovers.
    /// Returns the first run, which has the others.
    pub fn search(&self, base: &Plan) -> Result<RunRecord, String> {
        if base
            .faults
            .iter()
            .any(|it| matches!(it.fault, Fault::Process(ProcessFault::CrashPoint { .. })))
        {
            return Err("the scenario has a `crash_point` of its own: remove it".to_owned());
        }
        let mut records = Vec::new();
        let most = self.flags.crash_points.unwrap_or(0);
        let sample = |all: Vec<Point>| spread(&all, all.len().min(most));
        let operations = self.round(base, counting_points(base), OPERATIONS_COUNTER, &mut records);
        let recoveries =
            self.round(base, sample(first_points(&operations)), RECOVERY_COUNTER, &mut records);
        self.round(base, sample(second_points(&recoveries)), RECOVERY_COUNTER, &mut records);
        let mut records = records.into_iter();
        let first = records.next().ok_or("interrupted")?;
        Ok(RunRecord { others: records.collect(), ..first })
    }

    /// Runs the points. Returns each that passed, with the value of `counter` in its verdict.
    fn round(
        &self,
        base: &Plan,
        points: Vec<Point>,
        counter: &str,
        records: &mut Vec<RunRecord>,
    ) -> Vec<(Point, u64)> {
        let ends_seed = |run: &RunRecord| {
            interrupt::is_set() || self.flags.failure_limit() == Some(1) && run.finding().is_some()
        };
        let mut counted = Vec::new();
        if records.last().is_some_and(ends_seed) {
            return counted;
        }
        let work = |point: Point| {
            let name =
                format!("m{}-{}-{}-{}", point.member, point.operation, point.again, point.policy());
            let run = (self.run)(point.plan(base), &name);
            (RunRecord { crash_point: Some(name), crash: Some(point.to_string()), ..run }, point)
        };
        pool::in_order(
            points,
            self.flags.jobs.get(),
            work,
            |(run, _)| ends_seed(run),
            |(mut run, point)| {
                if let (Outcome::Verdict(verdict), None) = (&run.judged, run.finding()) {
                    counted.push((
                        point,
                        verdict.seen.get(&format!("fault {counter}")).copied().unwrap_or(0),
                    ));
                    let fired = verdict
                        .faults
                        .iter()
                        .find(|it| it.name == "crash_point")
                        .map_or(0, |it| it.fired);
                    run.has_missed_crash = fired < point.operation.min(1) + point.again.min(1);
                }
                let goes_on = !ends_seed(&run);
                records.push(run);
                goes_on
            },
        );
        counted
    }
}
