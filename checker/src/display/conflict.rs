//! Describes a set of operations that cannot be linearized.

use std::fmt::Write as _;

use super::row::Row;
use super::{count, who};
use crate::history::Outcome;

/// The maximum number of operations to list; the latest ones are kept.
const NAMED: usize = 8;

/// Formats `no sequential order explains 2 operations, …: write 1 by c5, then read by c11 (2)`. `rows` must be
/// sorted by call time. If `anywhere` is set, the message adds that this holds for any initial state.
pub fn together(rows: &[&Row], anywhere: bool) -> String {
    let before = if anywhere { "from any initial state, " } else { "" };
    let mut text = format!(
        "no sequential order explains {}, {before}regardless of which other writes took effect: ",
        count(rows.len(), "operation")
    );
    let mut returned: Option<u64> = None;
    let more = rows.len().saturating_sub(NAMED);
    if more > 0 {
        let _ = write!(text, "{more} operations, then ");
    }
    for (place, row) in rows[more..].iter().enumerate() {
        if place > 0 {
            let after = returned.is_some_and(|returned| returned < row.call);
            text.push_str(if after { ", then " } else { ", concurrently " });
        }
        text.push_str(&one(row));
        returned = Some(returned.unwrap_or(0).max(row.returned.unwrap_or(u64::MAX)));
    }
    text
}

/// Formats one operation with its result: `read by c11 (2)`.
fn one(row: &Row) -> String {
    let said = row.outcome == Outcome::Ok && row.say != "done";
    let answer = if said { format!(" ({})", row.answer()) } else { String::new() };
    format!("{} by {}{answer}", row.ask, who(row.process))
}
