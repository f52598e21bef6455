//! Hands the service of a run to its judge: records, calls, faults, leaders, and what is asked.

use std::collections::BTreeSet;
use std::ops::Range;

use mettle_checker::history::History;
use mettle_checker::service::{
    self, Availability, Exemption, Impact, LeaderChange, Run, ServiceSettings,
};
use mettle_reports::timeline::{Stop, Timeline};
use mettle_scenarios::Plan;

use crate::client::notices_silence_ns;
use crate::outcome::{Newcomer, Outcome};
use crate::sabotage::sabotaged;

const MILLISECOND_NS: u64 = 1_000_000;

/// The longest time until the supervisor starts a member again that ended by itself.
const RESTART_NS: u64 = 1_250 * MILLISECOND_NS;

/// The longest time in which a member gets its log or its state back, once the others serve.
const REPAIR_NS: u64 = 3_000 * MILLISECOND_NS;

/// What each MiB of an answer may take on its way (ns). HTTP/2 lets a client's window come at a time, however quick the
/// member is: over a network of 2 ms, answers of 1 to 15 MiB took 75 to 110 ms for each.
const MIB_NS: u64 = 100 * MILLISECOND_NS;

/// Windows of the simulated TCP in a MiB.
const WINDOWS: u64 = 4;

/// Judges the service of a run.
pub(super) fn service_of(plan: &Plan, outcome: &Outcome, history: &History) -> Availability {
    let Timeline { end_ns, leaders, stops, .. } = &outcome.timeline;
    let mut exemptions = outcome.exemptions.clone();
    let settings = settings(plan);
    let is_short = plan.unrestricted && too_few_are_left(plan.members, stops);
    let end = |stop: &Stop| {
        let mut obstacles = helpers_away(plan.members, stop, stops);
        obstacles.extend(exemptions.iter().map(|it| it.interval.clone()));
        stopped(stop, &obstacles, settings.recovery_ns, is_short)
    };
    let late: Vec<Stop> =
        outcome.newcomers.iter().filter_map(|one| joins_late(one, *end_ns)).collect();
    let ends: Vec<Exemption> = stops.iter().chain(&late).map(end).collect();
    exemptions.extend(ends);
    exemptions.extend(too_slow(plan));
    let leaders: Vec<LeaderChange> = leaders
        .iter()
        .map(|one| LeaderChange { at_ns: one.at_ns, member: one.member.into(), term: one.term })
        .collect();
    if sabotaged!("the service is not judged") {
        return Availability::default();
    }
    service::check(&Run {
        records: &history.records,
        calls: &outcome.calls,
        members: plan.members.into(),
        exemptions: &exemptions,
        leaders: &leaders,
        candidacies: outcome.candidacies.as_deref(),
        end_ns: *end_ns,
        settings,
    })
}

/// A network on which the election timeout is too short strikes everybody from begin to end.
///
/// # Source
/// etcd's tuning guide: the election timeout should be at least ten round trips.
fn too_slow(plan: &Plan) -> Option<Exemption> {
    let latency = plan.network.latency;
    let round_trip_ns = 2 * (latency.base_ns + latency.jitter_ns);
    let is_slow = 10 * round_trip_ns > plan.cluster.election_ms * MILLISECOND_NS;
    let what = "election timeout below ten round trips".to_owned();
    is_slow.then(|| {
        Exemption::of_members(
            (1..=plan.members.into()).collect(),
            0..u64::MAX,
            what,
            Impact::Slowdown,
        )
    })
}

/// Whether so many members ended and never had their files again that the others are no quorum: then
/// nobody can give anything back.
fn too_few_are_left(members: u32, stops: &[Stop]) -> bool {
    let lost: BTreeSet<u32> =
        stops.iter().filter(|stop| stop.back_ns.is_none()).map(|stop| stop.member).collect();
    members - (lost.len() as u32) < members / 2 + 1
}

/// When others were down that ended too often, if the rest is no majority of the others: a member that has lost its log
/// asks a majority of them whether it may begin anew.
fn helpers_away(members: u32, stop: &Stop, stops: &[Stop]) -> Vec<Range<u64>> {
    let away = stops.iter().filter(|other| other.last && other.member != stop.member);
    let away: Vec<_> = away.map(|other| other.at_ns..other.back_ns.unwrap_or(u64::MAX)).collect();
    let others = members as usize - 1;
    if others.saturating_sub(away.len()) > others / 2 { Vec::new() } else { away }
}

/// A member that starts without a log and waits for the others is as good as down.
fn joins_late(newcomer: &Newcomer, end_ns: u64) -> Option<Stop> {
    let Newcomer { member, at_ns, began_ns } = *newcomer;
    let is_late = began_ns.is_none_or(|began_ns| began_ns > at_ns + RESTART_NS);
    is_late.then(|| Stop {
        member: member.into(),
        at_ns,
        back_ns: Some(began_ns.unwrap_or(end_ns)),
        reason: "waits for the others".to_owned(),
        last: false,
        explained: true,
    })
}

