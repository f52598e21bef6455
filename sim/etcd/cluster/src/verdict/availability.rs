//! Prepares the input of the availability checks: history, calls, exemptions, leader changes and limits.

use std::collections::BTreeSet;
use std::ops::Range;

use mettle_checker::access::Setting;
use mettle_checker::history::{self, History, Record, Request};
use mettle_checker::service::{
    self, Availability, Exemption, Impact, LOCAL, LeaderChange, Run, Scope, ServiceSettings,
};
use mettle_excuses::{Excuse, table};
use mettle_observe::model::{Impairment, Model, Role};
use mettle_observe::spec::RunSpec;
use mettle_reports::timeline::{Stop, Timeline, Topic};
use mettle_scenarios::time::MILLISECOND;
use mettle_world::member::Member;

use super::{late_streams, unconfirmed_policy};
use crate::client::notices_silence_ns;
use crate::context::ledger::{numbers, of_member};
use crate::outcome::{Outcome, RejoiningMember};
use crate::sabotage::sabotaged;
use crate::target::Target;
use crate::target::executable::PROXY_TIMEOUT_NS;

/// Maximum delay before the supervisor restarts a member that exited (ns).
const RESTART_NS: u64 = 1_250 * MILLISECOND;

/// Time allowed for a member to restore its log or state from its peers, once they are available (ns).
const REPAIR_NS: u64 = 3_000 * MILLISECOND;

/// Transfer time allowed per MiB of a response (ns). HTTP/2 flow control sends one window per round trip, however fast
/// the member is: with 2 ms of network latency, responses of 1 to 15 MiB take 75 to 110 ms per MiB.
const MIB_NS: u64 = 100 * MILLISECOND;

/// Number of simulated TCP windows per MiB.
const WINDOWS: u64 = 4;
/// The number of unanswered writes that count as a backlog.
const BACKLOG: usize = 64;

/// The time within which backpressure must let a backlog drain and a write succeed, whatever the election timeout (ns).
const DRAIN_NS: u64 = 5_000_000_000;

/// Runs the availability checks on a finished run.
pub(super) fn service_of(
    spec: &RunSpec,
    target: &dyn Target,
    outcome: &Outcome,
    history: &History,
    model: &Model,
) -> Availability {
    let Timeline { end_ns, leaders, stops, .. } = &outcome.timeline;
    let mut exemptions = outcome.exemptions.clone();
    let settings = settings(spec, target);
    extend_until_drained(spec, &mut exemptions, &history.records, &settings);
    exemptions.extend(of_operator(model));
    exemptions.extend(of_only_founder(spec, target));
    let is_short = spec.unrestricted && too_few_are_left(spec.voters(), stops);
    let end = |stop: &Stop| {
        let mut obstacles = peer_downtimes(spec.voters(), stop, stops);
        obstacles.extend(exemptions.iter().map(|it| it.interval.clone()));
        stopped(stop, &obstacles, settings.recovery_ns, is_short)
    };
    let late: Vec<Stop> =
        outcome.newcomers.iter().filter_map(|one| joins_late(one, *end_ns)).collect();
    let ends: Vec<Exemption> = stops.iter().chain(&late).map(end).collect();
    exemptions.extend(ends);
    let records = late_streams::without_excused(&history.records, &exemptions, model, &settings);
    let mut exemptions = counted(model, &table::HINDERED_MEMBER, exemptions);
    let latency = spec.network.longest_latency();
    let slow =
        too_slow(spec.members, 2 * (latency.base_ns + latency.jitter_ns), spec.cluster.election_ms);
    exemptions.extend(counted(model, &table::SLOW_NETWORK, slow).into_iter().inspect(|it| {
        model.not_checked_for(u64::MAX, format!("availability, because of an {}", it.cause.what));
    }));
    if spec.traffic.cache_clients + spec.traffic.calls.proxy_permille > 0 {
        let mut indirect = of_indirect_clients(&exemptions);
        if spec.traffic.calls.proxy_permille > 0 && !target.capabilities().takes_plan_settings {
            indirect.extend(of_default_timeout(&exemptions));
        }
        exemptions.extend(counted(model, &table::INDIRECT_CLIENT, indirect));
        for (number, _) in (1..)
            .zip(model.epochs())
            .filter(|(_, it)| it.opened_ns.is_some() && it.caches_ns.is_none())
        {
            model.not_checked(format!("cached reads and watches in epoch {number}, which ended before every cache had noticed it"));
        }
    }
    for Exemption { scope, interval, cause } in &exemptions {
        if let Scope::Members(members) | Scope::Links { from: members, .. } = scope {
            let time = interval.start..interval.end.saturating_add(settings.recovery_ns);
            for member in members.iter().map(|it| Member::of(*it as u32)) {
                model.annotate(Topic::Exempt, Some(member), time.clone(), cause.what.clone());
            }
        }
    }
    let leaders: Vec<LeaderChange> = leaders
        .iter()
        .map(|one| LeaderChange { at_ns: one.at_ns, member: one.member.into(), term: one.term })
        .collect();
    if sabotaged!("the service is not judged") {
        return Availability::default();
    }
    let run = Run {
        records: &records,
        calls: &outcome.calls,
        members: spec.members.into(),
        exemptions: &exemptions,
        leaders: &leaders,
        candidacies: outcome.candidacies.as_deref(),
        end_ns: *end_ns,
        settings,
    };
    check_unless_policy_is_stale(target, outcome, &run, model)
}

