//! Adjusts exported operations to the assumptions of etcd's validator: each client's operations are strictly
//! sequential, all times are positive, and some read observes the empty store.
//!
//! # Source
//! etcd `tests/robustness/validate/validate.go`, `checkValidationAssumptions`.

use std::collections::BTreeMap;

use crate::import::etcd::wire::{Input, Line, Output, Range, RangeOutput};

/// Earliest time of the first call, which leaves time for a read of the empty store (ns).
const FIRST_CALL_NS: i64 = 3;

/// Adjusts `lines` and returns the shift applied to their times (ns). `is_fresh` means the store started empty.
pub(super) fn meet(lines: &mut Vec<Line>, is_fresh: bool) -> i64 {
    lines.sort_by_key(|line| line.call);
    let later_ns = lines.first().map_or(0, |first| FIRST_CALL_NS.saturating_sub(first.call).max(0));
    let mut unused_id = lines.iter().map(|line| line.client_id).max().unwrap_or(0);
    let mut new_id = || {
        unused_id = unused_id.wrapping_add(1);
        unused_id
    };
    // Per process: its current client id and its last return time.
    let mut clients: BTreeMap<i64, (i64, i64)> = BTreeMap::new();
    for line in lines.iter_mut() {
        line.call = line.call.saturating_add(later_ns);
        line.returned = line.returned.saturating_add(later_ns).max(line.call.saturating_add(1));
        let (id, returned) = clients.entry(line.client_id).or_insert((line.client_id, 0));
        if line.call <= *returned {
            *id = new_id();
        }
        (line.client_id, *returned) = (*id, line.returned);
    }
    let is_at = |line: &Line, revision| line.output.revision == revision;
    let has_read = lines.iter().any(|line| is_at(line, 1) && line.input.range.is_some());
    if !has_read && (is_fresh || lines.iter().any(|line| is_at(line, 1) || is_at(line, 2))) {
        lines.insert(0, read_of_the_empty_store(new_id()));
    }
    later_ns
}

fn read_of_the_empty_store(client_id: i64) -> Line {
    let range = Range { start: "key".to_owned(), ..Range::default() };
    let input = Input { kind: "range".to_owned(), range: Some(range), ..Input::default() };
    let nothing = RangeOutput { kvs: Some(Vec::new()), count: 0 };
    let output = Output { range: Some(nothing), revision: 1, ..Output::default() };
    Line { client_id, input, call: 1, output, returned: 2 }
}
