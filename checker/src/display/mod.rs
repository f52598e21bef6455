//! Formats history records as short, precise text for violation messages, terminal output and HTML reports.

mod conflict;
mod escape;
mod long_keys;
mod mismatch;
mod request;
mod response;
pub mod row;
mod wrap;

use std::fmt::Write as _;

use crate::history::{Blob, EXPIRY_PROCESS, Op, Record, Request};

pub use conflict::together;
pub use escape::{printable, xml};
pub use long_keys::long_keys;
pub(crate) use mismatch::mismatch;
pub use request::request;
pub(crate) use request::{event, key_value};
pub use response::{answer, describe_answer, revision};
pub use wrap::{fitted, folded};

/// The maximum number of keys or events to list; the rest are only counted.
const NAMED: usize = 4;
/// The maximum number of characters shown of a key or value.
const VALUE_CHARS: usize = 40;
/// The maximum number of characters shown of a request inside a message.
const SENTENCE_CHARS: usize = 160;
/// The same for the request that a message is about.
const REQUEST_CHARS: usize = 2000;

/// Formats a record's request and client for use inside a message: `put /a=v7 by c3`.
pub fn describe(record: &Record) -> String {
    describe_within(record, SENTENCE_CHARS)
}

/// Like [`describe`], for a request whose response is wrong. Any step of a transaction may be the reason.
pub(crate) fn describe_in_full(record: &Record) -> String {
    describe_within(record, REQUEST_CHARS)
}

fn describe_within(record: &Record, most: usize) -> String {
    if let (Request::LeaseRevoke(lease), EXPIRY_PROCESS) = (&record.request, record.process) {
        return format!("the expiry of lease {}", lease.id);
    }
    format!("{} by {}", cut(&request(&record.request), most), who(record.process))
}

/// Formats a process id as a client name: `c3`.
pub fn who(process: u64) -> String {
    format!("c{process}")
}

/// Formats a timestamp in seconds: `12.345678 s`.
pub fn time(ns: u64) -> String {
    let micros = ns / 1000;
    format!("{}.{:06} s", micros / 1_000_000, micros % 1_000_000)
}

/// Formats a duration in a suitable unit: `1.2 ms`.
pub fn duration(ns: u64) -> String {
    let parts = |unit: u64| (ns / unit, ns % unit * 10 / unit);
    let (unit, name) = match ns {
        0..1_000 => return format!("{ns} ns"),
        1_000..1_000_000 => (1_000, "us"),
        1_000_000..1_000_000_000 => (1_000_000, "ms"),
        _ => (1_000_000_000, "s"),
    };
    match parts(unit) {
        (whole @ 0..10, tenths @ 1..) => format!("{whole}.{tenths} {name}"),
        (whole, _) => format!("{whole} {name}"),
    }
}

/// Formats when `record` arrived relative to `earlier`: `12 ms after`.
pub(crate) fn since(record: &Record, earlier: &Record) -> String {
    if record.id == earlier.id {
        return "in the same response as".to_owned();
    }
    match record.call_ns.saturating_sub(earlier.call_ns) {
        0 => "right after".to_owned(),
        gap => format!("{} after", duration(gap)),
    }
}

/// Formats the timing of `record` relative to `to`: `returned 12 ms before the read began`.
pub(crate) fn relative(record: &Record, to: &Record) -> String {
    let came = to.request.op() == Op::WatchResponse;
    let (begun, done) = if came { ("arrived", "arrived") } else { ("began", "returned") };
    match (record.return_ns, to.return_ns) {
        (Some(returned), _) if returned < to.call_ns => {
            format!("returned {} before the {} {begun}", duration(to.call_ns - returned), noun(to))
        }
        (_, Some(returned)) if returned < record.call_ns => {
            let gap = duration(record.call_ns - returned);
            format!("called {gap} after the {} {done}", noun(to))
        }
        (Some(_), _) => "running concurrently".to_owned(),
        (None, _) => "never returned".to_owned(),
    }
}

/// Formats a count with a pluralized noun: `1 write`, `9 writes`.
pub fn count(number: usize, one: &str) -> String {
    let more = if number == 1 { "" } else { "s" };
    format!("{number} {one}{more}")
}

/// Returns the noun for a record's operation, such as `read` or `write`.
pub(crate) fn noun(record: &Record) -> &'static str {
    record.request.op().noun()
}

/// Formats a key range: `/a`, `/a*` (prefix), `/a … /c`, `/a …` (unbounded) or `all keys`.
pub(crate) fn span(key: &Blob, range_end: &Blob) -> String {
    let (first, end) = (key.as_slice(), range_end.as_slice());
    if end.is_empty() {
        return short(key);
    }
    if end == [0] {
        return if first <= [0].as_slice() {
            "all keys".to_owned()
        } else {
            format!("{} …", short(key))
        };
    }
    let prefix = first.split_last().is_some_and(|(last, head)| {
        end.split_last()
            .is_some_and(|(end, rest)| rest == head && Some(*end) == last.checked_add(1))
    });
    if prefix {
        format!("{}*", short(key))
    } else {
        format!("{} … {}", short(key), short(range_end))
    }
}

/// Formats a key or value. Long ones are elided in the middle, because related keys differ in their suffix.
pub(crate) fn short(blob: &Blob) -> String {
    // Values can be megabytes long, so format only the two ends. A UTF-8 character takes at most four bytes.
    let part = 4 * VALUE_CHARS;
    let text = match blob.len().checked_sub(part) {
        Some(tail) if tail > part => {
            Blob::from([&blob[..part], &blob[tail..]].concat()).to_string()
        }
        _ => blob.to_string(),
    };
    if text.is_empty() { "\"\"".to_owned() } else { abridged(&text, VALUE_CHARS) }
}

/// Shortens `text` to at most `most` characters by replacing its middle with `…`, keeping more of the end.
pub fn abridged(text: &str, most: usize) -> String {
    let length = text.chars().count();
    if length <= most {
        return text.to_owned();
    }
    let head = most * 2 / 5;
    let tail = text.chars().skip(length - (most - head).saturating_sub(1));
    text.chars().take(head).chain(['…']).chain(tail).collect()
}

/// Truncates `text` to `most` characters, appending `…` if anything was removed.
pub fn cut(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Lists the first few elements and counts the rest.
fn named<T>(all: &[T], name: fn(&T) -> String) -> String {
    let mut text = all.iter().take(NAMED).map(name).collect::<Vec<_>>().join(", ");
    if all.len() > NAMED {
        let _ = write!(text, " and {} more", all.len() - NAMED);
    }
    text
}

/// Describes a key's last write: `last written by put /a=1 by c3 at revision 7, running concurrently`.
pub(crate) fn last_written(revision: i64, writer: &Record, seen_by: &Record) -> String {
    format!(
        "last written by {} at revision {revision}, {}",
        describe(writer),
        relative(writer, seen_by)
    )
}
