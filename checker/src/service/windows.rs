//! Splits a run into windows: intervals in which the same quorum is healthy, meaning unaffected by any fault.

use std::ops::Range;

use super::{Exemption, LeaderChange, Run};
use crate::display;

/// A bit set of members; member 1 is bit 0.
type Members = u32;

/// An interval in which the same quorum is healthy. It is *steady* once the recovery timeout has passed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Window {
    /// The start time (ns).
    pub(super) from_ns: u64,
    /// The end time (ns).
    pub(super) to_ns: u64,
    able: Members,
    voters: Members,
    /// Whether no member is merely slow. A proxy or a library must leave a member that fails, but may keep a slow one.
    serves_indirect: bool,
    /// Since when each member has been continuously healthy (ns), by member index. Valid only for healthy members.
    able_since_ns: Vec<u64>,
    /// Whether all members are healthy.
    pub(super) whole: bool,
    /// The event that started the window, as described in messages.
    since: String,
}

impl Window {
    /// Returns whether a member is healthy in this window.
    pub(super) fn has(&self, member: u64) -> bool {
        bit(member).map_or(member == 0 && self.serves_indirect, |bit| self.able & bit != 0)
    }

    /// Returns whether these members include a quorum of the voters.
    pub(super) fn is_quorum(&self, members: impl Iterator<Item = u64>) -> bool {
        (set(&members.collect::<Vec<_>>()) & self.voters).count_ones()
            > self.voters.count_ones() / 2
    }

    /// Returns whether a member is stable at `at_ns`: healthy for at least the recovery timeout.
    pub(super) fn is_stable(&self, run: &Run<'_>, member: u64, at_ns: u64) -> bool {
        let place = member.checked_sub(1).and_then(|place| usize::try_from(place).ok());
        let since_ns = place.and_then(|place| self.able_since_ns.get(place));
        let settled = |since_ns: &u64| since_ns.saturating_add(run.settings.recovery_ns) <= at_ns;
        self.has(member) && since_ns.is_some_and(settled)
    }

    /// Returns whether no other member could win an election at `at_ns`: for at least the recovery timeout, the leader
    /// has been in office and healthy, and a quorum has been healthy.
    pub(super) fn kept_quorum(&self, run: &Run<'_>, leader: &LeaderChange, at_ns: u64) -> bool {
        let settled = (1..=run.members).filter(|one| self.is_stable(run, *one, at_ns));
        let led_ns = at_ns.saturating_sub(leader.at_ns);
        self.is_stable(run, leader.member, at_ns)
            && self.is_quorum(settled)
            && led_ns >= run.settings.recovery_ns
    }

    /// Returns the time at which the window becomes steady: its start plus the recovery timeout (ns).
    pub(super) fn steady_ns(&self, run: &Run<'_>) -> u64 {
        self.from_ns.saturating_add(run.settings.recovery_ns)
    }

    /// Returns whether an interval falls entirely within the steady part of the window.
    pub(super) fn covers(&self, run: &Run<'_>, from_ns: u64, to_ns: u64) -> bool {
        from_ns >= self.steady_ns(run) && to_ns <= self.to_ns
    }

    /// Like [`Window::covers`], if `member` must serve then. A proxy or a library may first try each unhealthy member,
    /// with a request timeout of up to half the recovery timeout.
    pub(super) fn serves(&self, run: &Run<'_>, member: u64, from_ns: u64, to_ns: u64) -> bool {
        let tries =
            if member == 0 { run.members.saturating_sub(self.able.count_ones().into()) } else { 0 };
        self.has(member)
            && self.covers(
                run,
                from_ns.saturating_sub(tries * (run.settings.recovery_ns / 2)),
                to_ns,
            )
    }

    /// Describes a time in the window: `2.1 s after the kill of m2 began, with m1 and m3 healthy`.
    pub(super) fn told(&self, at_ns: u64) -> String {
        let after = display::duration(at_ns.saturating_sub(self.from_ns));
        if self.whole {
            return format!("{after} after {}, with all members healthy", self.since);
        }
        format!("{after} after {}, with {} healthy", self.since, names(self.able))
    }
}

