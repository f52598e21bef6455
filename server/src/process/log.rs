//! Logging to standard error. A dedicated thread writes the lines, so a slow or closed reader never blocks the server.
//! Lines are dropped when the queue is full.

use std::io::{self, IsTerminal as _};
use std::sync::{Mutex, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use tracing::level_filters::LevelFilter;
use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};

use super::log_line::LogLine;
use crate::flags::{Flags, LogFormat, LogLevel};

/// Capacity of the log queue, in lines.
const LINES_MAX: usize = 8192;

/// Maximum time to wait at exit for the queued lines to be written.
const END_WITHIN: Duration = Duration::from_secs(1);

/// The guard of the writer thread; `None` once logging has ended.
static WRITER: Mutex<Option<WorkerGuard>> = Mutex::new(None);

/// Initializes logging with the level and format in `flags`.
pub fn begin(flags: &Flags) {
    let level = match flags.log_level {
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Error | LogLevel::Panic | LogLevel::Fatal => LevelFilter::ERROR,
    };
    let builder = NonBlockingBuilder::default().buffered_lines_limit(LINES_MAX).lossy(true);
    let (lines, writer) = builder.thread_name("mettle-log").finish(io::stderr());
    *WRITER.lock().unwrap_or_else(PoisonError::into_inner) = Some(writer);
    // Ignore write errors: reporting one on the same broken stderr would panic and stop the member.
    let builder = tracing_subscriber::fmt()
        .log_internal_errors(false)
        .with_max_level(level)
        .with_writer(lines);
    match flags.log_format {
        LogFormat::Json => builder.event_format(LogLine).init(),
        LogFormat::Console => builder.with_ansi(io::stderr().is_terminal()).init(),
    }
}

/// Flushes the queued lines, waiting at most [`END_WITHIN`]. Later log lines are discarded.
pub fn end() {
    let Some(writer) = WRITER.lock().unwrap_or_else(PoisonError::into_inner).take() else { return };
    let (ended, is_over) = mpsc::channel();
    // Drop the guard on another thread: if stderr is stuck it reports that on stdout, which may block too.
    spawn_thread(move || {
        drop(writer);
        let _ = ended.send(());
    });
    let _ = is_over.recv_timeout(END_WITHIN);
}

/// Aborts the process after `time` unless it has exited by then, in case writing its last output blocks.
#[expect(clippy::disallowed_methods, reason = "exiting must not depend on the async runtime")]
pub fn end_process_within(time: Duration) {
    spawn_thread(move || {
        thread::sleep(time);
        std::process::abort();
    });
}

#[expect(clippy::disallowed_methods, reason = "exiting must not depend on the async runtime")]
fn spawn_thread(work: impl FnOnce() + Send + 'static) {
    thread::spawn(work);
}
