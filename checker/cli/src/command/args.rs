//! Command-line arguments of `mettle-check`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Parser, ValueEnum};
use mettle_check::import::{About, Format};
use mettle_check::log::{Fail, Initial, Model, Settings};
use mettle_checker::history::Limits;
use mettle_checker::{ClusterSettings, Options, Releases};
use mettle_workloads::{Assumption, Level, Promises};

use super::export::ExportFormat;

/// The `--format` value that detects the format from the file's content.
const AUTO: &str = "auto";

/// Checks recorded histories: etcd's for its guarantees, and Jepsen's for linearizability or the isolation of transactions.
///
/// Exit codes: 0 pass, 1 a guarantee is violated, 3 inconclusive ("unknown"), 4 usage or input error. With several
/// files, the most severe result applies: 1, then 4, then 3.
#[derive(Parser)]
#[command(name = "mettle-check")]
pub(crate) struct Args {
    /// Files, `-` for standard input, or directories: reports of `mettle` or of etcd's robustness
    /// tests, or Jepsen's store/. All histories below a directory are checked in turn
    #[arg(required = true, value_name = "HISTORY")]
    pub(crate) files: Vec<PathBuf>,
    /// The input format, if it cannot be detected from the content
    #[arg(long, value_parser = formats(), default_value = AUTO)]
    format: String,
    /// For Jepsen-style logs: the model [default: cas-register, or kv for gets and puts]
    #[arg(long, value_enum)]
    model: Option<Model>,
    /// The name under which the model was given.
    #[arg(skip)]
    pub(crate) model_name: Option<String>,
    /// For transactions and bank: the isolation level, such as read-committed, snapshot-isolation or serializable. The prefix
    /// strong-session- adds the order of each client, and strong- that of real time [default: strict-serializable]
    #[arg(long, value_name = "LEVEL")]
    isolation: Option<Level>,
    /// For rw-register: what may be assumed about the versions of a key, beyond what the level implies
    #[arg(long, value_delimiter = ',', value_name = "RULE", value_parser = assumptions())]
    assume: Vec<Assumption>,
    /// For map, log, set and counter: a read may miss the writes of this many milliseconds before it
    #[arg(long, value_name = "MS")]
    stale_reads_ms: Option<u64>,
    /// For those and queue: a kill may lose the writes of this many milliseconds before it
    #[arg(long, value_name = "MS")]
    lost_writes_ms: Option<u64>,
    /// For bank: the sum of all balances [default: the one that most reads have]
    #[arg(long, value_name = "SUM", allow_hyphen_values = true)]
    total: Option<i64>,
    /// For bank: a transfer may overdraw its account
    #[arg(long)]
    negative_balances: bool,
    /// For registers: the value before the first write, as EDN [default: nil]
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    initial: Option<Initial>,
    /// For registers: what :fail means for a :cas
    #[arg(long, value_enum, value_name = "MEANING", default_value_t)]
    fail: Fail,
    /// Print the result for each history as one line of JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Write a JUnit XML report with one test case per history and check
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Write a self-contained HTML timeline of the history and any violation
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Convert the history to another format instead of checking it; for etcd, PATH is a directory
    #[arg(
        long,
        num_args = 2,
        value_names = ["v1|binary|etcd", "PATH"],
        conflicts_with_all = ["json", "junit", "html"]
    )]
    export: Option<Vec<OsString>>,
    /// Check a history while it is being written, from a growing file or `-`. Stops at the first violation, at a line
    /// {"end":true}, at the end of a pipe, or on an interrupt
    #[arg(long, conflicts_with_all = ["junit", "html", "export"])]
    pub(crate) follow: bool,
    /// With --follow: stop at the current end of the file instead of waiting for more
    #[arg(long, requires = "follow")]
    pub(crate) until_end: bool,
    /// Maximum number of search steps; beyond that the verdict is "unknown"
    #[arg(long, default_value_t = Options::default().steps)]
    steps: u64,
    /// Memory budget per history, in megabytes. If it is exceeded, reading fails (exit 4), checking reports "unknown",
    /// or the HTML page is not written
    #[arg(
        long,
        value_name = "MB",
        default_value_t = Options::default().memory_bytes >> 20,
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    memory: u64,
    /// How much earlier than its TTL a lease may expire, in milliseconds
    #[arg(long, default_value_t = Options::default().lease_tolerance_ns / 1_000_000)]
    lease_tolerance_ms: u64,
    /// The recorded cluster's --max-txn-ops setting
    #[arg(long, default_value_t = ClusterSettings::default().max_txn_ops)]
    max_txn_ops: usize,
    /// The recorded cluster's --max-request-bytes setting
    #[arg(long, default_value_t = ClusterSettings::default().max_request_bytes)]
    max_request_bytes: u64,
    /// Errors to accept as legitimate, because the recorded cluster has auth, a quota, or a corrupt member
    #[arg(long, value_delimiter = ',', value_name = "REFUSAL")]
    believe: Vec<Believe>,
    /// The release of etcd that was recorded, such as 3.7.1. Its known deviations are excused, and counted [default: that
    /// in a simulator's history, or else 3.7]
    #[arg(long, value_name = "VERSION", value_parser = releases)]
    pub(crate) server_release: Option<Releases>,
    /// Members were replaced during the recording, so the member id behind an address may change
    #[arg(long)]
    replaced: bool,
    /// The history contains every lease grant, so a lease without a recorded grant does not exist
    #[arg(long)]
    every_grant: bool,
    /// The recorded cluster's election timeout, by which a new leader extends every lease
    #[arg(long, default_value_t = ClusterSettings::default().election_timeout_ms)]
    election_timeout_ms: u64,
}

