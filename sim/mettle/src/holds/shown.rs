//! Describes holds. This reads the programs' symbols, so it happens only after the run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use mettle_checker::display::{cut, duration};
use mettle_kernel::holds::{Held, Site};
use mettle_reports::timeline::{Annotation, Topic};
use mettle_reports::verdict::TimelineEvent;

/// Maximum number of holds that explain a finding.
const SHOWN_HOLDS: usize = 3;
const FUNCTION_CHARS: usize = 80;

/// The name of the code at each offset in each file.
type Names<'a> = BTreeMap<(&'a str, u64), String>;

fn names<'a>(holds: &[&'a Held]) -> Names<'a> {
    let mut offsets = BTreeMap::<&str, BTreeSet<u64>>::new();
    for held in holds {
        let Site::Code(frames) = &held.site else { continue };
        for (file, offset) in frames {
            offsets.entry(file).or_default().insert(*offset);
        }
    }
    let mut names = Names::new();
    for (file, offsets) in offsets {
        let offsets: Vec<u64> = offsets.into_iter().collect();
        let functions = mettle_libc::functions_at(file.as_ref(), &offsets);
        for (offset, function) in offsets.into_iter().zip(functions) {
            let name = match (function, file.rsplit_once('/')) {
                (Some(function), _) => format!("`{}`", cut(&function, FUNCTION_CHARS)),
                (None, Some((_, name))) => format!("{name}+{offset:#x}"),
                (None, None) => format!("generated code at {offset:#x}"),
            };
            names.insert((file, offset), name);
        }
    }
    names
}

fn describe(held: &Held, names: &Names<'_>) -> String {
    let place = match &held.site {
        Site::Call(name) => format!("after `{name}`"),
        Site::Code(frames) => {
            // A further caller is more likely a stale word of the stack.
            let in_own_file = frames.iter().take_while(|(file, _)| *file == frames[0].0).count();
            let frames = frames.iter().take(in_own_file + 1);
            let frames = frames.map(|(file, offset)| &*names[&(&**file, *offset)]);
            let mut frames: Vec<&str> = frames.collect();
            frames.dedup();
            format!("in {}", frames.join(" < "))
        }
    };
    let name = match &*held.thread_name {
        "" => String::new(),
        name => format!(" {name:?}"),
    };
    let length = duration(held.hold.length_ns);
    format!("{} holds thread {}{name} for {length} {place}", held.hold.member, held.thread_id)
}

pub(crate) fn annotations(begun: &[Held]) -> Vec<Annotation> {
    let names = names(&begun.iter().collect::<Vec<_>>());
    let annotation = |held: &Held| {
        let member = Some(held.hold.member.into());
        Annotation::new(Topic::Hold, member, held.time(), describe(held, &names))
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
    let names = names(&shown);
    let event = |held: &&Held| TimelineEvent {
        at_ns: held.start_ns,
        words: describe(held, &names),
        record: None,
    };
    shown.iter().map(event).collect()
}
