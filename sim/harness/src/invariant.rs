//! Rules of a test's own, held against a run when it is over.

use mettle_checker::history::Record;
use mettle_platform::hook::Fact;
use mettle_scenarios::Plan;

use crate::member::Member;

/// Something that must hold in every run.
pub trait Invariant: Send + Sync + 'static {
    /// What must hold, in a few words; the verdict calls the finding so.
    fn name(&self) -> &'static str;

    /// Where it does not hold, if anywhere.
    fn check(&self, run: &Evidence<'_>) -> Option<Broken>;
}

/// What is known of a run that is over.
#[derive(Clone, Copy, Debug)]
pub struct Evidence<'a> {
    /// What was to happen.
    pub plan: &'a Plan,
    /// What clients asked and were answered, in the order in which they asked.
    pub records: &'a [Record],
    /// What members told, in the order of time.
    pub facts: &'a [Told],
}

/// A fact that a member told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Told {
    /// When (ns).
    pub at_ns: u64,
    /// Who.
    pub member: Member,
    /// What.
    pub fact: Fact,
}

/// A rule that did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// When it shows (ns).
    pub at_ns: u64,
    /// How, in words.
    pub reason: String,
}