/// A cluster condition that makes certain errors legitimate.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Believe {
    Auth,
    Quota,
    Corrupt,
}

impl Args {
    /// Returns the requested format, or `None` to detect it from the content.
    pub(crate) fn format(&self) -> Option<Format> {
        Format::named(&self.format)
    }

    /// Returns the settings for reading Jepsen-style logs.
    pub(crate) fn settings(&self) -> Settings {
        Settings { model: self.model, initial: self.initial.clone(), fail: self.fail }
    }

    /// Returns the linearizable model that `--model` may also mean, and an unambiguous name of the chosen one.
    pub(crate) fn stricter_model(&self) -> Option<(Model, &'static str)> {
        // A linearizable object has no weaker promises, so with one the meaning is clear.
        let name = self
            .model_name
            .as_deref()
            .filter(|_| self.stale_reads_ms.or(self.lost_writes_ms).is_none())?;
        match name {
            "set" => Some((Model::LinearizableSet, "set-full")),
            "queue" => Some((Model::FifoQueue, "total-queue")),
            _ => None,
        }
    }

    /// Returns what the recorded system promises.
    pub(crate) fn promises(&self) -> Promises {
        Promises {
            isolation: self.isolation,
            assumptions: self.assume.clone(),
            stale_reads_ns: self.stale_reads_ms.map(|ms| ms.saturating_mul(1_000_000)),
            lost_writes_ns: self.lost_writes_ms.map(|ms| ms.saturating_mul(1_000_000)),
            total: self.total,
            allows_negative_balances: self.negative_balances,
        }
    }

    /// Names an option that the model would ignore.
    pub(crate) fn misfit(&self) -> Option<String> {
        let workload = self.model.and_then(Model::workload);
        if workload.is_some() && self.initial.is_some() {
            return Some("--initial applies only to plain registers".to_owned());
        }
        let (promise, _) = self.promises().misfits(workload).next()?;
        let flag = if promise.contains('_') {
            promise.replace('_', "-") + "-ms"
        } else {
            promise.to_owned()
        };
        let fits = |model: &&Model| {
            self.promises().misfits(model.workload()).all(|(other, _)| other != promise)
        };
        let models: Vec<String> =
            Model::value_variants().iter().filter(fits).map(|model| model.name()).collect();
        Some(format!("--{flag} needs --model {}", models.join(" or ")))
    }

    /// Returns the output format and path, if `--export` was given.
    pub(crate) fn export(&self) -> Result<Option<(ExportFormat, &Path)>, String> {
        let Some([form, path]) = self.export.as_deref() else { return Ok(None) };
        if self.files.len() > 1 {
            return Err("--export accepts only one history".to_owned());
        }
        let word = form.to_string_lossy();
        let form = ExportFormat::named(&word).ok_or_else(|| {
            format!("unknown --export format {word:?}: expected v1, binary or etcd")
        })?;
        Ok(Some((form, Path::new(path))))
    }

    /// Returns the checker's resource limits and the recorded cluster's settings.
    pub(crate) fn options(&self) -> Options {
        let lease_tolerance_ns = self.lease_tolerance_ms.saturating_mul(1_000_000);
        let memory_bytes = self.memory.saturating_mul(1 << 20);
        let believe = |refusal| self.believe.contains(&refusal);
        let cluster = ClusterSettings {
            max_txn_ops: self.max_txn_ops,
            max_request_bytes: self.max_request_bytes,
            auth: believe(Believe::Auth),
            quota: believe(Believe::Quota),
            corrupt: believe(Believe::Corrupt),
            replaced: self.replaced,
            every_grant: self.every_grant,
            election_timeout_ms: self.election_timeout_ms,
            catches_up_first: false,
        };
        Options { steps: self.steps, lease_tolerance_ns, memory_bytes, cluster }
    }

    /// Returns the warning for an HTML page that was skipped because it exceeds the memory budget.
    pub(crate) fn no_page(&self, path: &Path, needed: u64) -> String {
        let (needed, allowed) = (needed.div_ceil(1 << 20), self.memory);
        format!(
            "{}: not written: the page needs {needed} MB, but the limit is {allowed} MB; the \
             verdict is unaffected; use --memory {needed} to write the page",
            path.display()
        )
    }

    /// Returns the size limits for reading a history.
    pub(crate) fn limits(&self) -> Limits {
        let memory_bytes = self.options().memory_bytes;
        let most = Limits::default();
        Limits { line_bytes: most.line_bytes.min(memory_bytes / 4), memory_bytes, ..most }
    }

    /// Returns the releases for a history that names none. It may come from the newest, so that must not fail.
    pub(crate) fn releases(&self) -> Releases {
        self.server_release.clone().or_else(|| Releases::all("3.7")).unwrap_or_default()
    }
}

fn releases(version: &str) -> Result<Releases, &'static str> {
    Releases::all(version).ok_or("expected a version such as 3.7.1")
}

/// Returns the parser for `--format`, which accepts `auto` and each format's name.
fn formats() -> PossibleValuesParser {
    let auto = PossibleValue::new(AUTO).help("Detect the format from the content");
    let format = |about: About| PossibleValue::new(about.name).help(about.help);
    std::iter::once(auto)
        .chain(Format::all().map(|one| format(one.about())))
        .collect::<Vec<_>>()
        .into()
}

fn assumptions() -> impl TypedValueParser<Value = Assumption> {
    PossibleValuesParser::new(Assumption::NAMES.iter().map(|(name, _)| name))
        .try_map(|name| name.parse::<Assumption>())
}
