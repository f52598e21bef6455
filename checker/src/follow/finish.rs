//! Finishes follow mode: checks the remaining records and assembles the report.

use super::window::Status;
use super::{Follower, Held, START_REMEDY};
use crate::check::{conclude, sufficient, unplaced};
use crate::guarantees::GUARANTEES;
use crate::header::HEADER;
use crate::history::{History, Record, Role};
use crate::lease::LEASE;
use crate::linearizability::CheckedRange;
use crate::partly_checked::reads_below;
use crate::rejection::REFUSAL;
use crate::session::SESSION;
use crate::streams::streams_of;
use crate::verdict::{
    ASSUMPTIONS, Check, Guarantee, LINEARIZABILITY, Report, SERIALIZABLE, Verdict,
};
use crate::{Contradiction, Examination};

impl Follower {
    /// Finishes a history that was cut short and may lack its last calls. Violations before the watermark
    /// are final. A violation that depends on later records is reported as `unknown`, since the missing
    /// records might explain it.
    pub fn interrupt(&mut self) -> Result<Report, Contradiction> {
        self.settle()?;
        self.interrupted = self.broken.is_none();
        let mut report = self.finish()?;
        for check in &mut report.checks {
            check.verdict = self.weigh(std::mem::replace(&mut check.verdict, Verdict::Legal));
        }
        report.verdict = self.weigh(report.verdict);
        Ok(report)
    }

    /// Finishes a complete history by checking the remaining records.
    pub fn finish(&mut self) -> Result<Report, Contradiction> {
        if self.broken.is_none() {
            self.enter(None)?;
        }
        if let Some(verdict) = self.broken.take() {
            return Ok(self.report(vec![verdict_check(verdict)]));
        }
        let Some(store) = self.store.take() else {
            let cause = format!(
                "start_revision is {}, but the history has no records",
                self.origin.start_revision.unwrap_or_default()
            );
            let what = "empty history".to_owned();
            return Err(Contradiction { place: 0, id: 0, what, cause, remedy: START_REMEDY });
        };
        let held = std::mem::take(&mut self.held);
        if !self.cut {
            return Ok(self.whole(held));
        }
        self.skip_old(held.iter().filter(|held| reads_below(&held.record, store.floor())).count());
        let (records, roles): (Vec<Record>, Vec<Role>) =
            held.into_iter().map(|held| (held.record, held.role)).unzip();
        let history = History { origin: self.origin.clone(), records };
        let quiet = std::mem::take(&mut self.quiet);
        let ambiguities = std::mem::take(&mut self.ambiguities);
        let judged = CheckedRange {
            unplaced: std::mem::take(&mut self.unplaced),
            quiet,
            ambiguities,
            ..CheckedRange::whole(store.revision())
        };
        if let broken @ Verdict::Broken(_) = self.ledger.check(u64::MAX) {
            self.show(&broken, &history.records);
            return Ok(self.report(vec![verdict_check(broken)]));
        }
        let checks = match self.window(&history, &roles, judged, false, store) {
            Status::Broken(verdict) => vec![verdict_check(verdict)],
            Status::Stuck(store, verdict) => {
                // The fallback search cannot be used here: a compaction or error that was called in an earlier
                // window may not fit anywhere after the store's current revision.
                drop(store);
                let mut checks = vec![verdict_check(verdict)];
                checks.extend(unplaced(&streams_of(history.records.iter(), &self.starts)));
                checks
            }
            Status::Checked(firm) => {
                self.figures.placed += firm.placed;
                self.figures.steps += firm.steps;
                self.figures.revisions = firm.store.revision();
                self.skipped.merge(&firm.skipped);
                firm.checks
            }
        };
        let report = self.report(checks);
        self.show(&report.verdict, &history.records);
        Ok(report)
    }

    /// Runs the regular checker. Used if no record has been dropped.
    fn whole(&mut self, held: Vec<Held>) -> Report {
        let records = held.into_iter().map(|held| held.record).collect();
        let history = History { origin: self.origin.clone(), records };
        let Examination { report, skipped } =
            self.releases.examine(&history, &self.options.check_options());
        self.skipped = skipped;
        self.ledger.excused.clear();
        self.show(&report.verdict, &history.records);
        report
    }

    /// Assembles the report. Checks that are not in `checks` are reported as legal.
    fn report(&mut self, checks: Vec<Check>) -> Report {
        self.figures.revisions = self.figures.revisions.max(self.base());
        let operations = self.figures.ok + self.figures.fail + self.figures.unknown;
        let sessions = self.sessions.examined;
        let refusals = self.refusals.examined;
        let of = |Guarantee { name, .. }: Guarantee| {
            let examined = match name {
                ASSUMPTIONS | HEADER => self.records,
                LINEARIZABILITY => operations,
                LEASE => self.ledger.examined,
                SERIALIZABLE => self.locals,
                SESSION => sessions,
                REFUSAL => refusals,
                _ => self.responses,
            };
            Check { name, verdict: Verdict::Legal, examined }
        };
        let mut all: Vec<Check> = GUARANTEES.into_iter().map(of).collect();
        all.sort_by_key(|check| check.name == SESSION); // reported last
        all[0].verdict = sufficient(&self.figures);
        for check in checks {
            if let Some(own) = all.iter_mut().find(|own| own.name == check.name) {
                own.verdict = self.weigh(check.verdict);
            }
        }
        conclude(all, self.figures.clone())
    }
}

fn verdict_check(verdict: Verdict) -> Check {
    let name = match &verdict {
        Verdict::Broken(violation) => violation.checker,
        Verdict::Unknown(doubt) => doubt.checker,
        Verdict::Legal => LINEARIZABILITY,
    };
    Check { name, verdict, examined: 0 }
}
