//! Estimates the memory needed to render an HTML page before rendering it. `tests/memory.rs` validates the estimate
//! against a counting allocator.

use std::collections::BTreeSet;

use crate::import::Input;
use mettle_checker::budget::CHANGE;
use mettle_checker::changes::{MOST_KEYS, MOST_RECORDS};
use mettle_checker::display::row::Row;
use mettle_checker::history::memory::weight;
use mettle_checker::history::{History, PlainOp, Record, Request};
use mettle_page::scene::{ALL_ROWS, NEAR_ROWS};

/// Bytes for an empty page's HTML, CSS and scripts, including temporary copies.
const FRAME: u64 = 420 << 10;
/// Bytes per displayed row: its column entries (with spare capacity), string table entries and JSON output.
const DRAWN: u64 = 560;
/// Bytes per process, for lane assignment.
const PROCESS: u64 = 320;
/// Bytes per changed key that is displayed: three copies of its strings, plus their indices.
const SHOWN: u64 = 760;
/// Bytes per operation of a Jepsen-style log, for its string value.
const LOGGED: u64 = 96;

/// Collects the `count` rows of a history that occupies `held` bytes. If the page and the history together exceed
/// `memory_bytes`, returns the number of bytes needed as the error.
pub(crate) fn rows_within(
    all: impl Iterator<Item = Row>,
    count: usize,
    held: u64,
    memory_bytes: u64,
) -> Result<Vec<Row>, u64> {
    let row_bytes = size_of::<Row>() as u64;
    let mut needed = FRAME + held;
    // Sorting needs 50% extra memory.
    needed += count as u64 * row_bytes * 3 / 2;
    let fits = |needed: u64| needed <= memory_bytes;
    let mut rows = Vec::with_capacity(if fits(needed) { count } else { 0 });
    let mut drawn = Drawn::default();
    for row in all {
        drawn.add(&row);
        needed += (row.ask.capacity() + row.say.capacity()) as u64;
        if fits(needed + drawn.bytes()) {
            rows.push(row);
        } else {
            rows = Vec::new();
        }
    }
    needed += drawn.bytes();
    if fits(needed) { Ok(rows) } else { Err(needed) }
}

/// Estimates the memory for displayed rows. If only some are displayed, it assumes the longest ones.
#[derive(Default)]
struct Drawn {
    count: u64,
    text: u64,
    longest: u64,
    processes: BTreeSet<u64>,
}

impl Drawn {
    fn add(&mut self, row: &Row) {
        let text = written(&row.ask) + written(&row.say);
        self.count += 1;
        self.text += text;
        self.longest = self.longest.max(text);
        self.processes.insert(row.process);
    }

    fn bytes(&self) -> u64 {
        let (drawn, text) = if self.count > ALL_ROWS as u64 {
            let drawn = NEAR_ROWS as u64;
            (drawn, self.text.min(drawn * self.longest))
        } else {
            (self.count, self.text)
        };
        drawn * DRAWN + text + PROCESS * self.processes.len() as u64
    }
}

/// Estimates the bytes for `text`: once in the string table, and twice its escaped size for the growing output buffer.
fn written(text: &str) -> u64 {
    let byte = |byte: u8| match byte {
        b'"' | b'\\' => 2,
        0..0x20 | b'<' => 6,
        _ => 1,
    };
    text.len() as u64 + 2 * text.bytes().map(byte).sum::<u64>()
}

/// Estimates the memory of a Jepsen-style log: its rows, plus one operation per row.
pub(crate) fn held_by_log(rows: &[Row]) -> u64 {
    let each = |row: &Row| (size_of::<Row>() + row.ask.capacity() + row.say.capacity()) as u64;
    rows.iter().map(|row| each(row) + 3 * LOGGED).sum()
}

/// Estimates the memory of `input`, in bytes.
pub(crate) fn held(input: &Input) -> u64 {
    let own = match input {
        Input::KeySpace(history) => return held_by_history(history),
        Input::Register(operations) => size_of_val(operations.as_slice()),
        Input::Registers(operations) => {
            size_of_val(operations.as_slice())
                + operations.iter().map(|(key, _)| key.len()).sum::<usize>()
        }
        Input::Strings(operations) => size_of_val(operations.as_slice()),
    };
    own as u64 + LOGGED * input.len() as u64
}

/// Estimates the memory of a history, plus that of the replay which computes each write's changes.
pub(crate) fn held_by_history(history: &History) -> u64 {
    let records = &history.records;
    let spare = (records.capacity() - records.len()) * size_of::<Record>();
    let own: u64 = records.iter().map(weight).sum();
    let replay: u64 =
        if records.len() > MOST_RECORDS { 0 } else { records.iter().map(replayed).sum() };
    spare as u64 + own + replay
}

fn replayed(record: &Record) -> u64 {
    let keys = keys(&record.request);
    if keys == 0 {
        return 0;
    }
    let request = 2 * size_of::<Request>() as u64 + weight(record) - size_of::<Record>() as u64;
    request + CHANGE * keys + SHOWN * keys.min(MOST_KEYS as u64 + 1)
}

/// Returns the maximum number of changed keys for `request`, capping range deletes at the number displayed.
fn keys(request: &Request) -> u64 {
    if matches!(request, Request::LeaseRevoke(_)) {
        return MOST_KEYS as u64;
    }
    let each = request.ops().map(|op| match op {
        PlainOp::Range(_) => 0,
        PlainOp::Put(_) => 1,
        PlainOp::DeleteRange(delete) => deleted(delete.range_end.is_empty()),
    });
    each.sum()
}

fn deleted(one: bool) -> u64 {
    if one { 1 } else { MOST_KEYS as u64 }
}
