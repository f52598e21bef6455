//! Checks that, once the cluster has recovered, responses carry the leader's term or a later one.

use super::latency::steady;
use super::windows::Window;
use super::{Run, ServiceCheck, ServiceFinding, TERM};
use crate::display;
use crate::history::Response;

/// Compares the term in each response header with the last election before the call.
pub(super) fn check(run: &Run<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(TERM);
    // A cache responds with the term of its last event.
    for (record, _) in steady(run, windows).filter(|(it, _)| it.member != 0) {
        let header = record.response.as_ref().and_then(Response::header);
        // Term 0 means that the history does not record terms.
        let Some(said) = header.map(|header| header.raft_term).filter(|term| *term != 0) else {
            continue;
        };
        let before = run.leaders.partition_point(|change| change.at_ns <= record.call_ns);
        let Some(leader) = before.checked_sub(1).map(|last| run.leaders[last]) else { continue };
        check.look((said < leader.term).then(|| ServiceFinding {
            reason: format!(
                "{} on m{}, called at {}, returned term {said}, but m{} has been leader of term {} since {}",
                display::describe(record),
                record.member,
                display::time(record.call_ns),
                leader.member,
                leader.term,
                display::time(leader.at_ns)
            ),
            evidence: vec![record.id],
            at_ns: record.call_ns,
        }));
    }
    check
}
