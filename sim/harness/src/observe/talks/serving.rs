//! What a member makes of its reads and of its state machine, whoever leads.

use mettle_server::probe::Own;

use super::{Broken, Cases};

/// The answer to an earlier question may lack a write that was acknowledged before the read came.
pub(super) const READS_FRESH: &str = "a read goes by a question that was asked after the read came";
/// Who takes work for a standstill refuses clients and hands over for nothing.
pub(super) const WORK_SEEN: &str = "a state machine that advances does not hang";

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
        cases.reads_fresh += 1;
        (!is_fresh).then(|| (READS_FRESH, "serves reads by an answer to earlier reads".to_owned()))
    }

    pub(super) fn tick(&mut self, own: &Own<'_>, cases: &mut Cases) -> Broken {
        let (still, idle) = (self.still_ticks, own.idle_ticks);
        self.still_ticks = if own.applied == self.applied { still + 1 } else { 0 };
        self.applied = own.applied;
        cases.work_seen += u64::from(idle > 0);
        (idle > still).then(|| {
            (WORK_SEEN, format!("counts {idle} ticks of standstill, and stood still for {still}"))
        })
    }
}
