//! Leaders: none is elected without a cause, and faults do not cause more than so many elections.

use super::windows::Window;
use super::{
    ELECTIONS, FaultSpan, LEADER, LeaderChange, ServedRun, ServiceCheck, ServiceFinding, Strikes,
};
use crate::words;

/// In the steady part of a window nobody becomes leader, but after a leader that a fault strikes: one
/// that comes and goes in a crash loop may lead now and then. A leader that has been able to serve for
/// long, and a quorum with it, keeps its office whatever comes and goes beside them.
pub(super) fn uncaused(run: &ServedRun<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(LEADER);
    let steady = windows.iter().filter(|window| window.steady_ns(run) < window.to_ns);
    check.examined = steady.count() as u64;
    for (place, change) in run.leaders.iter().enumerate() {
        let at = windows.partition_point(|window| window.to_ns < change.at_ns);
        let Some(window) = windows.get(at) else { continue };
        let before = place.checked_sub(1).map(|before| &run.leaders[before]);
        let is_steady = window.has(change.member) && window.covers(run, change.at_ns, change.at_ns);
        let cause = match before {
            Some(before) if is_overtaken(run, before, change) => continue,
            Some(before) if window.kept_quorum(run, before, change.at_ns) => format!(
                "though m{} led, and a quorum with it had been able to serve all the while",
                before.member
            ),
            Some(before) if !window.has(before.member) => continue,
            _ if !is_steady => continue,
            _ => "nothing that was injected explains that".to_owned(),
        };
        let reason = format!(
            "m{} became leader of term {} at {}, {}: {cause}",
            change.member,
            change.term,
            words::time(change.at_ns),
            window.told(change.at_ns)
        );
        let finding = ServiceFinding { reason, evidence: Vec::new(), at_ns: change.at_ns };
        if check.finding.is_none() {
            check.finding = Some(finding);
        }
    }
    check
}

/// Whether a member has come back that was struck before the leader took office, or while the office was open. It may have
/// been a candidate then, with a later term on its disk: the leader has to give way to that term, whoever leads next.
///
/// # Source
/// Raft's paper, section 5.1.
fn is_overtaken(run: &ServedRun<'_>, before: &LeaderChange, change: &LeaderChange) -> bool {
    let mut of_members = run.faults.iter().filter(|span| span.strikes == Strikes::Members);
    of_members.any(|span| {
        let settled_ns = span.end_ns.saturating_add(run.settings.recovery_ns);
        let is_back = span.end_ns <= change.at_ns && change.at_ns <= settled_ns;
        let missed_election = span.start_ns <= before.at_ns && before.at_ns < span.end_ns;
        is_back
            && (missed_election || may_strike_successor(run, before, span))
            && brings_a_term(run, before, span)
    })
}

/// Whether the term after the leader's began before the fault ended, or at a member that the fault struck: such a member
/// may act on pre-votes that have waited for it. Where candidacies are not known, it may have.
fn brings_a_term(run: &ServedRun<'_>, leader: &LeaderChange, span: &FaultSpan) -> bool {
    let Some(candidacies) = run.candidacies else { return true };
    let first = candidacies.iter().find(|one| one.term > leader.term);
    first.is_some_and(|one| {
        let mut struck = span.group.iter().chain(&span.rest);
        one.at_ns <= span.end_ns || struck.any(|member| *member == one.member)
    })
}

/// Whether a fault began to strike another member while the leader handed its office over, or was out of service. An heir
/// begins its term without asking whether it would win. Whoever asks while the leader is silent is told that it would.
///
/// # Source
/// Ongaro's thesis, sections 3.10 and 9.6.
fn may_strike_successor(run: &ServedRun<'_>, leader: &LeaderChange, span: &FaultSpan) -> bool {
    let opens_office = |one: &&FaultSpan| {
        let silences = one.strikes == Strikes::Members && !one.degrades;
        one.group.contains(&leader.member) && (one.hands_over || silences)
    };
    let mut openings = run.faults.iter().filter(opens_office);
    !span.hands_over
        && leader.at_ns <= span.start_ns
        && span.group.iter().any(|member| *member != leader.member)
        && openings.any(|one| (one.start_ns..one.end_ns).contains(&span.start_ns))
}

/// Each fault grants a few changes of leader, and more while it holds. A member that is alone leads from each
/// of its starts on, and nobody waits for that.
pub(super) fn bounded(run: &ServedRun<'_>) -> ServiceCheck {
    let mut check = ServiceCheck::new(ELECTIONS);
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
            .collect();
        let held_ns = group.to_ns.min(run.end_ns).saturating_sub(from_ns);
        let most = group.count * run.settings.changes_per_fault
            + held_ns / run.settings.change_every_ns.max(1);
        let found = elected.get(most as usize).map(|change| ServiceFinding {
            reason: format!(
                "from {} on, when the {} began, {} members became leader within {}; {} granted by \
                 {} that held for {}",
                words::time(from_ns),
                group.first,
                elected.len(),
                words::duration(to_ns.min(run.end_ns) - from_ns),
                if most == 1 { "one is".to_owned() } else { format!("{most} are") },
                words::count(group.count as usize, "fault"),
                words::duration(held_ns)
            ),
            evidence: Vec::new(),
            at_ns: change.at_ns,
        });
        check.look(found);
    }
    check
}

/// Faults whose effects may overlap in time.
struct Faults<'a> {
    first: &'a str,
    count: u64,
    from_ns: u64,
    to_ns: u64,
}

fn groups<'a>(run: &ServedRun<'a>) -> Vec<Faults<'a>> {
    let of_members = |span: &&FaultSpan| span.strikes == Strikes::Members;
    let mut spans: Vec<&FaultSpan> = run.faults.iter().filter(of_members).collect();
    spans.sort_by_key(|span| (span.start_ns, span.end_ns));
    let mut groups: Vec<Faults<'_>> = Vec::new();
    for span in spans {
        let end_ns = span.end_ns.max(span.start_ns);
        match groups.last_mut() {
            Some(last) if span.start_ns <= last.to_ns.saturating_add(run.settings.recovery_ns) => {
                last.count += 1;
                last.to_ns = last.to_ns.max(end_ns);
            }
            _ => groups.push(Faults {
                first: &span.what,
                count: 1,
                from_ns: span.start_ns,
                to_ns: end_ns,
            }),
        }
    }
    groups
}
