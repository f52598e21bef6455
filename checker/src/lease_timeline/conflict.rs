//! Finds the revisions that the failure of a timeline depends on.

use std::ops::RangeInclusive;

use super::event::{Event, LeaseEventKind};
use super::search::Stuck;

/// A lease id without a valid timeline.
pub(crate) struct Conflict {
    pub(crate) id: i64,
    pub(crate) stuck: Box<Stuck>,
    /// The revisions whose writes the conflict depends on.
    pub(crate) writes: Vec<i64>,
    /// The revisions during which it depends on the lease having keys.
    pub(crate) attached: Vec<RangeInclusive<i64>>,
}

impl Conflict {
    /// Finds few of the `replayed` events with which the timeline still `fails`.
    pub(super) fn new(
        id: i64,
        stuck: Box<Stuck>,
        replayed: &[Event],
        base: i64,
        mut fails: impl FnMut(&[Event]) -> bool,
    ) -> Self {
        // The last index stands for the keys that the lease had at `base`.
        let mut needed = vec![true; replayed.len() + 1];
        let select = |needed: &[bool]| -> Vec<Event> {
            let events =
                replayed.iter().zip(needed).filter_map(|(event, is_needed)| match event.kind {
                    _ if *is_needed => Some(*event),
                    LeaseEventKind::End | LeaseEventKind::Detach => {
                        Some(Event::at(event.revision(), LeaseEventKind::Detach, 0))
                    }
                    _ => None,
                });
            let release = Event {
                low: 2 * base + 1,
                high: 2 * base + 1,
                ..Event::at(base, LeaseEventKind::Detach, 0)
            };
            events.chain((!needed[replayed.len()]).then_some(release)).collect()
        };
        let mut parts = vec![(0, needed.len())];
        while let Some((from, to)) = parts.pop() {
            needed[from..to].fill(false);
            if !fails(&select(&needed)) {
                needed[from..to].fill(true);
                if to - from > 1 {
                    parts.extend([(from.midpoint(to), to), (from, from.midpoint(to))]);
                }
            }
        }
        let mut conflict = Conflict { id, stuck, writes: Vec::new(), attached: Vec::new() };
        let mut until = i64::MAX;
        for (event, is_needed) in replayed.iter().zip(&needed) {
            conflict.writes.extend(is_needed.then_some(event.revision()));
            match event.kind {
                LeaseEventKind::End | LeaseEventKind::Detach => until = event.revision() - 1,
                LeaseEventKind::Attach if *is_needed => {
                    conflict.attached.push(event.revision()..=until);
                }
                _ => {}
            }
        }
        conflict.attached.extend(needed[replayed.len()].then_some(base..=until));
        conflict
    }
}
