//! Ctrl-C and SIGTERM handling: the first signal requests a graceful stop, and the second exits at once.
//!
//! Each child has its own process group, so Ctrl-C on a terminal reaches only the parent and runs in flight can finish.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use nix::sys::signal::{SigSet, Signal};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use crate::error::HarnessError;

/// Exit code after a second signal: 128 + SIGINT, as in shells.
const INTERRUPTED: i32 = 130;

/// A flag that is set by the first Ctrl-C or SIGTERM.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Returns the process-wide flag. The first call installs the signal handlers.
    pub(crate) fn install() -> Result<Interrupt, HarnessError> {
        static INSTALLED: Mutex<Option<Interrupt>> = Mutex::new(None);
        let mut installed = INSTALLED.lock().expect("signal registration does not panic");
        if let Some(interrupt) = &*installed {
            return Ok(interrupt.clone());
        }
        let interrupt = Interrupt::registered()?;
        Ok(installed.insert(interrupt).clone())
    }

    fn registered() -> Result<Interrupt, HarnessError> {
        let requested = Arc::new(AtomicBool::new(false));
        let register_handlers = || {
            // Block the signals meanwhile: one that arrives during registration would be caught and lost.
            let signals: SigSet = [Signal::SIGINT, Signal::SIGTERM].into_iter().collect();
            signals.thread_block()?;
            for signal in [SIGINT, SIGTERM] {
                // Order matters: the shutdown handler runs first, so it sees the flag set only on the second signal.
                flag::register_conditional_shutdown(signal, INTERRUPTED, requested.clone())?;
                flag::register(signal, requested.clone())?;
            }
            signals.thread_unblock()?;
            Ok(())
        };
        register_handlers().map_err(|cause| HarnessError::NoSignals { cause })?;
        Ok(Interrupt(requested))
    }

    /// Returns whether a stop was requested.
    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
