//! The panic hook, which aborts the process.

use std::time::Duration;

use super::log;

/// Time allowed for reporting a panic before the process aborts regardless.
const END_ON_PANIC_WITHIN: Duration = Duration::from_secs(2);

/// Installs a hook that aborts the process on a panic, so that the member never continues without one of its tasks.
///
/// The exception is a redb panic on a corrupt page, which becomes a store error.
pub fn end_on_panic() {
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if mettle_core::mvcc::is_damage(panic) {
            tracing::error!("redb cannot read a page: {panic}");
            return;
        }
        log::end_process_within(END_ON_PANIC_WITHIN);
        default_hook(panic);
        tracing::error!("aborting after a panic: {panic}");
        log::end();
        std::process::abort();
    }));
}