/// Returns the windows of a run, sorted by time.
pub(super) fn windows(run: &Run<'_>, voters: &[(u64, Vec<u64>)]) -> Vec<Window> {
    let of_members = run.exemptions.iter().filter(|exemption| exemption.scope.is_of_cluster());
    let exemptions: Vec<Exemption> = of_members.map(lasting).collect();
    let mut edges: Vec<u64> = vec![0, run.end_ns];
    edges.extend(
        exemptions.iter().flat_map(|exemption| [exemption.interval.start, exemption.interval.end]),
    );
    edges.extend(voters.iter().map(|(at_ns, _)| *at_ns));
    let voters_at = |at_ns| voters.iter().rfind(|it| it.0 <= at_ns).map_or(0, |it| set(&it.1));
    let active =
        |at_ns| exemptions.iter().filter(|it| it.interval.contains(&at_ns)).collect::<Vec<_>>();
    let depends_on_leader = |at_ns: &u64| {
        let holding = active(*at_ns);
        holding.iter().any(|it| it.degrades()) || quorums(voters_at(*at_ns), &holding).len() > 1
    };
    edges.extend(run.leaders.iter().map(|one| one.at_ns).filter(depends_on_leader));
    edges.retain(|edge| *edge <= run.end_ns);
    edges.sort_unstable();
    edges.dedup();
    let mut windows: Vec<Window> = Vec::new();
    for edge in edges.windows(2) {
        let (from_ns, to_ns) = (edge[0], edge[1]);
        let (holding, voters) = (active(from_ns), voters_at(from_ns));
        let leader = run.leaders.iter().rfind(|it| it.at_ns <= from_ns).map(|it| it.member);
        let Some(able) = able(run.members, voters, leader, &holding) else { continue };
        let serves_indirect = holding.iter().all(|it| !it.degrades());
        if has_unhealthy_leader(leader, voters, able, &holding) {
            continue;
        }
        let whole = u64::from(able.count_ones()) == run.members;
        let since = since(&exemptions, from_ns);
        let before = windows.last().filter(|before| before.to_ns == from_ns);
        let able_since_ns = (1..=run.members)
            .map(|member| match before {
                Some(before) if before.has(member) => before.able_since_ns[member as usize - 1],
                _ => from_ns,
            })
            .collect();
        // Every fault start or end begins a new window, even if the healthy set is unchanged: the fault may have
        // changed the leader.
        windows.push(Window {
            from_ns,
            to_ns,
            able,
            voters,
            serves_indirect,
            able_since_ns,
            whole,
            since,
        });
    }
    windows
}

/// Extends an instantaneous fault to 1 ns, so that it still starts a new window.
fn lasting(exemption: &Exemption) -> Exemption {
    let end_ns = exemption.interval.end.max(exemption.interval.start.saturating_add(1));
    Exemption { interval: exemption.interval.start..end_ns, ..exemption.clone() }
}

/// Describes the event at the window boundary `at_ns`.
fn since(exemptions: &[Exemption], at_ns: u64) -> String {
    let over = exemptions.iter().find(|exemption| exemption.interval.end == at_ns);
    let begun = exemptions.iter().find(|exemption| exemption.interval.start == at_ns);
    match (over, begun) {
        (_, Some(begun)) => format!("the {} began", begun.cause.what),
        (Some(over), None) => format!("the {} ended", over.cause.what),
        (None, None) if at_ns == 0 => "the run started".to_owned(),
        (None, None) => "a change of leader or voters".to_owned(),
    }
}

/// Returns the healthy members: the largest connected quorum, and the non-voters that are connected to it. If several
/// quorums are equally large, one with the leader must serve.
fn able(
    members: u64,
    voters: Members,
    leader: Option<u64>,
    holding: &[&Exemption],
) -> Option<Members> {
    let quorum = match &quorums(voters, holding)[..] {
        [only] => *only,
        several => {
            *several.iter().find(|it| leader.and_then(bit).is_some_and(|bit| *it & bit != 0))?
        }
    };
    let others = (1..=members)
        .filter_map(bit)
        .filter(|it| it & voters == 0 && is_healthy(quorum | it, holding));
    Some(others.fold(quorum, |all, bit| all | bit))
}

