//! The names of the checks, and what a test allows.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::file::read_text;
use mettle_scenarios::time::SECOND;
use serde::{Deserialize, Serialize};

pub use mettle_world::disk::Profile as FileSystem;

use crate::promises::Promised;

/// The file of a report that has its [`Rules`].
pub(crate) const FILE: &str = "options.json";

pub(crate) const NO_PANIC: &str = "no_panic";
pub(crate) const NO_ERROR: &str = "no_error";
pub(crate) const NO_EXIT: &str = "no_exit";
pub(crate) const NO_HANG: &str = "no_hang";
/// It is no check, because an escape leaves no verdict. But a test can waive it like one.
pub(crate) const NO_ESCAPE: &str = "no_escape";
pub(crate) const CONVERGE: &str = "converge";
pub(crate) const GRACEFUL_STOP: &str = "graceful_stop";
pub(crate) const SETUP: &str = "setup";
pub(crate) const SCRIPT: &str = "script";
pub(crate) const FINAL_CHECK: &str = "final_check";
pub(crate) const INVARIANT: &str = "invariant";
pub(crate) const ALWAYS: &str = "always";
/// Counts the `eventually` conditions and the agreements of `set_applied`. Their violations belong to `converge`.
pub(crate) const EVENTUALLY: &str = "eventually";

/// The checks that a test or its system supplies.
pub(crate) const OWN_CHECKS: [&str; 5] = [SCRIPT, FINAL_CHECK, INVARIANT, EVENTUALLY, ALWAYS];

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Rules {
    /// The checks whose violations are only counted.
    pub(crate) waived: BTreeSet<String>,
    /// The time that the system may need to open, or to serve again after a fault (ns).
    pub(crate) recovery_ns: u64,
    /// The grace period of a `stop` fault (ns).
    pub(crate) stop_ns: u64,
    /// For how long `buggify!` may return true, once the traffic has begun (ns).
    pub(crate) buggify_ns: u64,
    /// The real paths that simulated code may read.
    pub(crate) readable: Vec<PathBuf>,
    /// Whether a power loss leaves each byte either old or new.
    pub(crate) has_powersafe_overwrite: bool,
    pub(crate) file_system: FileSystem,
    /// The calls of `Sim::run` that precede this simulation in its test.
    pub(crate) earlier_runs: u32,
    /// Whether each Rust node is a process of its own, and the variables that it then has. A `Sim` sets this,
    /// but a report that lacks it ran in one process.
    pub(crate) is_isolated: bool,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) allows_shared_wakeups: bool,
    /// Whether a node need not serve after the faults are healed, while another does.
    pub(crate) allows_standbys: bool,
    /// The text of the list of known failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) known: Option<String>,
    /// The start of each run, in seconds since the Unix epoch, if it is not the usual one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) start_date: Option<u64>,
    /// The real time that a run may take, if it is not the usual one (ns).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) real_time_ns: Option<u64>,
    #[serde(skip_serializing_if = "Promised::is_default")]
    pub(crate) promises: Promised,
    /// The values that `--set` has given, if a system file describes the test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) settings: Option<BTreeMap<String, String>>,
}

impl Rules {
    /// Returns the real time that a run may take (ns).
    pub(crate) fn real_time_limit_ns(&self) -> u64 {
        self.real_time_ns.unwrap_or(600 * SECOND)
    }

    /// Returns how the test's author allows `what`, such as `errors`: with a key of a system file, or with a method.
    pub(crate) fn allowing(&self, what: &str) -> String {
        self.spelled(format!("`allow = [\"{what}\"]`"), format!("`.allow_{what}()`"))
    }

    pub(crate) fn allows_escape(&self, call: &str) -> bool {
        self.waived.contains(NO_ESCAPE) || self.waived.contains(&escape_of(call))
    }

    /// Returns the name of a setting, as the test's author writes it.
    pub(crate) fn setting(&self, name: &str) -> String {
        self.spelled(format!("`{name}`"), format!("`.{name}()`"))
    }

    /// Chooses the words of a remedy.
    pub(crate) fn spelled<T>(&self, for_system_file: T, for_rust_test: T) -> T {
        if self.settings.is_some() { for_system_file } else { for_rust_test }
    }

    /// Reads the rules of a report. An older report has none.
    pub(crate) fn of_report(report: &Path) -> Result<Option<Rules>, String> {
        let path = report.join(FILE);
        match read_text(&path).and_then(|text| Ok(serde_json::from_str(&text)?)) {
            Ok(rules) => Ok(Some(rules)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("{}: {error}", path.display())),
        }
    }
}

impl Default for Rules {
    fn default() -> Rules {
        Rules {
            waived: BTreeSet::new(),
            recovery_ns: 5 * SECOND,
            stop_ns: 10 * SECOND,
            buggify_ns: u64::MAX,
            readable: Vec::new(),
            has_powersafe_overwrite: false,
            file_system: FileSystem::Posix,
            earlier_runs: 0,
            is_isolated: false,
            environment: BTreeMap::new(),
            allows_shared_wakeups: false,
            allows_standbys: false,
            known: None,
            start_date: None,
            real_time_ns: None,
            promises: Promised::default(),
            settings: None,
        }
    }
}

/// Returns the waiver for the escapes of one system call.
pub(crate) fn escape_of(call: &str) -> String {
    format!("{NO_ESCAPE} {call}")
}

/// The anomalies that say more than their check does.
pub(crate) const HUNG_CALL: &str = "hung call";
pub(crate) const HUNG_OPEN: &str = "hung open";
pub(crate) const CRASH_LOOP: &str = "crash loop";
pub(crate) const OUTAGE: &str = "lasting outage";

pub(crate) fn violation(check: &str, at_ns: u64, record: Option<usize>, reason: String) -> Finding {
    let anomaly = match check {
        NO_PANIC => Some("panic"),
        NO_EXIT => Some("unexplained exit"),
        NO_ERROR => Some("unexplained error"),
        GRACEFUL_STOP => Some("failed stop"),
        _ => None,
    };
    Finding {
        at_ns: Some(at_ns),
        records: record.into_iter().map(|id| id as u64).collect(),
        anomaly: anomaly.map(str::to_owned),
        ..Finding::new(Status::Broken, check, reason)
    }
}

/// Converts the argument of a builder's method, and panics unless it is in range.
#[track_caller]
pub(crate) fn limit_ns(method: &str, limit: Duration) -> u64 {
    assert!(
        !limit.is_zero() && limit <= Duration::from_hours(1),
        "`{method}` must be above zero and at most an hour, not {limit:?}"
    );
    limit.as_nanos() as u64
}
