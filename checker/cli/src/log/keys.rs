//! Checks each key of a log independently, and combines their verdicts.

use std::collections::BTreeMap;

use mettle_checker::budget::too_much;
use mettle_checker::display::{abridged, row::Row};
use mettle_checker::{Options, Verdict};
use mettle_search::{Call, Limits};

use super::Logged;
use super::search::{CheckKey, Effort};

/// The step limit of each key's first search.
const FIRST_STEPS: u64 = 20_000;
/// After a violation, a key gets only one part in this many of the step limit, because it cannot change the verdict.
const SHARE_AFTER_VIOLATION: u64 = 50;
/// Estimated bytes per operation for grouping the operations by key.
const KEYED: usize = 64;
/// Maximum number of keys that a message names, and of characters in each name.
const NAMED_MAX: usize = 20;
const NAME_CHARS: usize = 40;

/// Checks all keys in rounds with a growing step limit, so that a key that is hard to decide does not hide an easily
/// found violation on another key. The verdict explains the first violation, and names every key that is not legal.
pub(crate) fn by_key<'a, Op: Clone + 'a>(
    operations: impl Iterator<Item = (&'a str, &'a Logged<Op>)> + Clone,
    options: &Options,
    row: impl Fn(&str, &Logged<Op>) -> Row,
    check: impl CheckKey<Op>,
) -> (Verdict, u64) {
    // The operations are copied and grouped by key.
    let each = 2 * size_of::<(String, Logged<Op>)>() + size_of::<Call<Op>>() + KEYED;
    let text = |logged: &Logged<Op>| logged.text.as_ref().map_or(0, |text| text.len());
    let needed = operations.clone().map(|(_, logged)| (each + text(logged)) as u64).sum();
    let Some(left) = options.memory_bytes.checked_sub(needed) else {
        return (too_much(needed, options), 0);
    };
    let memory_bytes = usize::try_from(left).unwrap_or(usize::MAX);
    let mut open: BTreeMap<&str, (Vec<_>, Vec<_>)> = BTreeMap::new();
    for (key, logged) in operations {
        let (own, calls) = open.entry(key).or_default();
        own.push(logged);
        calls.push(logged.call.clone());
    }
    let keys = open.len();
    let mut limit = if keys > 1 { FIRST_STEPS.min(options.steps) } else { options.steps };
    let (mut worst, mut broken, mut spent) = (Verdict::Legal, Vec::new(), 0);
    loop {
        open.retain(|key, (own, calls)| {
            let rows = |place: usize| row(key, own[place]);
            let limits = Limits { steps: limit, memory_bytes };
            let is_first = broken.is_empty();
            let (verdict, steps) = check(calls, &rows, Effort { limits, shrinks: is_first });
            spent += steps;
            let is_open = matches!(verdict, Verdict::Unknown(_));
            if matches!(verdict, Verdict::Broken(_)) {
                broken.push(*key);
            }
            if is_first && verdict != Verdict::Legal {
                worst = verdict;
            }
            is_open
        });
        let most = options.steps / if broken.is_empty() { 1 } else { SHARE_AFTER_VIOLATION };
        if open.is_empty() || limit >= most {
            break;
        }
        limit = limit.saturating_mul(8).min(most);
    }
    broken.sort_unstable();
    let undecided: Vec<&str> = open.into_keys().collect();
    let reason = match &mut worst {
        _ if broken.is_empty() && undecided.is_empty() => return (Verdict::Legal, spent),
        Verdict::Legal => unreachable!("a key that is not legal leaves its verdict"),
        Verdict::Broken(violation) => &mut violation.reason,
        Verdict::Unknown(doubt) => &mut doubt.reason,
    };
    reason.extend(listed(&broken, keys, "broken"));
    reason.extend(listed(&undecided, keys, "undecided"));
    (worst, spent)
}

/// Formats `; 2 of 5 keys are broken: a, b`, unless `some` is empty or the log has only one key.
fn listed(some: &[&str], keys: usize, state: &str) -> Option<String> {
    if some.is_empty() || keys == 1 {
        return None;
    }
    let names: Vec<_> = some.iter().take(NAMED_MAX).map(|key| abridged(key, NAME_CHARS)).collect();
    let more = match some.len() - names.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let verb = if some.len() == 1 { "is" } else { "are" };
    Some(format!("; {} of {keys} keys {verb} {state}: {}{more}", some.len(), names.join(", ")))
}
