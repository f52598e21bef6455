//! The verdict as a reader sees it. `mettle`, `mettle-sim` and `mettle-check` each build a [`VerdictView`], from which
//! the terminal's text, the JSON object, a JUnit failure and the page are rendered.

use mettle_checker::anomaly;
use serde::{Deserialize, Serialize};

/// The overall result of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Every check passed, and the run did enough work for that to be meaningful.
    Pass,
    /// A check found a violation.
    Broken,
    /// The cluster did not recover in time after all faults were healed.
    NoConvergence,
    /// Inconclusive: the run did too little work, or the checker exhausted its search budget.
    Unknown,
}

impl Status {
    /// Returns the name used in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Status::Pass => "pass",
            Status::Broken => "broken",
            Status::NoConvergence => "no_convergence",
            Status::Unknown => "unknown",
        }
    }

    /// Returns the simulator's exit code for this result.
    pub fn exit_code(self) -> u8 {
        match self {
            Status::Pass => 0,
            Status::Broken => 1,
            Status::NoConvergence => 2,
            Status::Unknown => 3,
        }
    }
}

/// One event in the timeline that leads to a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimelineEvent {
    /// Time of the event (ns).
    pub at_ns: u64,
    /// A one-line description of the event.
    pub words: String,
    /// The id of the history record, if the event is a client operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record: Option<u64>,
}

impl TimelineEvent {
    /// Describes an event that is no operation.
    pub fn new(at_ns: u64, words: String) -> TimelineEvent {
        TimelineEvent { at_ns, words, record: None }
    }
}

/// A violation or an inconclusive result, reported by one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The result that this finding implies for the run.
    pub verdict: Status,
    /// The check that reported it: its long name in a report, and its id in a [`VerdictView`].
    pub checker: String,
    /// The message that describes the finding. Lists of known failures match it.
    pub reason: String,
    /// The simulated time of the finding (ns), if it has one.
    pub at_ns: Option<u64>,
    /// The ids of the operations that are its evidence.
    pub records: Vec<u64>,
    /// The kind of violation, such as `lost write`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// The numbers of the nodes that it concerns, the one at fault first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<u32>,
    /// The system's own words: the message of its panic or exit, or the error that it returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fatal_message: Option<String>,
}

impl Finding {
    /// Creates a finding without a time or evidence.
    pub fn new(verdict: Status, checker: &str, reason: String) -> Finding {
        Finding {
            verdict,
            checker: checker.to_owned(),
            reason,
            at_ns: None,
            records: Vec::new(),
            anomaly: None,
            nodes: Vec::new(),
            fatal_message: None,
        }
    }

    /// Names the kind of violation.
    #[must_use]
    pub fn named(self, anomaly: &str) -> Finding {
        Finding { anomaly: Some(anomaly.to_owned()), ..self }
    }

    /// Names the nodes that it concerns.
    #[must_use]
    pub fn on(self, nodes: impl IntoIterator<Item: Into<u32>>) -> Finding {
        let mut all = Vec::new();
        for node in nodes.into_iter().map(Into::into) {
            all.extend((!all.contains(&node)).then_some(node));
        }
        Finding { nodes: all, ..self }
    }

    /// Records the system's own words, if there are any.
    #[must_use]
    pub fn quoting(self, message: &str) -> Finding {
        Finding { fatal_message: (!message.is_empty()).then(|| message.to_owned()), ..self }
    }

    /// Takes the anomaly from a message that begins with it, as those in the reports of earlier releases do.
    #[must_use]
    pub fn with_stated_anomaly(mut self) -> Finding {
        self.anomaly = self.anomaly.or(anomaly::split(&self.reason).0.map(str::to_owned));
        self
    }

    /// Returns the message, without the name of its anomaly in front.
    pub fn detail(&self) -> &str {
        let rest = |name: &String| self.reason.strip_prefix(&**name)?.strip_prefix(": ");
        self.anomaly.as_ref().and_then(rest).unwrap_or(&self.reason)
    }
}

/// A label, such as `not tested`, and its text.
pub type Row = (&'static str, String);

/// What a command says about a run, a history or a sweep.
#[derive(Clone, Debug, Serialize)]
pub struct VerdictView {
    /// The result in a word, such as `pass` or `still_failing`.
    #[serde(rename = "result")]
    pub verdict: &'static str,
    /// The result that decides its colour.
    #[serde(skip)]
    pub status: Status,
    /// What was tested, such as a scenario and its seed.
    pub subject: String,
    /// The findings. The first is the one that the reader should see first.
    pub findings: Vec<Finding>,
    /// An earlier violation inside the system, of which the first finding is the visible effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Finding>,
    /// The faults, changes of leader and operations that led to the first finding, in time order.
    pub story: Vec<TimelineEvent>,
    /// Further lines of evidence, such as stacks.
    #[serde(skip)]
    pub details: Vec<String>,
    /// The warnings and errors that the nodes printed.
    pub output: Vec<TimelineEvent>,
    /// What was proved, and what was not tested.
    #[serde(rename = "summary")]
    pub rows: Vec<Row>,
    /// The rows that only `--verbose` and the page show.
    #[serde(rename = "more")]
    pub more_rows: Vec<Row>,
    /// The command to run next.
    pub next: Option<String>,
}

impl VerdictView {
    /// Creates a view that has only its first line.
    pub fn new(status: Status, subject: String) -> VerdictView {
        VerdictView {
            verdict: status.name(),
            status,
            subject,
            findings: Vec::new(),
            cause: None,
            story: Vec::new(),
            details: Vec::new(),
            output: Vec::new(),
            rows: Vec::new(),
            more_rows: Vec::new(),
            next: None,
        }
    }

    /// Returns the object of `--json`: this view, and the command's own fields.
    pub fn json(&self, own: &impl Serialize) -> serde_json::Value {
        let mut object = serde_json::json!(self);
        if let (Some(all), serde_json::Value::Object(own)) =
            (object.as_object_mut(), serde_json::json!(own))
        {
            all.extend(own);
        }
        object
    }
}
