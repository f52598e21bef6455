//! Converts logs of string gets, puts and appends, as in porcupine's key-value tests. A missing key reads as `""`.

use mettle_checker::anomaly::{NOT_LINEARIZABLE, STALE_READ};
use mettle_checker::history::Outcome;
use mettle_search::Call;
use mettle_search::append::{Append, AppendOp, ReadValue, Text};

use super::Keyed;
use super::pairs::{Pair, Refusal};
use super::search::Explained;
use crate::edn::Edn;

/// Maximum number of characters kept from the end of a string.
const TAIL: usize = 24;

/// Whether all operations are gets, and puts or appends of strings.
pub(super) fn fits(pairs: &[Pair<'_>]) -> bool {
    pairs.iter().all(|pair| match pair.name() {
        "put" | "append" => matches!(pair.argument(), Edn::Text(_)),
        name => name == "get",
    })
}

pub(super) fn convert(pairs: &[Pair<'_>]) -> Result<Keyed<AppendOp>, Refusal> {
    let mut all = Vec::new();
    for pair in pairs {
        let value = match (pair.name(), pair.outcome()) {
            (_, Outcome::Fail) | ("get", Outcome::Unknown) => continue,
            ("get", _) => pair.output,
            _ => pair.argument(),
        };
        let text = match value {
            Edn::Text(text) => text,
            Edn::Nil => "",
            _ => {
                return Err(pair.refuse(
                    "read a value that is not a string",
                    "all values of this log are strings",
                ));
            }
        };
        let op = match pair.name() {
            "get" => AppendOp::Get(ReadValue::of(text)),
            "put" => AppendOp::Put(Text::of(text)),
            _ => AppendOp::Append(Text::of(text)),
        };
        let (key, mut logged) = pair.keyed(op);
        logged.text = Some(tail(text));
        all.push((key, logged));
    }
    Ok(all)
}

fn tail(text: &str) -> Box<str> {
    match text.char_indices().rev().nth(TAIL) {
        Some((from, last)) => format!("…{}", &text[from + last.len_utf8()..]).into(),
        None => text.into(),
    }
}

impl Explained for Append {
    fn starts(&self, _: &[Call<AppendOp>]) -> Vec<Append> {
        vec![Append]
    }

    fn anomaly(&self, calls: &[Call<AppendOp>], ops: &[usize]) -> &'static str {
        match ops {
            [_] => "inconsistent read",
            [.., last] if matches!(calls[*last].op, AppendOp::Get(_)) => STALE_READ,
            _ => NOT_LINEARIZABLE,
        }
    }
}
