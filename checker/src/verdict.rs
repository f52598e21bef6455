//! Check results: legal, broken (with evidence), or unknown (with the reason).

use serde::{Serialize, Serializer};

/// The name of the check that a history is well formed.
pub(crate) const ASSUMPTIONS: &str = "assumptions";

/// The name of the lease checks.
pub(crate) const LEASE: &str = "lease";

/// The name of the check of serializable reads.
pub(crate) const SERIALIZABLE: &str = "serializable";

/// The name of the check that a single order of operations explains every response.
pub const LINEARIZABILITY: &str = "linearizability";

/// A guarantee that a history must satisfy. [`GUARANTEES`](crate::GUARANTEES) lists them all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Guarantee {
    /// The name of the check, as it appears in verdicts.
    pub name: &'static str,
    /// A description of the check, phrased as a question.
    pub question: &'static str,
    /// Whether the check can run only after the order of writes has been established.
    pub needs_order: bool,
    /// Whether this check's violations can be trusted even if the initial store contents were only inferred.
    pub survives_inferred_start: bool,
}

/// Whether a history is legal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", rename_all = "lowercase")]
pub enum Verdict {
    /// Every guarantee that was checked holds.
    Legal,
    /// A guarantee is broken.
    Broken(Violation),
    /// The check could not decide.
    Unknown(Inconclusive),
}

/// A broken guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The name of the check that found the violation, as in [`GUARANTEES`](crate::GUARANTEES).
    pub checker: &'static str,
    /// The kind of violation, such as `lost write`. In a report, `reason` also begins with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<&'static str>,
    /// A human-readable description.
    pub reason: String,
    /// The ids of the records that contradict each other, with the offending record first.
    pub evidence: Vec<u64>,
    /// The revision of the violation, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
}

impl Violation {
    /// Names the kind of violation, unless it has a name.
    #[must_use]
    pub(crate) fn named(self, anomaly: &'static str) -> Violation {
        if self.anomaly.is_some() {
            return self;
        }
        Violation { anomaly: Some(anomaly), reason: format!("{anomaly}: {}", self.reason), ..self }
    }
}

/// The reason why a check was inconclusive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Inconclusive {
    /// The check that could not decide.
    pub checker: &'static str,
    /// A human-readable description of how far the check got and which limit it reached.
    pub reason: String,
    /// The ids of the records involved.
    pub evidence: Vec<u64>,
}

impl Verdict {
    /// Creates a `Broken` verdict.
    pub fn broken(checker: &'static str, reason: String, evidence: Vec<u64>) -> Self {
        Verdict::Broken(Violation { checker, anomaly: None, reason, evidence, revision: None })
    }

    /// Creates a `Broken` verdict that names its kind of violation.
    pub fn anomaly(
        checker: &'static str,
        anomaly: &'static str,
        reason: String,
        evidence: Vec<u64>,
    ) -> Self {
        Verdict::Broken(
            Violation { checker, anomaly: None, reason, evidence, revision: None }.named(anomaly),
        )
    }

    /// Creates an `Unknown` verdict.
    pub fn unknown(checker: &'static str, reason: String, evidence: Vec<u64>) -> Self {
        Verdict::Unknown(Inconclusive { checker, reason, evidence })
    }

    /// Returns `legal`, `broken` or `unknown`.
    pub fn name(&self) -> &'static str {
        match self {
            Verdict::Legal => "legal",
            Verdict::Broken(_) => "broken",
            Verdict::Unknown(_) => "unknown",
        }
    }
}

/// The result of checking one history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Report {
    /// Broken if any check is broken, otherwise unknown if any is unknown, otherwise legal.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// The verdict of each check, in the order in which the checks ran.
    pub checks: Vec<Check>,
    /// Counts of the operations and events that were checked.
    pub figures: Figures,
    /// The writes of unknown outcome that the checker inferred to have taken effect, as (revision, record id).
    #[serde(skip)]
    pub placed: Vec<(i64, u64)>,
}

/// The verdict of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    /// The name of the check.
    pub name: &'static str,
    /// The verdict.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// The number of operations, responses or events that the check examined.
    pub examined: u64,
}

/// Counts of what was checked. They show whether a `legal` verdict is vacuous.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Figures {
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that definitely did not take effect.
    pub fail: u64,
    /// Operations with an unknown outcome.
    pub unknown: u64,
    /// Revisions replayed. 0 (`null` in JSON) if no order was established.
    #[serde(serialize_with = "null_if_zero")]
    pub revisions: i64,
    /// Indeterminate writes that the checker assigned to a revision.
    pub placed: u64,
    /// Replay and search steps taken.
    pub steps: u64,
    /// Number of watchers.
    pub watchers: u64,
    /// Number of watch events.
    pub events: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn null_if_zero<S: Serializer>(count: &i64, to: S) -> Result<S::Ok, S::Error> {
    (*count != 0).then_some(*count).serialize(to)
}
