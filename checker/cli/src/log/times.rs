//! The `:time` of a log's entries. It measures delays. What came first goes by the order of the entries, as in Jepsen.

use super::event::Event;

/// How far `:time` may run backwards, because threads read the clock before they log (ns).
const JITTER_NS: u64 = 1_000_000_000;

/// Follows the times of a log's entries.
#[derive(Default)]
pub(super) struct Clock {
    times: Vec<u64>,
    latest: Option<u64>,
    is_broken: bool,
}

impl Clock {
    /// Returns the time of the next entry. It never runs backwards (ns).
    pub(super) fn advance(&mut self, event: &Event) -> u64 {
        self.is_broken |= match event.time {
            Some(time) => self.latest.is_some_and(|latest| latest.saturating_sub(time) > JITTER_NS),
            None => !event.is_of_nemesis(),
        };
        if let (None, Some(first)) = (self.latest, event.time) {
            self.times.fill(first);
        }
        self.latest = self.latest.max(event.time);
        self.times.push(self.latest.unwrap_or(0));
        self.latest.unwrap_or(0)
    }

    /// Returns the time of each position, unless a client's entry has none, or they do not advance on one clock.
    pub(super) fn finish(self) -> Option<Vec<u64>> {
        (!self.is_broken && self.times.first() < self.times.last()).then_some(self.times)
    }
}

pub(super) fn of(events: &[Event]) -> Option<Vec<u64>> {
    let mut clock = Clock::default();
    for event in events {
        clock.advance(event);
    }
    clock.finish()
}
