//! Checks that every leader change has a cause, and that faults cause a bounded number of elections.

use super::windows::Window;
use super::{
    ELECTIONS, Exemption, Impact, LEADER, LeaderChange, Run, ServiceCheck, ServiceFinding,
};
use crate::display;

/// Checks that the leader does not change in a steady window, unless a fault affects the previous leader (a member in
/// a crash loop may lead briefly). A leader that has long been healthy, together with a quorum, must keep its
/// leadership regardless of faults on other members.
pub(super) fn uncaused(run: &Run<'_>, windows: &[Window], arbiter: Option<u64>) -> ServiceCheck {
    let mut check = ServiceCheck::new(LEADER);
    let steady = windows.iter().filter(|window| window.steady_ns(run) < window.to_ns);
    check.examined = steady.count() as u64;
    for (place, change) in run.leaders.iter().enumerate() {
        let at = windows.partition_point(|window| window.to_ns < change.at_ns);
        let Some(window) = windows.get(at) else { continue };
        let before = place.checked_sub(1).map(|before| &run.leaders[before]);
        let is_steady = window.has(change.member) && window.covers(run, change.at_ns, change.at_ns);
        let cause = match before {
            Some(before) if is_handover(arbiter, before, change, run.settings.recovery_ns) => {
                continue;
            }
            Some(before) if is_deposed_by_term(run, before, change) => continue,
            Some(before) if window.kept_quorum(run, before, change.at_ns) => format!(
                "the previous leader m{} and a quorum had been healthy throughout",
                before.member
            ),
            Some(before) if !window.has(before.member) => continue,
            _ if !is_steady => continue,
            _ => "no injected fault explains this".to_owned(),
        };
        let reason = format!(
            "m{} became leader of term {} at {}, {}: {cause}",
            change.member,
            change.term,
            display::time(change.at_ns),
            window.told(change.at_ns)
        );
        let finding = ServiceFinding { reason, evidence: Vec::new(), at_ns: change.at_ns };
        if check.finding.is_none() {
            check.finding = Some(finding);
        }
    }
    check
}

/// Returns whether a newly elected arbiter passed the leadership to a data member. Its own election needs a cause.
fn is_handover(
    arbiter: Option<u64>,
    before: &LeaderChange,
    change: &LeaderChange,
    limit_ns: u64,
) -> bool {
    arbiter == Some(before.member)
        && change.member != before.member
        && change.term == before.term + 1
        && change.at_ns.saturating_sub(before.at_ns) < limit_ns
}

/// Returns whether a returning member may have forced the election with a higher term. A member that failed before or
/// during an election or leadership transfer may have been a candidate and persisted that term. The leader must then
/// step down when the member returns.
///
/// # Source
/// The Raft paper, section 5.1.
fn is_deposed_by_term(run: &Run<'_>, before: &LeaderChange, change: &LeaderChange) -> bool {
    let mut of_members = run.exemptions.iter().filter(|exemption| exemption.scope.is_of_cluster());
    of_members.any(|exemption| {
        let settled_ns = exemption.interval.end.saturating_add(run.settings.recovery_ns);
        let is_back = exemption.interval.end <= change.at_ns && change.at_ns <= settled_ns;
        let missed_election =
            exemption.interval.start <= before.at_ns && before.at_ns < exemption.interval.end;
        is_back
            && (missed_election || may_affect_successor(run, before, exemption))
            && has_higher_term(run, before, exemption)
    })
}

/// Returns whether the term after the leader's was started before the fault ended, or by an affected member (which
/// may act on delayed pre-vote responses). Returns true if candidacies were not observed.
fn has_higher_term(run: &Run<'_>, leader: &LeaderChange, exemption: &Exemption) -> bool {
    let Some(candidacies) = run.candidacies else { return true };
    let first = candidacies.iter().find(|one| one.term > leader.term);
    first.is_some_and(|one| {
        let mut struck = exemption.scope.members().iter().chain(exemption.scope.receivers());
        one.at_ns <= exemption.interval.end || struck.any(|member| *member == one.member)
    })
}

