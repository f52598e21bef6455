//! What a panic does to the process.

use std::time::Duration;

use super::log;

/// A panic is told within this time, or not at all.
const END_ON_PANIC_WITHIN: Duration = Duration::from_secs(2);

/// A panic ends the process: whatever the panicking task held, nobody shall go on without it.
///
/// But for one of redb on a damaged page, which becomes an error of the state.
pub fn end_on_panic() {
    let say = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if crate::mvcc::is_damage(panic) {
            tracing::error!("redb cannot read a page: {panic}");
            return;
        }
        log::end_process_within(END_ON_PANIC_WITHIN);
        say(panic);
        tracing::error!("a panic ends the member: {panic}");
        log::end();
        std::process::abort();
    }));
}
