//! Shows holds on the page, and in the events that lead up to a finding.

use std::ops::Range;

use mettle_checker::display::duration;
use mettle_kernel::holds::{Held, Names};
use mettle_libc::functions_at;
use mettle_reports::timeline::{Annotation, Topic};
use mettle_reports::verdict::TimelineEvent;

/// Maximum number of holds that explain a finding.
const SHOWN_HOLDS: usize = 3;

pub(crate) fn annotations(begun: &[Held]) -> Vec<Annotation> {
    let names = Names::new(begun, functions_at);
    let annotation = |held: &Held| {
        let member = Some(held.hold.member.into());
        Annotation::new(
            Topic::Hold,
            member,
            held.time(),
            names.describe(held, &duration(held.hold.length_ns)),
        )
    };
    begun.iter().map(annotation).collect()
}

/// Returns the holds that may explain a finding whose evidence spans `time`. The shrinker has kept a listed one for a
/// reason. Of the drawn ones, the longest within that time are shown.
pub(crate) fn lead_up(begun: &[Held], time: Range<u64>) -> Vec<TimelineEvent> {
    let is_suspect = |held: &&Held| {
        held.start_ns <= time.end && (held.hold.id > 0 || time.start < held.time().end)
    };
    let mut shown: Vec<&Held> = begun.iter().filter(is_suspect).collect();
    shown.sort_by_key(|held| (time.start < held.time().end, held.hold.length_ns));
    shown.drain(..shown.len().saturating_sub(SHOWN_HOLDS));
    let names = Names::new(shown.iter().copied(), functions_at);
    let event = |held: &&Held| TimelineEvent {
        at_ns: held.start_ns,
        words: format!("fault: {}", names.describe(held, &duration(held.hold.length_ns))),
        record: None,
    };
    shown.iter().map(event).collect()
}
