//! Listens for SIGTERM and SIGINT. A signal is remembered whenever it arrives, even while the member is restarting.

use std::io;
use std::thread;

use real_tokio::runtime::Builder;
use real_tokio::signal::unix::{SignalKind, signal};
use real_tokio::sync::watch;

/// A handle that reports whether the process has received a stop signal.
#[derive(Clone, Debug)]
pub struct Stop(watch::Receiver<bool>);

impl Stop {
    /// Starts listening for signals on a dedicated thread.
    ///
    /// # Errors
    /// When a signal handler cannot be installed.
    #[expect(
        clippy::disallowed_methods,
        reason = "signal handling must not depend on the member's runtime"
    )]
    pub fn listen() -> io::Result<Stop> {
        let runtime = Builder::new_current_thread().enable_io().build()?;
        let inside = runtime.enter();
        let heard = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
        // Ignore these signals, as Go programs do, because some scripts broadcast them. Registering a listener disables
        // their default action, which is to kill the process.
        let ignored =
            [SignalKind::user_defined1(), SignalKind::user_defined2(), SignalKind::alarm()];
        let ignored = ignored.map(|kind| signal(kind).ok());
        drop(inside);
        let (asked, is_asked) = watch::channel(false);
        thread::Builder::new().name("mettle-signals".to_owned()).spawn(move || {
            runtime.block_on(async move {
                let ((mut term, mut int), _ignored) = (heard, ignored);
                real_tokio::select! {
                    biased;
                    _ = term.recv() => {}
                    _ = int.recv() => {}
                }
                asked.send_replace(true);
                std::future::pending::<()>().await;
            });
        })?;
        Ok(Stop(is_asked))
    }

    /// Waits for a stop signal.
    pub async fn wait(mut self) {
        if self.0.wait_for(|is_asked| *is_asked).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns whether a stop signal has arrived.
    pub fn is_asked(&self) -> bool {
        *self.0.borrow()
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[tokio::test]
    async fn a_signal_is_remembered_without_a_waiter() {
        let stop = Stop::listen().unwrap();
        assert!(!stop.is_asked());
        let own = std::process::id().to_string();
        for signal in ["-USR1", "-TERM"] {
            assert!(Command::new("kill").args([signal, &own]).status().unwrap().success());
        }
        stop.clone().wait().await;
        assert!(stop.is_asked());
    }
}