/// A member that ended by itself does not serve until it has started again and, if it lost its log or its
/// state, has got that back from the others: soon after nothing strikes the others any more. Whether
/// its end had a cause is a finding of its own.
fn stopped(stop: &Stop, obstacles: &[Range<u64>], recovery_ns: u64, is_short: bool) -> Exemption {
    let start_ns = stop.at_ns + RESTART_NS;
    let owed_ns = |from_ns: u64| from_ns.saturating_add(recovery_ns + REPAIR_NS);
    let mut free_ns = start_ns;
    while let Some(later) = obstacles
        .iter()
        .filter(|span| span.start < owed_ns(free_ns) && span.end > free_ns)
        .map(|span| span.end)
        .max()
    {
        free_ns = later;
    }
    let back_ns = stop.back_ns.unwrap_or(start_ns);
    let is_lost = stop.last || is_short && stop.back_ns.is_none();
    let end_ns = if is_lost { u64::MAX } else { back_ns.clamp(start_ns, owed_ns(free_ns)) };
    let what = format!("exit of m{}", stop.member);
    Exemption::of_members(vec![stop.member.into()], stop.at_ns..end_ns, what, Impact::Outage)
}

fn settings(plan: &Plan) -> ServiceSettings {
    let asked = &plan.service;
    ServiceSettings {
        latency_ns: asked.latency_ns,
        usual_ns: asked.usual_latency_ns,
        mib_ns: mib_ns(plan),
        recovery_ns: asked.recovery * plan.cluster.election_ms * MILLISECOND_NS,
        silence_ns: notices_silence_ns(plan.cluster.election_ms),
        pending_ns: asked.pending_ns,
        changes_per_fault: asked.changes_per_fault,
        change_every_ns: asked.change_every_ns,
        // The limits of a real member are not known.
        has_waiting_room: cfg!(madsim) && plan.limits.waiting_proposals >= 1_000,
    }
}

/// Where a write goes in segments, one of the hundreds in a window meets the tail of the latency, and the others wait
/// behind it.
fn mib_ns(plan: &Plan) -> u64 {
    let is_cut = plan.network.segment_bytes > 0;
    MIB_NS + if is_cut { WINDOWS * plan.network.latency.tail_ns } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::Member;

    const SECOND_NS: u64 = 1_000 * MILLISECOND_NS;

    fn strike(start_s: u64, end_s: u64) -> Range<u64> {
        start_s * SECOND_NS..end_s * SECOND_NS
    }

    /// Until when a member that ended at 10 s is excused, in milliseconds.
    fn excused_ms(back_s: u64, obstacles: &[Range<u64>]) -> u64 {
        let stop = Stop {
            member: 2,
            at_ns: 10 * SECOND_NS,
            back_ns: Some(back_s * SECOND_NS),
            reason: String::new(),
            last: false,
            explained: true,
        };
        stopped(&stop, obstacles, 5 * SECOND_NS, false).interval.end / MILLISECOND_NS
    }

    #[test]
    fn who_has_lost_its_log_waits_for_a_majority_of_the_others() {
        let stop = |member, last| Stop {
            member,
            at_ns: 10 * SECOND_NS,
            back_ns: Some(60 * SECOND_NS),
            reason: String::new(),
            last,
            explained: true,
        };
        let away = |members, stops: &[Stop]| helpers_away(members, &stop(3, false), stops).len();
        assert_eq!(away(3, &[stop(2, true), stop(3, false)]), 1);
        assert_eq!(
            away(3, &[stop(2, false), stop(3, true)]),
            0,
            "it starts again, or is the one that waits"
        );
        assert_eq!(away(5, &[stop(2, true)]), 0, "three others are there");
        assert_eq!(away(5, &[stop(1, true), stop(2, true)]), 2);
    }

    #[test]
    fn who_joins_is_as_good_as_down_until_it_has_a_log() {
        let newcomer =
            |began_ns| Newcomer { member: Member::new(2), at_ns: 5 * SECOND_NS, began_ns };
        let back =
            |began_ns| joins_late(&newcomer(began_ns), 60 * SECOND_NS).map(|stop| stop.back_ns);
        assert_eq!(back(Some(6 * SECOND_NS)), None, "that is no longer than any start");
        assert_eq!(back(Some(9 * SECOND_NS)), Some(Some(9 * SECOND_NS)));
        assert_eq!(back(None), Some(Some(60 * SECOND_NS)), "it never began");
    }

    #[test]
    fn a_member_is_excused_while_it_cannot_get_its_disk_back() {
        assert_eq!(excused_ms(11, &[]), 11_250, "it has to start again");
        assert_eq!(excused_ms(14, &[]), 14_000);
        assert_eq!(excused_ms(60, &[]), 19_250, "nothing keeps the others from helping");
        assert_eq!(excused_ms(60, &[strike(5, 30)]), 38_000);
        assert_eq!(excused_ms(60, &[strike(5, 30), strike(33, 50)]), 58_000);
        assert_eq!(excused_ms(60, &[strike(25, 50)]), 19_250, "that came too late to matter");
    }
}
