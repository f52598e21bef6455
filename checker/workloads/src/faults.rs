//! The times at which a system was under a fault.

use std::collections::BTreeMap;

use crate::Moment;

/// A time and then a position, since a run knows only the times of its faults, and a file may have only positions.
type Instant = (u64, u64);

/// The start and the end of each period with faults. They do not overlap.
#[derive(Debug, Default)]
pub(crate) struct Faults(BTreeMap<Instant, Instant>);

impl Faults {
    pub(crate) fn push(&mut self, start: Moment, end: Option<Moment>) {
        let mut start = (start.ns, start.order);
        let mut end = end.map_or((u64::MAX, 0), |end| (end.ns, end.order)).max(start);
        while let Some((other_start, other_end)) = self.last_within(start, end) {
            self.0.remove(&other_start);
            (start, end) = (start.min(other_start), end.max(other_end));
        }
        self.0.insert(start, end);
    }

    fn last_within(&self, start: Instant, end: Instant) -> Option<(Instant, Instant)> {
        let (&first, &last) = self.0.range(..=end).next_back()?;
        (start <= last).then_some((first, last))
    }

    pub(crate) fn any_between(&self, since_ns: u64, until: Moment) -> bool {
        self.last_within((since_ns, 0), (until.ns, until.order)).is_some()
    }
}
