//! The module `mutant` of each rewritten crate. `METTLE_MUTANT` selects the mutant of a run.
//!
//! Each site also reports the first time that it is reached and the first time that its mutant differs.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

#[cfg(madsim)]
use mettle_platform::hook::mutation;

/// In a unit test a mutant always acts. Reports go to stderr, past the test harness's capture.
#[cfg(not(madsim))]
fn mutation(report: Option<&'static str>) -> bool {
    if let Some(report) = report.filter(|_| CHOSEN.is_none()) {
        let _ = std::io::Write::write_all(&mut std::io::stderr(), format!("\n{report}\n").as_bytes());
    }
    true
}

static CHOSEN: LazyLock<Option<usize>> =
    LazyLock::new(|| std::env::var("METTLE_MUTANT").ok()?.parse().ok());

/// What each site has reported: 0 for nothing, 1 for reached, 2 for different.
static REPORTED: [AtomicU8; 1 << 14] = [const { AtomicU8::new(0) }; 1 << 14];

/// Whether the chosen mutant has just replaced the left operand of `&&` or `||`.
static IS_LEFT_CHANGED: AtomicBool = AtomicBool::new(false);

pub(crate) fn is_on(id: usize, differs: bool) -> bool {
    let level = 1 + u8::from(differs);
    if REPORTED[id].load(Ordering::Relaxed) < level {
        // The checks also use the server's code, to read a WAL for example, and need the original.
        if !mutation(None) {
            return false;
        }
        REPORTED[id].store(level, Ordering::Relaxed);
        mutation(Some(format!("mutant {id} {}", if differs { "differs" } else { "reached" }).leak()));
    }
    differs && *CHOSEN == Some(id) && mutation(None)
}

pub(crate) fn choose<T: PartialEq>(id: usize, original: T, mutated: T) -> T {
    if is_on(id, original != mutated) { mutated } else { original }
}

pub(crate) fn negate(id: usize, original: bool) -> bool {
    original != is_on(id, true)
}

/// Replaces a left operand by the value that makes the right one decide.
pub(crate) fn left(id: usize, original: bool, neutral: bool) -> bool {
    let value = choose(id, original, neutral);
    if value != original {
        IS_LEFT_CHANGED.store(true, Ordering::Relaxed);
    }
    value
}

/// Reports whether a replaced left operand changed the result. A clean run cannot tell, as it skips the right one.
pub(crate) fn whole(id: usize, result: bool, neutral: bool) -> bool {
    if *CHOSEN == Some(id) && IS_LEFT_CHANGED.swap(false, Ordering::Relaxed) {
        mutation(Some(if result == neutral { "mutant decided" } else { "mutant masked" }));
    }
    result
}
