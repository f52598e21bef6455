//! Ctrl-C and SIGTERM handling: the first signal requests a graceful stop, and the second exits at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A flag that is set by the first Ctrl-C or SIGTERM. The default one is never set.
#[derive(Clone, Debug, Default)]
pub struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Returns the process-wide flag. The first call installs the signal handlers.
    #[cfg(feature = "signal-hook")]
    pub fn install() -> std::io::Result<Interrupt> {
        use nix::sys::signal::{SigSet, Signal};
        use signal_hook::flag;

        /// Exit code after a second signal: 128 + SIGINT, as in shells.
        const INTERRUPTED: i32 = 130;
        static INSTALLED: std::sync::Mutex<Option<Interrupt>> = std::sync::Mutex::new(None);

        let mut installed = INSTALLED.lock().expect("signal registration does not panic");
        if let Some(interrupt) = &*installed {
            return Ok(interrupt.clone());
        }
        let requested = Arc::new(AtomicBool::new(false));
        // Block the signals meanwhile: one that arrives during registration would be caught and lost.
        let signals: SigSet = [Signal::SIGINT, Signal::SIGTERM].into_iter().collect();
        signals.thread_block()?;
        for signal in [libc::SIGINT, libc::SIGTERM] {
            // Order matters: the shutdown handler runs first, so it sees the flag set only on the second signal.
            flag::register_conditional_shutdown(signal, INTERRUPTED, requested.clone())?;
            flag::register(signal, requested.clone())?;
        }
        signals.thread_unblock()?;
        Ok(installed.insert(Interrupt(requested)).clone())
    }

    /// Returns whether a stop was requested.
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
