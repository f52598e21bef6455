//! Logging to standard error, or to `--log-outputs`. A dedicated thread writes the lines, so a slow or closed reader
//! never blocks the server. Lines are dropped when the queue is full.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Mutex, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

use tracing::level_filters::LevelFilter;
use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};

use super::log_file::{RotatingFile, append_to};
use super::log_line::LogLine;
use crate::flags::{Flags, LogFormat, LogLevel};

/// Capacity of the log queue, in lines.
const LINES_MAX: usize = 8192;

/// Maximum time to wait at exit for the queued lines to be written.
const END_WITHIN: Duration = Duration::from_secs(1);

/// The guard of the writer thread; `None` once logging has ended.
static WRITER: Mutex<Option<WorkerGuard>> = Mutex::new(None);

/// Writes to every output, even if another one fails.
struct Outputs(Vec<Box<dyn Write + Send>>);

impl Write for Outputs {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        for output in &mut self.0 {
            let _ = output.write_all(line).and_then(|()| output.flush());
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Initializes logging with the outputs, level and format in `flags`.
///
/// # Errors
/// Returns a message if a file cannot be opened, or the rotation settings are invalid.
pub fn open(flags: &Flags) -> Result<(), String> {
    let (mut warnings, mut cleaners) = (Vec::new(), Vec::new());
    let rotation = flags.log_rotation.settings(&mut warnings).map_err(|error| error.to_string())?;
    let mut open = |name: &str| -> io::Result<Box<dyn Write + Send>> {
        let path = Path::new(name);
        Ok(match (name, rotation) {
            // systemd connects standard error to the journal.
            ("" | "default" | "stderr" | "systemd/journal", _) => Box::new(io::stderr()),
            ("stdout", _) => Box::new(io::stdout()),
            // A device or a pipe must not be renamed.
            (_, Some(rotation)) if path.is_file() || !path.exists() => {
                let (file, cleaner) = RotatingFile::open(path, rotation)?;
                cleaners.push(cleaner);
                Box::new(file)
            }
            _ => Box::new(append_to(path)?),
        })
    };
    let names: BTreeSet<_> = flags.log_outputs.iter().collect();
    let outputs = names
        .into_iter()
        .map(|name| open(name).map_err(|error| format!("--log-outputs {name:?}: {error}")))
        .collect::<Result<_, _>>()?;
    let is_default = flags.log_outputs.iter().all(|name| name == "default" || name == "stderr");
    start(flags.log_level, flags.log_format, Outputs(outputs), is_default && stderr_has_colours());
    if rotation.is_some() && cleaners.is_empty() {
        tracing::warn!("--enable-log-rotation has no effect: --log-outputs names no regular file");
    }
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    cleaners.into_iter().for_each(spawn_thread);
    Ok(())
}

/// Initializes logging to standard error, with the level and format in `flags`.
pub fn begin(flags: &Flags) {
    to_stderr(flags.log_level, flags.log_format);
}

pub(crate) fn to_stderr(level: LogLevel, format: LogFormat) {
    start(level, format, Outputs(vec![Box::new(io::stderr())]), stderr_has_colours());
}

fn stderr_has_colours() -> bool {
    anstream::AutoStream::choice(&io::stderr()) != anstream::ColorChoice::Never
}

fn start(level: LogLevel, format: LogFormat, outputs: Outputs, has_colours: bool) {
    let level = match level {
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Error | LogLevel::Panic | LogLevel::Fatal => LevelFilter::ERROR,
    };
    let builder = NonBlockingBuilder::default().buffered_lines_limit(LINES_MAX).lossy(true);
    let (lines, writer) = builder.thread_name("mettle-log").finish(outputs);
    *WRITER.lock().unwrap_or_else(PoisonError::into_inner) = Some(writer);
    // Ignore write errors: reporting one on the same broken stderr would panic and stop the member.
    let builder = tracing_subscriber::fmt()
        .log_internal_errors(false)
        .with_max_level(level)
        .with_writer(lines);
    match format {
        LogFormat::Json => builder.event_format(LogLine).init(),
        LogFormat::Console => builder.with_ansi(has_colours).init(),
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
pub(crate) fn end_process_within(time: Duration) {
    spawn_thread(move || {
        thread::sleep(time);
        std::process::abort();
    });
}

#[expect(clippy::disallowed_methods, reason = "logging must not depend on the async runtime")]
fn spawn_thread(work: impl FnOnce() + Send + 'static) {
    thread::spawn(work);
}