/// Returns whether `exemption` hit another member while the leader was transferring leadership or was unavailable. That
/// member may have started a term: a transferee skips pre-vote, and pre-vote succeeds while the leader is silent.
///
/// # Source
/// Ongaro's thesis, sections 3.10 and 9.6.
fn may_affect_successor(run: &Run<'_>, leader: &LeaderChange, exemption: &Exemption) -> bool {
    let vacates_leadership = |one: &&Exemption| {
        let silences = one.scope.is_of_cluster() && !one.degrades();
        one.scope.members().contains(&leader.member)
            && (one.cause.impact == Impact::Transfer || silences)
    };
    let mut openings = run.exemptions.iter().filter(vacates_leadership);
    exemption.cause.impact != Impact::Transfer
        && leader.at_ns <= exemption.interval.start
        && exemption.scope.members().iter().any(|member| *member != leader.member)
        && openings.any(|one| one.interval.contains(&exemption.interval.start))
}

/// Checks the number of leader changes: each fault allows a few, plus more the longer it lasts. Single-member
/// clusters are exempt, because the member elects itself immediately on every start.
pub(super) fn bounded(run: &Run<'_>, voters: &[(u64, Vec<u64>)]) -> ServiceCheck {
    let mut check = ServiceCheck::new(ELECTIONS);
    let is_alone =
        |at_ns| voters.iter().rfind(|it| it.0 <= at_ns).is_some_and(|it| it.1.len() == 1);
    if run.members == 1 {
        check.examined = run.leaders.len() as u64;
        return check;
    }
    for group in groups(run) {
        let (from_ns, to_ns) =
            (group.from_ns, group.to_ns.saturating_add(run.settings.recovery_ns));
        let elected: Vec<&LeaderChange> = run
            .leaders
            .iter()
            .filter(|change| from_ns <= change.at_ns && change.at_ns <= to_ns)
            .filter(|change| !is_alone(change.at_ns))
            .collect();
        let held_ns = group.to_ns.min(run.end_ns).saturating_sub(from_ns);
        let most = group.count * run.settings.changes_per_fault
            + held_ns / run.settings.change_every_ns.max(1);
        let found = elected.get(most as usize).map(|change| ServiceFinding {
            reason: format!(
                "from {}, when the {} began, there were {} leader changes within {}; only {} allowed \
                 for {} lasting {}",
                display::time(from_ns),
                group.first,
                elected.len(),
                display::duration(to_ns.min(run.end_ns) - from_ns),
                if most == 1 { "one is".to_owned() } else { format!("{most} are") },
                display::count(group.count as usize, "fault"),
                display::duration(held_ns)
            ),
            evidence: Vec::new(),
            at_ns: change.at_ns,
        });
        check.look(found);
    }
    check
}

/// A group of faults whose effects may overlap in time.
struct FaultGroup<'a> {
    first: &'a str,
    count: u64,
    from_ns: u64,
    to_ns: u64,
}

fn groups<'a>(run: &Run<'a>) -> Vec<FaultGroup<'a>> {
    let of_members = |exemption: &&Exemption| exemption.scope.is_of_cluster();
    let mut exemptions: Vec<&Exemption> = run.exemptions.iter().filter(of_members).collect();
    exemptions.sort_by_key(|exemption| (exemption.interval.start, exemption.interval.end));
    let mut groups: Vec<FaultGroup<'_>> = Vec::new();
    for exemption in exemptions {
        let end_ns = exemption.interval.end.max(exemption.interval.start);
        match groups.last_mut() {
            Some(last)
                if exemption.interval.start
                    <= last.to_ns.saturating_add(run.settings.recovery_ns) =>
            {
                last.count += 1;
                last.to_ns = last.to_ns.max(end_ns);
            }
            _ => groups.push(FaultGroup {
                first: &exemption.cause.what,
                count: 1,
                from_ns: exemption.interval.start,
                to_ns: end_ns,
            }),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_prompt_transfer_by_an_arbiter_is_a_handover() {
        let before = LeaderChange { at_ns: 100, member: 3, term: 2 };
        let accepts = |arbiter, at_ns, member, term| {
            is_handover(arbiter, &before, &LeaderChange { at_ns, member, term }, 50)
        };
        assert!(accepts(Some(3), 110, 1, 3));
        assert!(!accepts(None, 110, 1, 3), "m3 is a data member");
        assert!(!accepts(Some(3), 150, 1, 3), "too late");
        assert!(!accepts(Some(3), 110, 3, 3), "the arbiter was elected again");
        assert!(!accepts(Some(3), 110, 1, 4), "an election failed");
    }
}