fn check_unless_policy_is_stale(
    target: &dyn Target,
    outcome: &Outcome,
    run: &Run<'_>,
    model: &Model,
) -> Availability {
    let result = check_each_epoch(run, model);
    let has_refused = result.checks.iter().any(|it| it.name == LOCAL && it.finding.is_some());
    let earlier = model.earlier_access();
    let changes = earlier.iter().chain([&outcome.access]).flat_map(|access| &access.changes);
    let enabled_ns = changes.filter(|it| it.setting == Setting::Enabled).map(|it| it.call_ns).min();
    match enabled_ns.filter(|_| has_refused && target.capabilities().rejects_other_histories) {
        Some(enabled_ns) => {
            let latency_ns = run.settings.latency_ns;
            let cause =
                unconfirmed_policy::Cause { enabled_ns, steady: &result.steady, latency_ns };
            let records = cause.without_excused(run.records, model);
            check_each_epoch(&Run { records: &records, ..*run }, model)
        }
        None => result,
    }
}

/// Counts exemptions as uses of an excuse. The availability checks apply the members and the interval of each.
fn counted(
    model: &Model,
    excuse: &Excuse,
    exemptions: impl IntoIterator<Item = Exemption>,
) -> Vec<Exemption> {
    exemptions
        .into_iter()
        .filter(|_| model.excuses_now(excuse, [0_u64], 0_u64, "service."))
        .collect()
}

fn check_each_epoch(whole: &Run<'_>, model: &Model) -> Availability {
    let arbiter = model.machines(|it| it.role == Role::Arbiter).pop().map(u64::from);
    let numbered = |(at_ns, voters): (u64, Vec<Member>)| (at_ns, numbers(&voters));
    let voters: Vec<_> = model.possible_voters().into_iter().map(numbered).collect();
    let mut sum = Availability { exempt_permille: 1000, ..Availability::default() };
    for epoch in model.epochs() {
        let time = epoch.began_ns..epoch.ended_ns.unwrap_or(whole.end_ns);
        let before = (time.start > 0)
            .then(|| of_all(whole.members, 0..time.start, "change of epoch", Impact::Outage));
        let candidacies = whole.candidacies.map(|all| {
            all.iter().copied().filter(|it| time.contains(&it.at_ns)).collect::<Vec<_>>()
        });
        let mut leaders = whole.leaders.to_vec();
        leaders.retain(|it| time.contains(&it.at_ns));
        let own = (time != (0..whole.end_ns) || !epoch.outsiders.is_empty())
            .then(|| epoch.records(whole.records));
        let run = Run {
            records: own.as_deref().unwrap_or(whole.records),
            exemptions: &whole.exemptions.iter().cloned().chain(before).collect::<Vec<_>>(),
            leaders: &leaders,
            candidacies: candidacies.as_deref(),
            end_ns: time.end,
            ..*whole
        };
        let mut part = service::check(&run, &voters, arbiter);
        for (check, earlier) in part.checks.iter_mut().zip(sum.checks) {
            check.examined += earlier.examined;
            check.finding = earlier.finding.or(check.finding.take());
        }
        let checked = u64::from(1000 - part.exempt_permille) * time.end / whole.end_ns.max(1);
        sum.exempt_permille = sum.exempt_permille.saturating_sub(checked as u32);
        sum.checks = part.checks;
        sum.examined_records.extend(part.examined_records);
        sum.steady.extend(part.steady);
    }
    sum
}

