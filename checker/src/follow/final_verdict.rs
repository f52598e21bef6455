//! Ends follow mode with a final verdict, and keeps the records that the verdict refers to.

use std::collections::BTreeMap;

use super::Follower;
use crate::history::Record;
use crate::verdict::{Inconclusive, Verdict};

impl Follower {
    /// Stops checking and makes `verdict` final.
    pub(super) fn end(&mut self, verdict: Option<Verdict>) {
        let held = std::mem::take(&mut self.held);
        let records: Vec<Record> = held.into_iter().map(|held| held.record).collect();
        if let Some(verdict) = &verdict {
            self.show(verdict, &records);
        }
        self.broken = verdict.map(|verdict| self.weigh(verdict));
        self.fresh.clear();
    }

    /// Saves the records that `verdict` refers to as evidence.
    pub(super) fn show(&mut self, verdict: &Verdict, records: &[Record]) {
        let named = match verdict {
            Verdict::Broken(violation) => &violation.evidence,
            Verdict::Unknown(doubt) => &doubt.evidence,
            Verdict::Legal => return,
        };
        let of_leases = self.ledger.records().filter(|record| named.contains(&record.id));
        let records = records.iter().filter(|record| named.contains(&record.id));
        let all: BTreeMap<u64, &Record> =
            of_leases.chain(records).map(|record| (record.id, record)).collect();
        self.evidence = all.into_values().cloned().collect();
    }

    /// Downgrades a violation to `unknown` if the history was cut short, or if the checker had to guess which
    /// indeterminate write produced an earlier revision.
    pub(super) fn weigh(&self, verdict: Verdict) -> Verdict {
        let Verdict::Broken(violation) = verdict else { return verdict };
        let why = match self.guessed {
            Some(revision) => format!(
                "the checker guessed which write of unknown outcome produced revision {revision}"
            ),
            None if self.interrupted => {
                "the recording was interrupted and omits the requests in flight".to_owned()
            }
            None => return Verdict::Broken(violation),
        };
        let reason = format!("{why}, so this violation is not proven: {}", violation.reason);
        Verdict::Unknown(Inconclusive {
            checker: violation.checker,
            reason,
            evidence: violation.evidence,
        })
    }
}
