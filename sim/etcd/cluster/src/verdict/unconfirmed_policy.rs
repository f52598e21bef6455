//! Excuses the serializable reads that a member with authentication does not serve once it has lost its leader.

use std::ops::Range;

use mettle_checker::history::{Outcome, Record, Request};
use mettle_checker::service::LOCAL;
use mettle_excuses::table;
use mettle_observe::model::Model;

/// What a member needs before it may stop serving.
pub(super) struct Cause<'a> {
    /// When authentication was first requested (ns).
    pub(super) enabled_ns: u64,
    /// Each member and interval in which it had a quorum.
    pub(super) steady: &'a [(u64, Range<u64>)],
    /// The time within which a member with a quorum confirms its policy (ns).
    pub(super) latency_ns: u64,
}

impl Cause<'_> {
    fn explains(&self, record: &Record) -> bool {
        let has_leader = |(member, time): &(u64, Range<u64>)| {
            *member == record.member
                && (time.start..time.end.saturating_sub(self.latency_ns)).contains(&record.call_ns)
        };
        matches!(&record.request, Request::Range(range) if range.serializable)
            && record.outcome != Outcome::Ok
            && record.member != 0
            && record.call_ns >= self.enabled_ns
            && !self.steady.iter().any(has_leader)
    }

    /// Returns `records` without the reads that are excused, and counts those.
    pub(super) fn without_excused(&self, records: &[Record], model: &Model) -> Vec<Record> {
        let is_excused = |it: &Record| {
            self.explains(it)
                && model.excuses_now(&table::UNCONFIRMED_POLICY, [it.member], it.member, LOCAL)
        };
        records.iter().filter(|it| !is_excused(it)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::RangeRequest;

    use super::*;

    #[test]
    fn only_a_member_with_authentication_and_no_leader_may_refuse_a_read() {
        let cause = Cause { enabled_ns: 5, steady: &[(1, 10..20), (2, 10..40)], latency_ns: 3 };
        let is_excused = |member, call_ns| {
            let model = Model::default();
            let read = Request::Range(RangeRequest { serializable: true, ..Default::default() });
            let kept =
                cause.without_excused(&[Record::called(0, 1, member, call_ns, read)], &model);
            assert_eq!(model.excuses().of(&table::UNCONFIRMED_POLICY), u64::from(kept.is_empty()));
            kept.is_empty()
        };
        assert!(is_excused(1, 23) && is_excused(1, 17));
        assert!(!is_excused(1, 16), "it had the time to confirm its policy");
        assert!(!is_excused(2, 23), "unconfirmed_policy of a member with a quorum");
        assert!(!is_excused(1, 4), "authentication is off");
    }
}