/// A proxy or a library must leave a member that is down, hangs or has no leader. It may stay with one that works in
/// part or at times, so every other cause exempts its clients.
fn of_indirect_clients(exemptions: &[Exemption]) -> Vec<Exemption> {
    const TOTAL: [&str; 8] =
        ["kill", "stop", "exit", "rejoin", "pause", "suspend", "isolate", "partition"];
    let of_members =
        exemptions.iter().filter(|it| matches!(it.scope, Scope::Members(_) | Scope::Links { .. }));
    let partial =
        of_members.filter(|it| !it.cause.what.split(' ').take(1).any(|word| TOTAL.contains(&word)));
    partial.map(|it| Exemption { scope: Scope::Clients(vec![0]), ..it.clone() }).collect()
}

/// An executable proxy keeps its default request timeout, and may wait that long for a member that has failed it.
fn of_default_timeout(exemptions: &[Exemption]) -> Vec<Exemption> {
    let of_members =
        exemptions.iter().filter(|exemption| !matches!(exemption.scope, Scope::Clients(_)));
    let extended = |exemption: &Exemption| Exemption {
        scope: Scope::Clients(vec![0]),
        interval: exemption.interval.start..exemption.interval.end.saturating_add(PROXY_TIMEOUT_NS),
        cause: exemption.cause.clone(),
    };
    of_members.map(extended).collect()
}

fn of_all(members: u64, time: Range<u64>, what: &str, impact: Impact) -> Exemption {
    Exemption::of_members((1..=members).collect(), time, what.to_owned(), impact)
}

/// Exempts the five election timeouts for which an executable `mettled` listens before it founds a cluster alone.
fn of_only_founder(spec: &RunSpec, target: &dyn Target) -> Option<Exemption> {
    let capabilities = target.capabilities();
    let listens = capabilities.rejects_other_histories && !capabilities.takes_plan_settings;
    let time = 0..5 * spec.cluster.election_ms * MILLISECOND;
    (listens && spec.voters() == 1)
        .then(|| of_all(spec.members.into(), time, "founding", Impact::Outage))
}

/// Exempts the members that the operator has stopped or displaced, or whose membership it has left uncertain.
fn of_operator(model: &Model) -> Vec<Exemption> {
    let kinds = [
        (Impairment::Stopped, "stop"),
        (Impairment::Displaced, "rejoin"),
        (Impairment::ChangingMembership, "membership change"),
        (Impairment::Contested, "competing cluster"),
    ];
    let of_kind = |(kind, what)| {
        let periods = model.periods(kind).into_iter();
        periods.map(move |(member, time)| of_member(member, time, what, Impact::Outage))
    };
    kinds.into_iter().flat_map(of_kind).collect()
}

/// Extends a slowdown that leaves a backlog of unanswered writes until a new write succeeds, up to a limit.
fn extend_until_drained(
    spec: &RunSpec,
    exemptions: &mut [Exemption],
    records: &[Record],
    settings: &ServiceSettings,
) {
    let puts = || records.iter().filter(|it| matches!(it.request, Request::Put(_)));
    for Exemption { interval, .. } in
        exemptions.iter_mut().filter(|it| it.cause.impact == Impact::Slowdown)
    {
        let backlog =
            puts().filter(|it| interval.contains(&it.call_ns) && it.return_ns.is_none()).count();
        if backlog >= BACKLOG {
            let served = puts()
                .filter(|it| it.call_ns >= interval.end && it.outcome == history::Outcome::Ok);
            // With a lowered batch size, each write may need an fsync of its own.
            let syncs = backlog as u64 / (spec.limits.wal_batch_bytes / 4096).max(1);
            let drain_ns = DRAIN_NS + 2 * syncs * spec.disk.sync.base_ns;
            let limit_ns =
                interval.end.saturating_add(drain_ns.saturating_sub(settings.recovery_ns));
            interval.end = served.filter_map(|it| it.return_ns).fold(limit_ns, u64::min);
        }
    }
}

