//! The `:time` of a log's entries. Only the page uses it: the checks go by the order of the entries, as Jepsen's do.

use super::event::Event;

/// How far `:time` may run backwards, because threads read the clock before they log (ns).
const JITTER_NS: u64 = 1_000_000_000;

/// Returns the time of each position in the log, in ascending order (ns). Returns `None` unless all client entries
/// have times that advance on one clock.
pub(super) fn of(events: &[Event]) -> Option<Vec<u64>> {
    let first = events.iter().find_map(|event| event.time)?;
    let (mut all, mut latest) = (Vec::with_capacity(events.len()), first);
    for event in events {
        let time = event.time.or_else(|| event.is_of_nemesis().then_some(latest))?;
        if latest.saturating_sub(time) > JITTER_NS {
            return None;
        }
        latest = latest.max(time);
        all.push(latest);
    }
    (latest > first).then_some(all)
}
