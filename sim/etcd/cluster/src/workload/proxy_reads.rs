//! Checks in the history that a serializable read through the proxy includes the writes that the proxy has acknowledged.
//!
//! The promise is only for cached reads, and a response does not show whether it was cached. But a forwarded read also
//! includes the writes that its member has acknowledged since it started. So the check pairs responses of one member.

use std::collections::BTreeMap;

use mettle_checker::history::{Record, Request, Response};
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::context::RunContext;
use crate::outcome::{Outcome, Violation};

/// A call that the proxy has completed.
#[derive(Clone, Copy)]
struct Completed {
    id: u64,
    call_ns: u64,
    return_ns: u64,
    member_id: u64,
    revision: i64,
    is_write: bool,
}

impl Completed {
    fn of(record: &Record) -> Option<Completed> {
        let header = record.response.as_ref().and_then(Response::header)?;
        let is_write = match &record.request {
            Request::Range(range) if range.serializable => false,
            Request::Put(_)
            | Request::DeleteRange(_)
            | Request::Txn(_)
            | Request::LeaseRevoke(_) => true,
            _ => return None,
        };
        let (Record { id, call_ns, .. }, return_ns) = (record, record.return_ns?);
        let (member_id, revision) = (header.member_id, header.revision);
        // The library's results name no member at all.
        (record.member == 0 && member_id != 0).then_some(Completed {
            id: *id,
            call_ns: *call_ns,
            return_ns,
            member_id,
            revision,
            is_write,
        })
    }
}

pub(crate) fn check(run: &RunContext, outcome: &mut Outcome) {
    let rule = checks::PROXY_OWN_WRITES;
    for epoch in run.model().epochs() {
        let time = epoch.caches_ns.unwrap_or(u64::MAX)..epoch.ended_ns.unwrap_or(u64::MAX);
        let calls = outcome.records.iter().filter_map(Completed::of);
        let calls = calls.filter(|it| time.contains(&it.call_ns) && time.contains(&it.return_ns));
        for (write, read) in pairs(calls.collect()) {
            let mut starts = Member::all(run.spec.members)
                .filter_map(|it| run.observer.read_since(it, write.call_ns));
            if starts.any(|at_ns| at_ns <= read.return_ns) {
                continue;
            }
            *outcome.examined.entry(rule).or_default() += 1;
            if read.revision < write.revision {
                let reason = format!(
                    "a read through the proxy misses an acknowledged write: operation {} returned revision {} after operation {} had returned {}",
                    read.id, read.revision, write.id, write.revision
                );
                outcome.violations.push(Violation {
                    rule,
                    members: Vec::new(),
                    reason,
                    at_ns: read.return_ns,
                });
            }
        }
    }
}

/// Pairs each read with the last write that its member had acknowledged when the read began.
fn pairs(mut calls: Vec<Completed>) -> Vec<(Completed, Completed)> {
    calls.sort_by_key(|it| (if it.is_write { it.return_ns } else { it.call_ns }, it.is_write));
    let (mut last, mut pairs) = (BTreeMap::new(), Vec::new());
    for call in calls {
        if call.is_write {
            last.insert(call.member_id, call);
        } else {
            pairs.extend(last.get(&call.member_id).map(|write| (*write, call)));
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_follows_only_the_completed_writes_of_its_member() {
        let call = |id, member_id, is_write| Completed {
            id,
            call_ns: id,
            return_ns: id + 5,
            member_id,
            revision: 0,
            is_write,
        };
        let calls = vec![
            call(0, 1, true),
            call(1, 2, true),
            call(4, 1, false),
            call(8, 1, true),
            call(9, 1, false),
        ];
        assert_eq!(
            pairs(calls).iter().map(|(write, read)| (write.id, read.id)).collect::<Vec<_>>(),
            [(0, 9)]
        );
    }
}
