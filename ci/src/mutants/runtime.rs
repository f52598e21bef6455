//! The module `mutant` of the rewritten server. `METTLE_MUTANT` selects the mutant of a run.
//!
//! Each site also reports, as a probe, the first time that it is reached and the first time that its mutant differs.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU8, Ordering};

use crate::probe::{is_member, reached};

static CHOSEN: LazyLock<Option<usize>> =
    LazyLock::new(|| std::env::var("METTLE_MUTANT").ok()?.parse().ok());

/// What each site has reported: 0 for nothing, 1 for reached, 2 for different.
static REPORTED: [AtomicU8; 1 << 14] = [const { AtomicU8::new(0) }; 1 << 14];

pub(crate) fn is_on(id: usize, differs: bool) -> bool {
    let (level, is_chosen) = (1 + u8::from(differs), differs && *CHOSEN == Some(id));
    let is_new = REPORTED[id].load(Ordering::Relaxed) < level;
    // The checks also use the server's code, to read a WAL for example, and need the original.
    if !(is_new || is_chosen) || !is_member() {
        return false;
    }
    if is_new {
        REPORTED[id].store(level, Ordering::Relaxed);
        reached(format!("mutant {id} {}", if differs { "differs" } else { "reached" }).leak());
    }
    is_chosen
}

pub(crate) fn choose<T: PartialEq>(id: usize, original: T, mutated: T) -> T {
    if is_on(id, original != mutated) { mutated } else { original }
}

pub(crate) fn negate(id: usize, original: bool) -> bool {
    original != is_on(id, true)
}