/// Returns the largest healthy quorums.
fn quorums(voters: Members, holding: &[&Exemption]) -> Vec<Members> {
    let is_quorum =
        |some: &Members| some & !voters == 0 && some.count_ones() > voters.count_ones() / 2;
    let mut all =
        (1..=voters).filter(is_quorum).filter(|it| is_healthy(*it, holding)).collect::<Vec<_>>();
    let largest = all.iter().map(|some| some.count_ones()).max();
    all.retain(|some| Some(some.count_ones()) == largest);
    all
}

/// Returns whether no fault affects these members or the links between them.
fn is_healthy(some: Members, holding: &[&Exemption]) -> bool {
    holding.iter().all(|Exemption { scope, .. }| {
        let (from, to) = (some & set(scope.members()), some & set(scope.receivers()));
        // A member has no link to itself.
        from == 0
            || !scope.receivers().is_empty() && (to == 0 || from == to && from.is_power_of_two())
    })
}

fn set(members: &[u64]) -> Members {
    members.iter().filter_map(|one| bit(*one)).fold(0, |all, bit| all | bit)
}

/// Returns whether the leader is outside the healthy quorum, and no active fault forces it to lose leadership.
fn has_unhealthy_leader(
    leader: Option<u64>,
    voters: Members,
    able: Members,
    holding: &[&Exemption],
) -> bool {
    let Some(leader) = leader.filter(|leader| bit(*leader).is_some_and(|bit| able & bit == 0))
    else {
        return false;
    };
    let on = |side: &[u64]| side.contains(&leader);
    let struck =
        |exemption: &&&Exemption| on(exemption.scope.members()) || on(exemption.scope.receivers());
    let degrading: Vec<bool> =
        holding.iter().filter(struck).map(|exemption| exemption.degrades()).collect();
    // A slow leader also keeps its leadership during a partition that leaves it a quorum.
    !degrading.contains(&false)
        || degrading.contains(&true) && reaches_quorum(voters, leader, holding)
}

/// Returns whether the leader has two-way links, however slow, to enough members to form a quorum.
fn reaches_quorum(voters: Members, leader: u64, holding: &[&Exemption]) -> bool {
    let parts = |exemption: &Exemption, other: u64| {
        if exemption.scope.receivers().is_empty() {
            return exemption.scope.members().contains(&leader)
                || exemption.scope.members().contains(&other);
        }
        let cuts = |from: u64, to: u64| {
            exemption.scope.members().contains(&from) && exemption.scope.receivers().contains(&to)
        };
        other != leader && (cuts(leader, other) || cuts(other, leader))
    };
    let is_reached = |other: &u64| {
        holding.iter().all(|exemption| exemption.degrades() || !parts(exemption, *other))
    };
    (set(&(1..=16).filter(is_reached).collect::<Vec<_>>()) & voters).count_ones()
        > voters.count_ones() / 2
}

fn bit(member: u64) -> Option<Members> {
    let place = member.checked_sub(1)?;
    u32::try_from(place).ok().filter(|place| *place < 16).map(|place| 1 << place)
}

/// Formats a set of members: `m1 and m3`.
fn names(some: Members) -> String {
    let named = (1..=16).filter(|one| bit(*one).is_some_and(|bit| some & bit != 0));
    let all: Vec<String> = named.map(|one| format!("m{one}")).collect();
    match all.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => all.concat(),
    }
}

/// Returns the fraction of the run outside steady windows, averaged over the members, in permille.
pub(super) fn exempt_permille(run: &Run<'_>, windows: &[Window]) -> u32 {
    let steady = |window: &Window| {
        u128::from(window.to_ns.saturating_sub(window.steady_ns(run)))
            * u128::from(window.able.count_ones())
    };
    let all = u128::from(run.end_ns) * u128::from(run.members);
    let checked = (1000 * windows.iter().map(steady).sum::<u128>()).checked_div(all);
    1000 - checked.unwrap_or(0) as u32
}

/// Returns each member and interval in which it must serve.
pub(super) fn steady(run: &Run<'_>, windows: &[Window]) -> Vec<(u64, Range<u64>)> {
    let mut all = Vec::new();
    for window in windows.iter().filter(|it| it.steady_ns(run) < it.to_ns) {
        let healthy = (1..=run.members).filter(|member| window.has(*member));
        all.extend(healthy.map(|member| (member, window.steady_ns(run)..window.to_ns)));
    }
    all
}
