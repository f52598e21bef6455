//! What actions have done to each member, and when. A check is suspended only where an impairment explains it.

use std::ops::Range;

use mettle_scenarios::fault::{
    ClockFault, DiskFault, Fault, ImageFault, LinkFault, Maintenance, OperatorAction, ProcessFault,
    Task,
};

use crate::member::Member;

/// A reason why a member may not work as usual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impairment {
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
    /// A client is not reading its stream from the member. Not recorded: a pause concerns only that stream.
    Unread,
    /// Its process has received an I/O error.
    IoError,
    /// Its process has read a damaged sector.
    ReadDamage,
    /// Its files may be inconsistent, even where no sector is damaged.
    Inconsistent,
    /// It has lost all its files.
    Wiped,
    /// It has a fault, or may still be recovering from one.
    Recovering,
    /// It has recently exited, or gained or lost the leadership.
    Unsettled,
    /// A `buggify!` in its code has recently returned true.
    Buggified,
    /// A member with the same cluster id and another history may stop it.
    Contested,
    /// Its links flip bits.
    CorruptLink,
}

impl Impairment {
    /// The impairments under which a member's timers are not on time.
    pub const LATE_TIMERS: &[Impairment] = &[Impairment::Stalled, Impairment::ClockDrift];

    /// Returns the impairments that an action gives to the members of `group` while it lasts.
    pub fn of(fault: &Fault, group: &[Member]) -> Vec<(Member, Impairment)> {
        // A member that the operator replaces gets a new disk.
        let damages = fault.damages() && !matches!(fault, Fault::Operator(_));
        let kinds = specific_to(fault).iter().chain(&[Impairment::Targeted]);
        let kinds = kinds.chain(damages.then_some(&Impairment::Damaged));
        kinds.flat_map(|what| group.iter().map(|member| (*member, *what))).collect()
    }
}

fn specific_to(fault: &Fault) -> &'static [Impairment] {
    use Impairment as I;
    match fault {
        Fault::Process(ProcessFault::StallTask {
            task: Task::Compactor | Task::WatchHub | Task::Lessor,
            ..
        }) => &[],
        Fault::Process(
            ProcessFault::Pause
            | ProcessFault::Suspend
            | ProcessFault::SlowCpu { .. }
            | ProcessFault::StallTask { .. },
        ) => &[I::Stalled],
        Fault::Link(LinkFault::CorruptBytes { .. }) => &[I::CorruptLink],
        Fault::Clock(ClockFault::ClockDrift { .. }) => &[I::ClockDrift],
        Fault::Disk(DiskFault::SlowDisk { .. } | DiskFault::SlowSync { .. }) => {
            &[I::FaultyDisk, I::SlowDisk]
        }
        Fault::Disk(_) if fault.fills_disk() => &[I::FaultyDisk, I::NoSpace],
        Fault::Disk(_) => &[I::FaultyDisk],
        Fault::Image(ImageFault::Swap) => &[I::ForeignDisk],
        Fault::Operator(OperatorAction::AlarmNospace) => &[I::NoSpace],
        Fault::Operator(OperatorAction::AlarmCorrupt) => &[I::CorruptAlarm],
        Fault::Operator(OperatorAction::MoveMember) => &[I::Moving],
        Fault::Operator(action) if action.changes_members() => &[I::ChangingMembership],
        Fault::Maintenance(Maintenance::AddMember { .. } | Maintenance::RemoveMember { .. }) => {
            &[I::Maintained, I::ChangingMembership]
        }
        Fault::Maintenance(Maintenance::ChangeUrl) => &[I::Maintained, I::Moving],
        Fault::Maintenance(_) => &[I::Maintained],
        _ => &[],
    }
}

/// The impairments of a run, by member and interval.
#[derive(Debug, Default)]
pub struct Impairments(Vec<Period>);

#[derive(Debug)]
struct Period {
    member: Member,
    what: Impairment,
    time: Range<u64>,
}

impl Impairments {
    /// Records an impairment that lasts until [`Impairments::restore`].
    pub fn impair(&mut self, member: Member, what: Impairment, now_ns: u64) {
        self.0.push(Period { member, what, time: now_ns..u64::MAX });
    }

    /// Ends one impairment of this kind, if the member has any. Overlapping ones continue.
    pub fn restore(&mut self, member: Member, what: Impairment, at_ns: u64) {
        let is_it =
            |it: &&mut Period| (it.member, it.what, it.time.end) == (member, what, u64::MAX);
        if let Some(period) = self.0.iter_mut().find(is_it) {
            period.time.end = at_ns;
        }
    }

    /// Returns whether a member has had one of these impairments after `since_ns`.
    pub fn is_impaired(&self, member: Member, kinds: &[Impairment], since_ns: u64) -> bool {
        let is_it =
            |it: &Period| it.member == member && it.time.end > since_ns && kinds.contains(&it.what);
        self.0.iter().any(is_it)
    }

    /// Like [`Impairments::is_impaired`], for any member.
    pub fn is_any_impaired(&self, kinds: &[Impairment], since_ns: u64) -> bool {
        self.0.iter().any(|it| it.time.end > since_ns && kinds.contains(&it.what))
    }

    /// Begins or ends an impairment that does not overlap with itself.
    pub fn set_impaired(&mut self, member: Member, what: Impairment, is_on: bool, now_ns: u64) {
        if !is_on {
            self.restore(member, what, now_ns);
        } else if !self.is_impaired(member, &[what], now_ns) {
            self.impair(member, what, now_ns);
        }
    }

    /// Returns every period of an impairment, in the order in which they were recorded.
    pub fn periods(&self, what: Impairment) -> Vec<(Member, Range<u64>)> {
        let periods = self.0.iter().filter(|it| it.what == what);
        periods.map(|it| (it.member, it.time.clone())).collect()
    }

    /// Returns for how much of `time` a member had none of these impairments (ns).
    pub fn unimpaired_ns(&self, member: Member, kinds: &[Impairment], time: Range<u64>) -> u64 {
        let periods = self.0.iter().filter(|it| it.member == member && kinds.contains(&it.what));
        let mut periods: Vec<_> = periods.map(|it| (it.time.start, it.time.end)).collect();
        periods.sort_unstable();
        let (mut total_ns, mut from_ns) = (0, time.start);
        for (start_ns, end_ns) in periods {
            total_ns += start_ns.min(time.end).saturating_sub(from_ns);
            from_ns = from_ns.max(end_ns);
        }
        total_ns + time.end.saturating_sub(from_ns)
    }
}
