//! Ends a long command early. The first Ctrl-C or SIGTERM requests a graceful stop, and the second exits at once.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

use nix::sys::signal::{SigSet, Signal};
use signal_hook::flag;

/// Exit code after a second signal: 128 + SIGINT, as in shells.
const INTERRUPTED: i32 = 130;

static REQUESTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Installs the signal handlers, once.
pub fn install() {
    static INSTALLED: OnceLock<()> = OnceLock::new();
    let register = || -> std::io::Result<()> {
        // Block the signals meanwhile: one that arrives during registration would be caught and lost.
        let signals: SigSet = [Signal::SIGINT, Signal::SIGTERM].into_iter().collect();
        signals.thread_block()?;
        for signal in [libc::SIGINT, libc::SIGTERM] {
            // Order matters: the shutdown handler runs first, so it sees the flag set only on the second signal.
            flag::register_conditional_shutdown(signal, INTERRUPTED, REQUESTED.clone())?;
            flag::register(signal, REQUESTED.clone())?;
        }
        Ok(signals.thread_unblock()?)
    };
    INSTALLED.get_or_init(|| register().expect("both signals can be handled"));
}

/// Requests a stop, as a signal does.
pub(crate) fn request() {
    REQUESTED.store(true, Ordering::Relaxed);
}

/// Returns whether a stop was requested.
pub fn is_set() -> bool {
    REQUESTED.load(Ordering::Relaxed)
}
