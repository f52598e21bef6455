//! Reads histories in all supported formats. To add a format, implement [`Importer`] in a new module and list it in
//! [`FORMATS`].

mod binary;
mod directory;
pub(crate) mod etcd;
mod format;
mod jepsen;
mod knossos;
mod porcupine;
mod read;
mod source;
mod v1;

pub use directory::histories;
pub use etcd::read_report;
pub use format::{About, Format};
pub use read::{open, open_from, open_with_context, read, read_from};

pub use crate::log::Logged;
use crate::log::{Event, Log, Operations, Refusal, Settings, workload};
use format::Importer;
use mettle_checker::history::{History, ReadError};
use mettle_search::append::AppendOp;
use mettle_search::register::RegisterOp;

/// All formats, in detection order.
const FORMATS: [&dyn Importer; 6] = [
    &v1::V1,
    &binary::Binary,
    &etcd::Etcd,
    &jepsen::Jepsen,
    &porcupine::Porcupine,
    &knossos::Knossos,
];

/// A parsed history, ready to be checked.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "there is one for each file")]
pub enum Recording {
    /// A history of etcd operations and watches.
    Etcd {
        /// The history's records.
        history: History,
        /// Number of operations that were skipped because they do not involve keys.
        skipped: u64,
    },
    /// A Jepsen-style log.
    Log(Log),
}

impl Recording {
    fn of_events(file: &str, events: &[Event], settings: &Settings) -> Result<Self, ReadError> {
        if let Some(mut reader) = workload::Reader::new(settings) {
            let pushed = events.iter().try_for_each(|event| reader.push(event.clone()));
            pushed.map_err(|refusal| refused(file, refusal))?;
            return Recording::of_workload(file, reader);
        }
        if events.is_empty() {
            return Err(no_operations(file));
        }
        Log::new(events, settings).map(Recording::Log).map_err(|refusal| refused(file, refusal))
    }

    fn of_workload(file: &str, reader: workload::Reader) -> Result<Self, ReadError> {
        let log = reader.finish().map_err(|refusal| refused(file, refusal))?;
        if log.len() == 0 { Err(no_operations(file)) } else { Ok(Recording::Log(log)) }
    }

    /// Returns the number of records or operations.
    pub fn len(&self) -> usize {
        match self {
            Recording::Etcd { history, .. } => history.records.len(),
            Recording::Log(log) => log.len(),
        }
    }

    /// Returns whether there are no records or operations.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of entries in the file that are neither checked nor displayed.
    pub fn skipped(&self) -> u64 {
        match self {
            Recording::Etcd { skipped, .. } => *skipped,
            Recording::Log(log) => log.skipped,
        }
    }

    fn into_input(self, file: &str) -> Result<Input, ReadError> {
        let log = match self {
            Recording::Etcd { history, .. } => return Ok(Input::KeySpace(history)),
            Recording::Log(log) => log,
        };
        match log.operations {
            Operations::Register(all, None) if log.is_keyed => Ok(Input::Registers(all)),
            Operations::Register(all, None) => {
                Ok(Input::Register(all.into_iter().map(|(_, logged)| logged).collect()))
            }
            Operations::Strings(all) => Ok(Input::Strings(all)),
            _ => Err(bad(
                file,
                None,
                "cannot be represented as an `Input`",
                "read it with `import::open`",
            )),
        }
    }
}

/// A history reduced to its operations. Supports only etcd, register and string histories; [`Recording`] supports all.
#[derive(Clone, Debug)]
pub enum Input {
    /// A history of etcd operations and watches.
    KeySpace(History),
    /// Operations on one register.
    Register(Vec<Logged<RegisterOp>>),
    /// Operations on registers, each with its key.
    Registers(Vec<(String, Logged<RegisterOp>)>),
    /// Operations on strings, each with its key.
    Strings(Vec<(String, Logged<AppendOp>)>),
}

impl Input {
    /// Returns the number of records or operations.
    pub fn len(&self) -> usize {
        match self {
            Input::KeySpace(history) => history.records.len(),
            Input::Register(operations) => operations.len(),
            Input::Registers(operations) => operations.len(),
            Input::Strings(operations) => operations.len(),
        }
    }

    /// Returns whether there are no records or operations.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The advice shown for input that is in no supported format.
const NO_HISTORY: &str = "pass a recorded history; --help lists the formats (--format)";

/// Builds a read error for a file, optionally at a specific line.
pub(crate) fn bad(
    file: &str,
    line: Option<u64>,
    cause: impl Into<String>,
    remedy: &str,
) -> ReadError {
    ReadError { file: file.to_owned(), line, cause: cause.into(), remedy: remedy.to_owned() }
}

fn refused(file: &str, Refusal { line, cause, remedy }: Refusal) -> ReadError {
    bad(file, Some(line), cause, &remedy)
}

fn no_operations(file: &str) -> ReadError {
    bad(file, None, "contains no operations", "check that the format is correct (--format)")
}
