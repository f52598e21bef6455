//! The record of a crash, and the choice of the one that belongs to a failure.

use std::fmt;

use mettle_checker::display::time;
use mettle_reports::verdict::Finding;
use serde::{Deserialize, Serialize};

use crate::rules::CONVERGE;

/// The end of a node's process, for any reason, or a power loss while it was down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Crash {
    pub(crate) node: u32,
    pub(crate) at_ns: u64,
    /// The kind of fault, or `None` if the process exited or panicked.
    pub(crate) fault: Option<String>,
    /// What it took, if it was a power loss.
    pub(crate) lost: Option<Vec<String>>,
    /// The hash of the events up to the moment at which its disk is exported.
    pub(crate) hash: Option<String>,
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = self.fault.as_deref().unwrap_or("exit").replace('_', " ");
        write!(f, "{what} of m{} at {}", self.node, time(self.at_ns))
    }
}

impl Crash {
    pub(crate) fn precedes(&self, finding: &Finding) -> bool {
        // An exit at the time of the finding is the failure itself.
        finding
            .at_ns
            .is_none_or(|at_ns| self.at_ns < at_ns || self.at_ns == at_ns && self.fault.is_some())
    }
}

/// Returns the index of the last crash of `node` before a finding. The default is the node that the finding names, or
/// else any node.
pub(crate) fn last_before(
    crashes: &[Crash],
    finding: &Finding,
    node: Option<u32>,
) -> Option<usize> {
    let named = finding.nodes.first().copied();
    let earlier = crashes
        .iter()
        .enumerate()
        .filter(|(_, it)| it.precedes(finding) && node.is_none_or(|node| it.node == node));
    // The exits of a node that does not stay up are only symptoms.
    let rank =
        |it: &Crash| (Some(it.node) == named, it.fault.is_some() || finding.checker != CONVERGE);
    earlier.max_by_key(|(_, it)| rank(it)).map(|(index, _)| index)
}
