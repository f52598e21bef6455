//! Checks how any member, leader or not, batches linearizable reads and detects a stalled state machine.

use mettle_platform::hook::{RaftEvent, RaftState};
use mettle_scenarios::checks;

use super::{Cases, MaybeViolation, report_if};

/// One member's `ReadIndex` requests and apply progress.
#[derive(Debug, Default)]
pub(super) struct ServingChecks {
    /// The contexts of the `ReadIndex` requests sent for the current batch of reads.
    requests: Vec<Vec<u8>>,
    /// The applied index at the last tick.
    applied: u64,
    /// Consecutive ticks at which the applied index did not advance.
    still_ticks: u32,
}

impl ServingChecks {
    pub(super) fn read(&mut self, event: &RaftEvent<'_>, cases: &mut Cases) -> MaybeViolation {
        match *event {
            RaftEvent::BeginsReads => self.requests.clear(),
            RaftEvent::Seeks(name) => self.requests.push(name.to_vec()),
            RaftEvent::Finds(name) => {
                let is_fresh = self.requests.iter().any(|asked| asked == name);
                cases.add(checks::READS_FRESH, true);
                return report_if(!is_fresh, checks::READS_FRESH, || {
                    "served reads with a read index that was requested before they arrived".into()
                });
            }
            _ => {}
        }
        None
    }

    pub(super) fn tick(&mut self, own: &RaftState<'_>, cases: &mut Cases) -> MaybeViolation {
        let (still, idle) = (self.still_ticks, own.idle_ticks);
        self.still_ticks = if own.applied == self.applied { still + 1 } else { 0 };
        self.applied = own.applied;
        cases.add(checks::PROGRESS_SEEN, idle > 0);
        report_if(idle > still, checks::PROGRESS_SEEN, || {
            format!(
                "counted its state machine as stalled for {idle} ticks, but it \
                 applied an entry {still} ticks ago"
            )
        })
    }
}
