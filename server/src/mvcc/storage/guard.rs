//! Turns a panic of the storage library into an error.
//!
//! redb verifies pages at boot and on request, not when it reads them, and a damaged page can make it panic (22 of
//! 2000 flipped bits in one experiment). The member must then stop as it does for any other damage. A panic in the
//! server's own code is a bug, not damage, and stays a panic.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, resume_unwind};

use crate::mvcc::StoreError;
use crate::probe;

thread_local! {
    static GUARDED: Cell<bool> = const { Cell::new(false) };
    /// Set by the panic hook, which alone knows a panic's location.
    static IS_OWN_PANIC: Cell<bool> = const { Cell::new(false) };
}

/// Whether a panic of redb on this thread would now be caught and become a [`StoreError`].
pub fn panics_are_caught() -> bool {
    GUARDED.get()
}

/// For a panic hook: whether this panic becomes a [`StoreError`]. Any other panic keeps unwinding.
pub fn is_damage(panic: &PanicHookInfo<'_>) -> bool {
    let sources = file!().strip_suffix("mvcc/storage/guard.rs").unwrap_or(file!());
    let is_own = panic.location().is_some_and(|at| at.file().starts_with(sources));
    IS_OWN_PANIC.set(is_own && GUARDED.get());
    GUARDED.get() && !is_own
}

/// Runs `work`. A panic of the storage library in it is an error.
pub(crate) fn guarded<T>(work: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
    let before = GUARDED.replace(true);
    // The caller counts its state as failed on any error: `work` may have changed half of it.
    let done = catch_unwind(AssertUnwindSafe(work));
    GUARDED.set(before);
    done.unwrap_or_else(|panic| {
        if IS_OWN_PANIC.get() {
            // An outer guard must let it pass too.
            IS_OWN_PANIC.set(before);
            resume_unwind(panic);
        }
        probe!("redb panicked on a damaged page");
        let message = panic
            .downcast_ref::<&str>()
            .map(ToString::to_string)
            .or_else(|| panic.downcast_ref::<String>().cloned())
            .unwrap_or_default();
        Err(StoreError::Corrupt(format!("reading or writing it panicked: {message}")))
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
