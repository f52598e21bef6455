//! Turns a write beyond `ulimit -f` into an error that can be reported. By default SIGXFSZ kills the process silently.

use std::io;

use real_tokio::runtime::Builder;
use real_tokio::signal::unix::{SignalKind, signal};
use rustix::process::Signal;

/// Ignores SIGXFSZ for the rest of the process, so that such a write fails with `EFBIG`.
pub fn ignore_signal() -> io::Result<()> {
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let _inside = runtime.enter();
    // tokio never removes a handler, even when the listener and the runtime are gone.
    signal(SignalKind::from_raw(Signal::XFSZ.as_raw())).map(drop)
}

#[cfg(test)]
mod tests {
    use rustix::process::{getpid, kill_process};

    use super::*;

    #[test]
    fn the_process_survives_sigxfsz() {
        ignore_signal().unwrap();
        kill_process(getpid(), Signal::XFSZ).unwrap();
    }
}
