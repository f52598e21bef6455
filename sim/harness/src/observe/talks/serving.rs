//! What a member makes of its reads and of its state machine, whoever leads.

use mettle_scenarios::checks;
use mettle_server::probe::Own;

use super::{Broken, Cases};

/// What one member has asked and applied.
#[derive(Debug, Default)]
pub(super) struct Serving {
    /// The questions since the round of reads began.
    questions: Vec<Vec<u8>>,
    /// The log was applied up to here at the last tick.
    applied: u64,
    /// Ticks in a row at which no more was applied.
    still_ticks: u32,
}

impl Serving {
    pub(super) fn begins_reads(&mut self) {
        self.questions.clear();
    }

    pub(super) fn seeks(&mut self, name: &[u8]) {
        self.questions.push(name.to_vec());
    }

    pub(super) fn finds(&self, name: &[u8], cases: &mut Cases) -> Broken {
        let is_fresh = self.questions.iter().any(|asked| asked == name);
        cases.add(checks::READS_FRESH, true);
        (!is_fresh)
            .then(|| (checks::READS_FRESH, "serves reads by an answer to earlier reads".to_owned()))
    }

    pub(super) fn tick(&mut self, own: &Own<'_>, cases: &mut Cases) -> Broken {
        let (still, idle) = (self.still_ticks, own.idle_ticks);
        self.still_ticks = if own.applied == self.applied { still + 1 } else { 0 };
        self.applied = own.applied;
        cases.add(checks::PROGRESS_SEEN, idle > 0);
        (idle > still).then(|| {
            (
                checks::PROGRESS_SEEN,
                format!("counts {idle} ticks of standstill, and stood still for {still}"),
            )
        })
    }
}
