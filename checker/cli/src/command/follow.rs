//! `--follow`: checks a history while it is being written, and reports violations as early as possible.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use mettle_check::import::Recording;
use mettle_checker::follow::{FollowOptions, Follower};
use mettle_checker::history::{History, Limits, Line, ReadError, Reader};
use mettle_checker::{Contradiction, Examination};
use nix::sys::signal::{SigSet, Signal};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use super::args::Args;
use super::checked::{Checked, Exit};
use super::progress::Progress;
use super::{print_error, print_result};

/// Poll interval at the end of a growing file.
const PAUSE: Duration = Duration::from_millis(100);
/// Number of records between checks. A smaller window reports violations sooner.
const WINDOW: usize = 1_024;

/// Follows the file named on the command line until there is a verdict.
pub(crate) fn follow(args: &Args) -> Exit {
    let usage = if args.files.len() > 1 {
        Some("--follow accepts only one history")
    } else if args.format().is_some_and(|format| format.name() != "v1") {
        Some("--follow supports only the v1 format")
    } else {
        None
    };
    if let Some(usage) = usage {
        print_error(&format!("{usage}; see --help"));
        return Exit::BadInput;
    }
    let path = &args.files[0];
    let file = path.display().to_string();
    let outcome = followed(path, args).map(|Followed { history, report, unjudged }| {
        if unjudged > 0 {
            print_error(&format!(
                "{file}: {unjudged} responses were not checked, because they refer to revisions or leases \
                 that the checker had already discarded"
            ));
        }
        (Recording::Etcd { history, skipped: 0 }, report)
    });
    let judged = Checked { file, outcome };
    print_result(args, &judged, false);
    judged.exit()
}

struct Followed {
    /// The records that the verdict cites as evidence.
    history: History,
    report: Examination,
    unjudged: u64,
}

fn followed(path: &Path, args: &Args) -> Result<Followed, ReadError> {
    let name = path.display().to_string();
    let stop = Arc::new(AtomicBool::new(false));
    let bad = |cause: String, remedy: &str| ReadError {
        file: name.clone(),
        line: None,
        cause,
        remedy: remedy.to_owned(),
    };
    interrupts(&stop).map_err(|error| {
        bad(
            format!("cannot install signal handlers: {error}"),
            "report this as a bug, and name your operating system",
        )
    })?;
    let source = Source::open(path, args.until_end, Arc::clone(&stop))
        .map_err(|error| bad(format!("cannot be opened: {error}"), "check the path"))?;
    let limits = Limits { total_bytes: u64::MAX, memory_bytes: u64::MAX, ..Limits::default() };
    let mut reader = Reader::new(name.clone(), BufReader::with_capacity(1 << 16, source), limits)?;
    let whole = args.options();
    let mettle_checker::Options { steps, lease_tolerance_ns, memory_bytes, cluster } = whole;
    let options = FollowOptions {
        steps,
        lease_tolerance_ns,
        memory_bytes,
        cluster,
        window: WINDOW,
        ..FollowOptions::default()
    };
    let mut follower =
        Follower::new(reader.origin().clone(), options).with_releases(args.releases());
    let progress = Progress::new(&name, 1, 1);
    let mut whole = false;
    while let Some(line) = reader.next_line() {
        let done = match line {
            Ok(Line::Record(record)) => follower.push(record),
            Ok(Line::CalledBefore(ns)) => follower.called_before(ns),
            Ok(Line::End) => {
                whole = true;
                break;
            }
            // The interrupt left the last line unfinished.
            Err(_) if stop.load(Ordering::Relaxed) => break,
            Err(error) => return Err(error),
        };
        let said = done.map_err(|found| wrong(&name, &found, Some(reader.line())))?;
        if said.decided {
            whole = true;
            break;
        }
        if said.records % 1_000 == 0 {
            progress.show(&format!(
                "{} records read, {} in memory, checked up to revision {}",
                said.records, said.kept, said.revision
            ));
        }
    }
    drop(progress);
    let cut = !whole && stop.load(Ordering::Relaxed);
    let report = if cut { follower.interrupt() } else { follower.finish() };
    let report = report.map_err(|found| wrong(&name, &found, None))?;
    let (origin, records) = (reader.origin().clone(), follower.evidence().to_vec());
    let history = History { origin, records };
    let report = Examination::new(report, follower.skipped());
    Ok(Followed { history, report, unjudged: follower.unjudged() })
}

fn wrong(file: &str, found: &Contradiction, line: Option<u64>) -> ReadError {
    let cause = format!("{}: {}", found.what, found.cause);
    ReadError { file: file.to_owned(), line, cause, remedy: found.remedy.to_owned() }
}

/// Installs signal handlers: the first interrupt sets `stop`, and the second exits the process.
fn interrupts(stop: &Arc<AtomicBool>) -> io::Result<()> {
    // Block the signals during registration; one that arrived in between would be caught and lost.
    let signals: SigSet = [Signal::SIGINT, Signal::SIGTERM].into_iter().collect();
    signals.thread_block()?;
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(stop))?;
        flag::register(signal, Arc::clone(stop))?;
    }
    signals.thread_unblock()?;
    Ok(())
}

/// A reader that waits for more data at the end of a growing file, like `tail -f`.
struct Source {
    bytes: Box<dyn Read>,
    grows: bool,
    stop: Arc<AtomicBool>,
    /// A channel that never receives anything, used to sleep with `recv_timeout`.
    pause: (Sender<()>, Receiver<()>),
}

impl Source {
    fn open(path: &Path, until_end: bool, stop: Arc<AtomicBool>) -> io::Result<Self> {
        let (bytes, grows): (Box<dyn Read>, bool) = if path.as_os_str() == "-" {
            (Box::new(io::stdin()), false)
        } else {
            let file = File::open(path)?;
            let kind = file.metadata()?.file_type();
            if kind.is_dir() {
                return Err(io::Error::other("--follow needs a file, not a directory"));
            }
            (Box::new(file), kind.is_file() && !until_end)
        };
        Ok(Source { bytes, grows, stop, pause: mpsc::channel() })
    }
}

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.bytes.read(buffer)?;
            if read > 0 || !self.grows || self.stop.load(Ordering::Relaxed) {
                return Ok(read);
            }
            let _ = self.pause.1.recv_timeout(PAUSE);
        }
    }
}
