//! History queries about how one member served clients during a time interval.

use std::ops::RangeInclusive;

use mettle_checker::history::{Op, Outcome, Request, Response};
use mettle_world::member::Member;

use super::Recorder;
use crate::sabotage::sabotaged;

/// The longest TTL that a server grants (s).
const TTL_MAX: i64 = 9_000_000_000;

impl Recorder {
    /// Returns the ids of the records that meet a condition.
    #[cfg(madsim)]
    pub(crate) fn find_ids(
        &self,
        is_wanted: impl Fn(&mettle_checker::history::Record) -> bool,
    ) -> Vec<u64> {
        self.state().records.iter().filter(|it| is_wanted(it)).map(|it| it.id).collect()
    }

    /// Returns whether `member` successfully served an operation or watch response that began at or after `from_ns`.
    pub(crate) fn served_since(&self, member: Member, from_ns: u64) -> bool {
        if sabotaged!("every member has served again") {
            return true;
        }
        self.state().records.iter().rev().take_while(|it| it.call_ns >= from_ns).any(|record| {
            let op = record.request.op();
            record.member == u64::from(member)
                && record.outcome == Outcome::Ok
                && (op.is_operation() || op == Op::WatchResponse)
        })
    }

    /// Returns whether a lease of more than `ttl_s` may have been granted, and was not revoked since.
    pub(crate) fn may_have_lease_above(&self, ttl_s: u64) -> bool {
        let mut ids = Vec::new();
        for record in self.state().records.iter().filter(|it| it.outcome != Outcome::Fail) {
            match (&record.request, &record.response) {
                (Request::LeaseGrant(grant), _)
                    if !(ttl_s as i64 + 1..=TTL_MAX).contains(&grant.ttl) => {}
                (Request::LeaseGrant(_), Some(Response::LeaseGrant(lease))) => ids.push(lease.id),
                (Request::LeaseGrant(grant), _) => ids.push(grant.id),
                (Request::LeaseRevoke(lease), Some(Response::LeaseRevoke(_))) => {
                    ids.retain(|id| *id != lease.id);
                }
                _ => {}
            }
        }
        !ids.is_empty()
    }

    /// Returns whether an operation sent to `member` during `time` took at least `least_ns`.
    pub(crate) fn slow_between(
        &self,
        member: Member,
        time: RangeInclusive<u64>,
        least_ns: u64,
    ) -> bool {
        self.state().records.iter().any(|record| {
            record.member == u64::from(member)
                && record.request.op().is_operation()
                && time.contains(&record.call_ns)
                && record.return_ns.is_some_and(|at_ns| at_ns >= record.call_ns + least_ns)
        })
    }

    /// Returns whether an operation sent to `member` between `from_ns` and `to_ns` has an unknown outcome, ignoring
    /// calls that the client abandoned on purpose.
    pub(crate) fn unanswered_between(&self, member: Member, from_ns: u64, to_ns: u64) -> bool {
        let state = self.state();
        state.records.iter().any(|record| {
            record.member == u64::from(member)
                && record.outcome == Outcome::Unknown
                && (from_ns..=to_ns).contains(&record.call_ns)
                && !state.calls.get(&record.id).is_some_and(|call| call.cancelled)
        })
    }
}
