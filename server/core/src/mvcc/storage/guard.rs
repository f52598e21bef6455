//! Converts panics in the storage library into errors.
//!
//! redb verifies pages at startup and on request, but not on each read, so a corrupt page can make it panic (22 of 2000
//! bit flips did in one experiment). The member must then stop as it does for any other corruption. A panic in the
//! server's own code is a bug, not corruption, and is not caught.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, resume_unwind};

use crate::mvcc::StoreError;
use crate::probe;

thread_local! {
    static GUARDED: Cell<bool> = const { Cell::new(false) };
    /// Whether the panic came from this crate. Set by the panic hook, because only the hook sees the location.
    static IS_OWN_PANIC: Cell<bool> = const { Cell::new(false) };
}

/// Returns whether a redb panic on this thread would now be caught and converted to a [`StoreError`].
pub fn panics_are_caught() -> bool {
    GUARDED.get()
}

/// Returns whether this panic will be converted to a [`StoreError`]. The panic hook must call this.
pub fn is_damage(panic: &PanicHookInfo<'_>) -> bool {
    let sources = file!().strip_suffix("mvcc/storage/guard.rs").unwrap_or(file!());
    let is_own = panic.location().is_some_and(|at| at.file().starts_with(sources));
    IS_OWN_PANIC.set(is_own && GUARDED.get());
    GUARDED.get() && !is_own
}

/// Runs `work`, converting a panic in the storage library to [`StoreError::Corrupt`].
pub fn guarded<T>(work: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
    let before = GUARDED.replace(true);
    // Unwind safety: after any error, the caller treats its possibly half-updated state as failed.
    let done = catch_unwind(AssertUnwindSafe(work));
    GUARDED.set(before);
    done.unwrap_or_else(|panic| {
        if IS_OWN_PANIC.get() {
            // An enclosing guard must rethrow it too.
            IS_OWN_PANIC.set(before);
            resume_unwind(panic);
        }
        probe!("redb panicked on a damaged page");
        let message = panic
            .downcast_ref::<&str>()
            .map(ToString::to_string)
            .or_else(|| panic.downcast_ref::<String>().cloned())
            .unwrap_or_default();
        Err(StoreError::Corrupt(format!("the storage backend panicked: {message}")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_panic_outside_the_server_counts_as_damage() {
        let default = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            // The hook is shared with the tests on other threads.
            let is_this_test =
                std::thread::current().name().is_some_and(|it| it.ends_with("as_damage"));
            if !(is_this_test && is_damage(panic)) {
                default(panic);
            }
        }));
        let own = catch_unwind(|| guarded(|| guarded::<()>(|| panic!("a bug"))));
        assert!(own.is_err(), "{own:?}");
        // `Bytes::slice` panics with a location in its own crate.
        let foreign = guarded(|| Ok(bytes::Bytes::new().slice(1..2)));
        assert!(matches!(foreign, Err(StoreError::Corrupt(_))), "{foreign:?}");
    }
}
