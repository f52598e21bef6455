//! History queries about how one member served clients during a time interval.

use std::ops::RangeInclusive;

use crate::member::Member;
use crate::sabotage::sabotaged;
use mettle_checker::history::{Op, Outcome, Record};

/// Returns whether `member` successfully served an operation or watch response that began at or after `from_ns`.
pub(super) fn served_since(records: &[Record], member: Member, from_ns: u64) -> bool {
    if sabotaged!("every member has served again") {
        return true;
    }
    let member = u64::from(member);
    records.iter().rev().take_while(|record| record.call_ns >= from_ns).any(|record| {
        let op = record.request.op();
        record.member == member
            && record.outcome == Outcome::Ok
            && (op.is_operation() || op == Op::WatchResponse)
    })
}

/// Returns whether an operation sent to `member` during `time` took at least `least_ns`.
pub(super) fn slow(
    records: &[Record],
    member: Member,
    time: RangeInclusive<u64>,
    least_ns: u64,
) -> bool {
    let member = u64::from(member);
    records.iter().any(|record| {
        record.member == member
            && record.request.op().is_operation()
            && time.contains(&record.call_ns)
            && record.return_ns.is_some_and(|at_ns| at_ns >= record.call_ns + least_ns)
    })
}

/// Returns whether an operation sent to `member` during `time` has an unknown outcome, ignoring calls that the client
/// abandoned on purpose.
pub(super) fn unanswered(
    records: &[Record],
    left: impl Fn(u64) -> bool,
    member: Member,
    time: RangeInclusive<u64>,
) -> bool {
    let member = u64::from(member);
    records.iter().any(|record| {
        record.member == member
            && record.outcome == Outcome::Unknown
            && time.contains(&record.call_ns)
            && !left(record.id)
    })
}