/// Exempts all members for the whole run if the election timeout is too short for the network latency.
///
/// # Source
/// etcd's tuning guide: the election timeout should be at least ten round trips.
fn too_slow(members: u32, round_trip_ns: u64, election_ms: u64) -> Option<Exemption> {
    let is_slow = 10 * round_trip_ns > election_ms * MILLISECOND;
    let what = "election timeout below ten round trips";
    is_slow.then(|| of_all(members.into(), 0..u64::MAX, what, Impact::Slowdown))
}

/// Returns whether the members that exited and never recovered leave less than a quorum. In that case no member can be
/// repaired from its peers.
fn too_few_are_left(members: u32, stops: &[Stop]) -> bool {
    let lost: BTreeSet<u32> =
        stops.iter().filter(|stop| stop.back_ns.is_none()).map(|stop| stop.member).collect();
    members - (lost.len() as u32) < members / 2 + 1
}

/// Returns the downtimes of peers that are no longer restarted, or nothing if the remaining peers are a quorum.
/// A member that has lost its log cannot vote, so its peers must elect a leader and readmit it on their own.
fn peer_downtimes(members: u32, stop: &Stop, stops: &[Stop]) -> Vec<Range<u64>> {
    let away = stops.iter().filter(|other| other.last && other.member != stop.member);
    let away: Vec<_> = away.map(|other| other.at_ns..other.back_ns.unwrap_or(u64::MAX)).collect();
    let others = members as usize - 1;
    if others.saturating_sub(away.len()) > members as usize / 2 { Vec::new() } else { away }
}

/// Treats a member that starts without a log as down for as long as it waits for its peers.
fn joins_late(newcomer: &RejoiningMember, end_ns: u64) -> Option<Stop> {
    let RejoiningMember { member, at_ns, began_ns } = *newcomer;
    let is_late = began_ns.is_none_or(|began_ns| began_ns > at_ns + RESTART_NS);
    is_late.then(|| Stop {
        member: member.into(),
        at_ns,
        back_ns: Some(began_ns.unwrap_or(end_ns)),
        reason: "waits for its peers before it can join".to_owned(),
        last: false,
        explained: true,
    })
}

/// Returns the exemption for a member that exited. It lasts until the member has restarted and restored any lost log or
/// state, which must happen soon after no fault affects its peers. A separate check reports unexplained exits.
fn stopped(stop: &Stop, obstacles: &[Range<u64>], recovery_ns: u64, is_short: bool) -> Exemption {
    let start_ns = stop.at_ns + RESTART_NS;
    let due_ns = |from_ns: u64| from_ns.saturating_add(recovery_ns + REPAIR_NS);
    let mut free_ns = start_ns;
    while let Some(later) = obstacles
        .iter()
        .filter(|span| span.start < due_ns(free_ns) && span.end > free_ns)
        .map(|span| span.end)
        .max()
    {
        free_ns = later;
    }
    let back_ns = stop.back_ns.unwrap_or(start_ns);
    let is_lost = stop.last || is_short && stop.back_ns.is_none();
    let end_ns = if is_lost { u64::MAX } else { back_ns.clamp(start_ns, due_ns(free_ns)) };
    let what = format!("exit of m{}", stop.member);
    Exemption::of_members(vec![stop.member.into()], stop.at_ns..end_ns, what, Impact::Outage)
}

fn settings(spec: &RunSpec, target: &dyn Target) -> ServiceSettings {
    let required = &spec.service;
    ServiceSettings {
        latency_ns: required.latency_ns,
        usual_ns: required.usual_latency_ns,
        mib_ns: mib_ns(spec),
        recovery_ns: required.recovery * spec.cluster.election_ms * MILLISECOND,
        silence_ns: notices_silence_ns(spec.cluster.election_ms),
        pending_ns: required.pending_ns,
        // An arbiter that wins an election hands over, which is a second change.
        changes_per_fault: required.changes_per_fault
            * if spec.arbiter().is_some() { 2 } else { 1 },
        change_every_ns: required.change_every_ns,
        // The proposal limit of a real process is unknown.
        has_waiting_room: target.capabilities().takes_plan_settings
            && spec.limits.waiting_proposals >= 1_000,
    }
}

/// Returns the transfer time allowed per MiB. If the network splits writes into segments, one of the hundreds in each
/// window hits the tail latency and blocks those behind it.
fn mib_ns(spec: &RunSpec) -> u64 {
    let is_cut = spec.network.segment_bytes > 0;
    MIB_NS + if is_cut { WINDOWS * spec.network.latency.tail_ns } else { 0 }
}

#[cfg(test)]
mod tests {
    use mettle_scenarios::time::SECOND;

