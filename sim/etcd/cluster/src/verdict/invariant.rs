//! Custom invariants that a test supplies. They are checked after each run.

use mettle_checker::history::Record;
pub use mettle_observe::check::ReportedFact;
use mettle_scenarios::Plan;

/// A property that must hold in every run.
pub trait Invariant: Send + Sync + 'static {
    /// Returns a short name for the invariant, which the verdict uses for its finding.
    fn name(&self) -> &'static str;

    /// Returns a violation of the invariant in `run`, if there is one.
    fn check(&self, run: &Evidence<'_>) -> Option<Broken>;
}

/// The data of a finished run.
#[derive(Clone, Copy, Debug)]
pub struct Evidence<'a> {
    /// The plan that was run.
    pub plan: &'a Plan,
    /// The clients' requests and responses, in call order.
    pub records: &'a [Record],
    /// The internal events that members reported, in time order.
    pub facts: &'a [ReportedFact],
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// Time of the violation (ns).
    pub at_ns: u64,
    /// A human-readable description.
    pub reason: String,
}
