//! The captured output of all processes, and the observer of their events.

use std::collections::BTreeMap;
use std::sync::Mutex;

use mettle_kernel::{Event, Notice};
use mettle_world::host::Host;

use super::{end, locked, now_ns};
use crate::outcome::{Escape, Exit, LogLine};

/// Maximum size of the captured output, in bytes. The oldest half is dropped beyond it.
const LOG_BYTES_MAX: usize = 8 << 20;

/// Maximum size of a host's output in one simulated second, counted as in the log.
const BYTES_PER_SECOND_MAX: usize = 64 << 20;

/// Is told of each event and exit at once. It runs inside the kernel, and so must not call the world.
type Observer = Box<dyn FnMut(Host, Result<Event, Exit>) + Send>;

/// The same for what a process prints.
type Reader = Box<dyn FnMut(Host, &str) + Send>;

/// The same for the notices of commands.
type Listener = Box<dyn FnMut(Host, Notice<'_>) + Send>;

pub(crate) static LISTENER: Mutex<Option<Listener>> = Mutex::new(None);
static READER: Mutex<Option<Reader>> = Mutex::new(None);
static OBSERVER: Mutex<Option<Observer>> = Mutex::new(None);
/// For each host, the last simulated second in which it printed, and how many bytes.
static PRINTED: Mutex<BTreeMap<Host, (u64, usize)>> = Mutex::new(BTreeMap::new());
/// The lines, and their size in bytes.
static LOG: Mutex<(Vec<LogLine>, usize)> = Mutex::new((Vec::new(), 0));

pub(crate) fn set_observer(observer: Observer) {
    *locked(&OBSERVER) = Some(observer);
}

pub(crate) fn set_reader(reader: Reader) {
    *locked(&READER) = Some(reader);
}

/// Handles what a process has written to its standard output or error.
pub(super) fn print(host: Host, text: String) {
    if is_flooding(host, &text) {
        let mib = BYTES_PER_SECOND_MAX >> 20;
        let reason =
            format!("it printed more than {mib} MiB within a simulated second: make it log less");
        end(Err(Escape { host: Some(host), ..Escape::new(reason) }));
    }
    if let Some(reader) = &mut *locked(&READER) {
        reader(host, &text);
    }
    log(host, text);
}

fn is_flooding(host: Host, text: &str) -> bool {
    let second = now_ns() / 1_000_000_000;
    let mut printed = locked(&PRINTED);
    let (counted_second, bytes) = printed.entry(host).or_default();
    if std::mem::replace(counted_second, second) != second {
        *bytes = 0;
    }
    *bytes += text.len() + size_of::<LogLine>();
    *bytes > BYTES_PER_SECOND_MAX
}

pub(super) fn report(host: Host, event: Result<Event, Exit>) {
    if let Some(observer) = &mut *locked(&OBSERVER) {
        observer(host, event);
    }
}

pub(super) fn log(host: Host, text: String) {
    let (lines, bytes) = &mut *locked(&LOG);
    let line = LogLine { at_ns: now_ns(), host, text };
    let size = |line: &LogLine| line.text.len() + size_of::<LogLine>();
    *bytes += size(&line);
    lines.push(line);
    if *bytes > LOG_BYTES_MAX {
        *bytes -= lines.drain(..lines.len().div_ceil(2)).map(|line| size(&line)).sum::<usize>();
        let at_ns = lines.first().map_or_else(now_ns, |first| first.at_ns);
        let text = "WARN: the log passed 8 MiB, so all hosts' earlier output is dropped\n".into();
        let warning = LogLine { at_ns, host, text };
        *bytes += size(&warning);
        lines.insert(0, warning);
    }
}

pub(crate) fn take_log() -> Vec<LogLine> {
    std::mem::take(&mut *locked(&LOG)).0
}