    use super::*;

    fn fault_interval(start_s: u64, end_s: u64) -> Range<u64> {
        start_s * SECOND..end_s * SECOND
    }

    /// Returns an exit at 10 s, after which the member is back at 60 s.
    fn stop(member: u32, last: bool) -> Stop {
        let (at_ns, back_ns) = (10 * SECOND, Some(60 * SECOND));
        Stop { member, at_ns, back_ns, reason: String::new(), last, explained: true }
    }

    /// Returns when the exemption of a member that exited at 10 s ends (ms).
    fn exempt_until_ms(back_s: u64, obstacles: &[Range<u64>]) -> u64 {
        let stop = Stop { back_ns: Some(back_s * SECOND), ..stop(2, false) };
        stopped(&stop, obstacles, 5 * SECOND, false).interval.end / MILLISECOND
    }

    #[test]
    fn a_member_without_its_log_waits_for_a_quorum_of_peers() {
        let away = |members, stops: &[Stop]| peer_downtimes(members, &stop(3, false), stops).len();
        assert_eq!(away(3, &[stop(2, true), stop(3, false)]), 1);
        assert_eq!(
            away(3, &[stop(2, false), stop(3, true)]),
            0,
            "m2 restarts by itself, and m3 is the waiting member"
        );
        assert_eq!(away(4, &[stop(2, true)]), 1, "two peers are not a quorum of four");
        assert_eq!(away(5, &[stop(2, true)]), 0, "three of the four peers are up");
        assert_eq!(away(5, &[stop(1, true), stop(2, true)]), 2);
    }

    #[test]
    fn a_joining_member_counts_as_down_until_it_has_a_log() {
        let newcomer =
            |began_ns| RejoiningMember { member: Member::new(2), at_ns: 5 * SECOND, began_ns };
        let back = |began_ns| joins_late(&newcomer(began_ns), 60 * SECOND).map(|stop| stop.back_ns);
        assert_eq!(back(Some(6 * SECOND)), None, "a normal start takes as long");
        assert_eq!(back(Some(9 * SECOND)), Some(Some(9 * SECOND)));
        assert_eq!(back(None), Some(Some(60 * SECOND)), "the member never joined");
    }

    #[test]
    fn a_member_is_exempt_while_faults_delay_its_repair() {
        assert_eq!(exempt_until_ms(11, &[]), 11_250, "the restart delay is always exempt");
        assert_eq!(exempt_until_ms(14, &[]), 14_000);
        assert_eq!(exempt_until_ms(60, &[]), 19_250, "no fault delays the repair");
        assert_eq!(exempt_until_ms(60, &[fault_interval(5, 30)]), 38_000);
        assert_eq!(exempt_until_ms(60, &[fault_interval(5, 30), fault_interval(33, 50)]), 58_000);
        assert_eq!(
            exempt_until_ms(60, &[fault_interval(25, 50)]),
            19_250,
            "the fault starts after the repair was due"
        );
    }

    #[test]
    fn an_exemption_covers_only_its_member_and_its_time() {
        let (model, member) = (Model::default(), Member::new(2));
        model.impair(member, Impairment::Stopped, 10);
        model.restore(member, Impairment::Stopped, 20);
        model.impair(member, Impairment::Targeted, 30);
        let all = counted(&model, &table::HINDERED_MEMBER, of_operator(&model));
        assert_eq!(all, [of_member(member, 10..20, "stop", Impact::Outage)]);
        assert_eq!(model.excuses().of(&table::HINDERED_MEMBER), 1);
    }

    #[test]
    fn a_proxy_must_leave_a_dead_member() {
        let exempts = |what| {
            of_indirect_clients(&[of_member(Member::new(2), 10..20, what, Impact::Outage)]).len()
        };
        assert_eq!(["slow_disk", "kill", "partition"].map(exempts), [1, 0, 0]);
        let waits =
            of_default_timeout(&[of_member(Member::new(2), 10..20, "kill", Impact::Outage)]);
        assert_eq!(waits[0].interval, 10..20 + PROXY_TIMEOUT_NS);
    }

    #[test]
    fn ten_round_trips_are_enough_for_an_election() {
        let exempts = |election_ms| too_slow(3, 10 * MILLISECOND, election_ms).is_some();
        assert!(exempts(99) && !exempts(100), "only the first is a slow_network");
    }
}
