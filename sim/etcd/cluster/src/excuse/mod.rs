//! Finds the causes of the [excuses](mettle_excuses::table) that are more than an impairment in the cluster model.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::sync::Mutex;

use mettle_checker::Releases;
use mettle_checker::history::{Outcome, Record, Request};
use mettle_excuses::{Cause, Excuse, Failure, Release, table};
use mettle_observe::model::{Impairment, Model, id_of};
use mettle_plans::fault_budget::FaultBudget;
use mettle_reports::timeline::FaultSpan;
use mettle_world::member::Member;

/// The versions that the members have reported, if they may be etcd's.
#[derive(Default)]
pub(crate) struct Versions {
    pub(crate) by_member: Releases,
    all: BTreeSet<Release>,
}

impl Versions {
    pub(crate) fn with<T>(model: &Model, access: impl FnOnce(&mut Versions) -> T) -> T {
        access(&mut model.shared(Mutex::default).lock().expect("no holder panics"))
    }

    pub(crate) fn lowest(&self) -> Option<Release> {
        self.all.first().copied()
    }

    pub(crate) fn report(model: &Model, member: Member, version: &str, at_ns: u64) {
        Versions::with(model, |it| {
            it.by_member.report(member.into(), version, at_ns);
            it.all.extend(Release::parse(version));
        });
    }
}

/// Returns whether a member has run a release whose known deviation excuses `error`.
pub(crate) fn deviation(model: &Model, excuse: &Excuse, error: &str) -> bool {
    let releases = Versions::with(model, |it| it.all.clone());
    let causes = releases.into_iter().map(|it| Cause::running(0_u64, Some(it)));
    model.excuse(excuse, causes, &Failure::at(0_u64, 0, error))
}

/// Returns whether the release that a member runs excuses that it does not sync the names of its first files.
#[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs start executables"))]
pub(crate) fn unsynced_first_files(
    model: &Model,
    member: Member,
    release: Option<Release>,
) -> bool {
    let failure = Failure::at(member, 0, "names of the first files");
    model.excuse(&table::UNSYNCED_FIRST_FILES, [Cause::running(member, release)], &failure)
}

/// Returns whether a `RangeStream` of this revision may end with `error`.
pub(crate) fn overtaken_stream(model: &Model, revision: i64, error: &str) -> bool {
    model.excuses_now(&table::OVERTAKEN_STREAM, (revision <= 0).then_some(0_u64), 0_u64, error)
}

/// Returns the periods in which an alarm with this cause may be raised. Once the cause is over, a put at its member shows
/// that the alarm is disarmed, and a later one at each other member that this has noticed. With
/// `is_confirmed`, a member asks the cluster before it refuses, so the first put ends the period.
pub(crate) fn alarm_periods(
    model: &Model,
    cause: Impairment,
    records: &[Record],
    is_confirmed: bool,
) -> Vec<Range<u64>> {
    let accepts_put = |member: Member, since_ns: u64| {
        let puts = records
            .iter()
            .filter(|it| matches!(it.request, Request::Put(_)) && it.outcome == Outcome::Ok);
        let own = puts.filter(|it| it.member == u64::from(member) && it.call_ns >= since_ns);
        own.filter_map(|it| it.return_ns).min().unwrap_or(u64::MAX)
    };
    // Another history may still have the alarm.
    let displaced = model.periods(Impairment::Displaced).into_iter().map(|(_, time)| time.end);
    let united_ns = displaced.chain(model.epochs().iter().map(|it| it.began_ns)).max().unwrap_or(0);
    let serving = model.serving();
    let period = |(member, time): (Member, Range<u64>)| {
        let over_ns = time.end.max(united_ns);
        let disarmed_ns =
            if serving.contains(&member) { accepts_put(member, over_ns) } else { over_ns };
        if is_confirmed && serving.contains(&member) {
            return time.start..disarmed_ns;
        }
        time.start..serving.iter().map(|it| accepts_put(*it, disarmed_ns)).max().unwrap_or(u64::MAX)
    };
    model.periods(cause).into_iter().map(period).collect()
}

/// Returns whether no quorum of voters has intact disks.
pub(crate) fn lacks_intact_quorum(model: &Model, budget: &FaultBudget) -> bool {
    let voters = model.listed_voters();
    2 * voters.iter().filter(|it| budget.is_whole(**it)).count() <= voters.len()
}

/// Returns whether the lack of an intact quorum excuses that the cluster fails a check.
pub(crate) fn no_intact_quorum(model: &Model, budget: &FaultBudget, check: &str) -> bool {
    let cause = lacks_intact_quorum(model, budget).then_some(0_u64);
    model.excuses_now(&table::NO_INTACT_QUORUM, cause, 0_u64, id_of(check))
}

/// Returns whether a member may stay down because it has another member's disk.
pub(crate) fn foreign_disk(model: &Model, member: Member, now_ns: u64) -> bool {
    let kinds = [Impairment::ForeignDisk];
    model.excuses_rule(&table::FOREIGN_DISK, &kinds, (member, now_ns..=now_ns), "converge")
}

/// Returns whether one of the `faults` excuses that a member is wrong about the age of a token with this lifetime (ns).
pub(crate) fn wrong_clock(
    model: &Model,
    faults: &[FaultSpan],
    lifetime: RangeInclusive<u64>,
    rule: &str,
) -> bool {
    let is_of_clock =
        |name: &str| name.starts_with("clock") && name != "clock_of_client" || name == "suspend";
    let of_clocks = faults.iter().filter(|it| is_of_clock(&it.name));
    let causes = of_clocks.map(|it| (0_u64, it.start_ns..it.end_ns.unwrap_or(u64::MAX)));
    model.excuse(&table::WRONG_CLOCK, causes, &Failure::new(0_u64, lifetime, id_of(rule)))
}

/// Returns the time of a fault, including its end. One that has no end is only a moment.
pub(crate) fn lasting(fault: &FaultSpan) -> Range<u64> {
    fault.start_ns..fault.end_ns.unwrap_or(fault.start_ns).saturating_add(1)
}

/// Returns whether one of these periods of a member, or of the cluster (0), disturbs a call that began at `since_ns`.
pub(crate) fn disturbed_call(
    model: &Model,
    periods: impl Iterator<Item = (u64, Range<u64>)>,
    since_ns: u64,
) -> bool {
    let failure = Failure::new(0_u64, since_ns..=u64::MAX, "timing of locks, tokens and streams");
    model.excuse(&table::DISTURBED_CALL, periods, &failure)
}
