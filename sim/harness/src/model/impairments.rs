//! What actions have done to each member, and when. A check is suspended only where an impairment explains it.

use std::ops::Range;

use super::Model;
use crate::member::Member;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Impairment {
    /// It is the target of an action of any kind.
    Targeted,
    /// The operator is performing a maintenance action on it.
    Maintained,
    /// Its process or one of its replication tasks is paused or throttled.
    Stalled,
    /// Its clock runs at the wrong rate.
    ClockDrift,
    /// Its disk works, but slowly.
    SlowDisk,
    /// Its disk has a fault of any kind.
    FaultyDisk,
    /// A fault is damaging its files. The damage may be found at any later time.
    Damaged,
    /// It is getting another member's disk, which it must refuse from then on.
    ForeignDisk,
    /// Its disk may be full, or it may have a NOSPACE alarm.
    NoSpace,
    /// It may have a CORRUPT alarm.
    CorruptAlarm,
    /// The operator is adding or removing it.
    ChangingMembership,
    /// The operator is changing its peer URL.
    Moving,
    /// A downgrade may be enabled.
    Downgrading,
    /// The operator has replaced its files or removed it from the cluster, so it may refuse to run.
    Displaced,
    /// The operator has stopped it.
    Stopped,
    /// A client is not reading its stream from the member, and so cannot notice that it has broken.
    Unread,
}

impl Impairment {
    /// The impairments under which a member's timers are not on time.
    pub(crate) const LATE_TIMERS: &[Impairment] = &[Impairment::Stalled, Impairment::ClockDrift];
}

#[derive(Debug)]
pub(super) struct Period {
    member: Member,
    what: Impairment,
    time: Range<u64>,
}

impl Model {
    /// Records an impairment that lasts until [`Model::restore`].
    pub(crate) fn impair(&self, member: Member, what: Impairment, now_ns: u64) {
        self.state().impairments.push(Period { member, what, time: now_ns..u64::MAX });
    }

    /// Ends one impairment of this kind, if the member has any. Overlapping ones continue.
    pub(crate) fn restore(&self, member: Member, what: Impairment, at_ns: u64) {
        let is_it =
            |it: &&mut Period| (it.member, it.what, it.time.end) == (member, what, u64::MAX);
        if let Some(period) = self.state().impairments.iter_mut().find(is_it) {
            period.time.end = at_ns;
        }
    }

    /// Returns whether a member has had one of these impairments after `since_ns`.
    pub(crate) fn is_impaired(&self, member: Member, kinds: &[Impairment], since_ns: u64) -> bool {
        let is_it =
            |it: &Period| it.member == member && it.time.end > since_ns && kinds.contains(&it.what);
        self.state().impairments.iter().any(is_it)
    }

    /// Like [`Model::is_impaired`], for any member.
    pub(crate) fn is_any_impaired(&self, kinds: &[Impairment], since_ns: u64) -> bool {
        self.state().impairments.iter().any(|it| it.time.end > since_ns && kinds.contains(&it.what))
    }

    /// Records that a fast clock gains up to this much time (ns).
    pub(crate) fn add_clock_gain(&self, gain_ns: u64) {
        self.state().clock_gain_ns += gain_ns;
    }

    pub(crate) fn clock_gain_ns(&self) -> u64 {
        self.state().clock_gain_ns
    }

    /// Begins or ends an impairment that does not overlap with itself.
    pub(crate) fn set_impaired(&self, member: Member, what: Impairment, is_on: bool, now_ns: u64) {
        if !is_on {
            self.restore(member, what, now_ns);
        } else if !self.is_impaired(member, &[what], now_ns) {
            self.impair(member, what, now_ns);
        }
    }

    /// Returns every period of an impairment, in the order in which they were recorded.
    pub(crate) fn periods(&self, what: Impairment) -> Vec<(Member, Range<u64>)> {
        let state = self.state();
        let periods = state.impairments.iter().filter(|it| it.what == what);
        periods.map(|it| (it.member, it.time.clone())).collect()
    }
}
