//! Finds one of several simulations in a test. A child or a command skips the calls of `run` that precede its own.

use std::cell::Cell;

use mettle_reports::program;

use super::failure::EXIT_ERROR;
use super::{command, say};
use crate::job::CHILD;
use crate::process::request::NODE;

#[derive(Default)]
struct Sequence {
    runs: Cell<u32>,
    is_searching: Cell<bool>,
}

thread_local! {
    static SEQUENCE: Sequence = Sequence::default();
}

impl Drop for Sequence {
    /// Otherwise the test would succeed without having carried out its command.
    fn drop(&mut self) {
        if self.is_searching.get() {
            say("error: the test ended before it reached this simulation; run the test again");
            mettle_libc::exit_now(EXIT_ERROR);
        }
    }
}

/// Counts a simulation that can be skipped, because it returns nothing. Returns the number of earlier ones, or `None`
/// if this process was started for a later one.
pub(super) fn enter(can_skip: bool) -> Option<u32> {
    let wanted = program::arguments().and_then(|arguments| match &arguments[..] {
        [first, number, ..] if first == CHILD || first == NODE => number.to_str()?.parse().ok(),
        _ => command::earlier_runs(arguments),
    });
    SEQUENCE.with(|Sequence { runs, is_searching }| {
        let earlier = runs.replace(runs.get() + u32::from(can_skip));
        is_searching.set(can_skip && earlier < wanted.unwrap_or(0));
        (!is_searching.get()).then_some(earlier)
    })
}
