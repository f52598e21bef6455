//! Draws the target, schedule and parameters of a swarm fault, and its repeats and follow-up steps.

use crate::kinds::window::HOLD_WINDOW;

use crate::fault::{
    Between, ClientFault, Fault, FaultRule, Group, Kind, Link, LinkFault, ProcessFault, Target,
};
use crate::reader::Keys;
use crate::time::{Draw, SECOND};

/// Chance in 1000 that a fault waits for the first election after its start time.
const AFTER_ELECTION: u64 = 150;

/// Chance in 1000 that a fault lasts long. Only a long fault reveals a cluster that waits for the fault to heal instead
/// of continuing without the affected members.
const LONG: u64 = 200;

/// The possible gaps between the end of a repeating fault and its next start. The short ones make the fault recur while
/// the cluster is still recovering.
const GAPS: [Draw; 3] = [
    Draw::between(SECOND / 5, SECOND),
    Draw::between(SECOND, 4 * SECOND),
    Draw::between(3 * SECOND, 10 * SECOND),
];

/// The faults that depose a leader if they last longer than an election timeout.
pub(super) const DEPOSING: [&str; 6] =
    ["kill", "power_loss", "pause", "partition", "partition_one_way", "isolate"];

/// The maximum value size, in bytes, of a repeating `overload` fault. Every watcher that starts at an old revision
/// reads all those values again, so large values would dominate a sweep's CPU time.
pub(super) const REPEATED_OVERLOAD_BYTES: u32 = 256;

/// The most starts of a repeating operator action. Further ones would find nothing left to do, such as to compact.
const OPERATOR_REPEATS: u64 = 4;

/// Draws the target, schedule and parameters of a fault of the given kind.
pub(super) fn rule(
    kind: &'static Kind,
    members: u32,
    duration_ns: u64,
    probes: &[&str],
    draw: impl Fn(&str, u64) -> u64,
) -> Option<FaultRule> {
    let pick = |what: &str, count: usize| draw(what, count as u64 - 1) as usize;
    let targets = targets(kind, members);
    let target = targets[pick("target", targets.len())];
    let waits = draw("after", 999) < AFTER_ELECTION;
    let is_long = draw("long", 999) < LONG;
    let fault = if kind.word == HOLD_WINDOW.name {
        // Only this conflict is possible with any workload.
        super::windows::action("keys", |count| pick("window", count))
    } else {
        among_members(Keys::chosen(&mut |key, count| pick(key, count), probes, |keys| {
            kind.read(keys)
        }))
    };
    let drawn = |target| FaultRule::drawn(fault.clone(), target, duration_ns, waits);
    let mut rule = drawn(target).or_else(|| drawn(Target::Group(kind.usual_target)))?;
    let is_short = (1..duration_ns / 6).contains(&rule.lasts.max_ns);
    if is_long && is_short && !kind.damages {
        rule.lasts = Draw::between(duration_ns / 6, duration_ns / 3);
    }
    Some(rule)
}

/// Restricts `corrupt_bytes` to peer links. As in etcd, only the TCP checksum protects client traffic, so corruption
/// there would not be a server bug.
fn among_members(fault: Fault<Draw>) -> Fault<Draw> {
    match fault {
        Fault::Link(LinkFault::CorruptBytes { permille, .. }) => {
            Fault::Link(LinkFault::CorruptBytes { permille, between: Between::Peers })
        }
        fault => fault,
    }
}

/// Makes the fault repeat with a random gap, and caps its duration at `most`.
pub(super) fn repeated(
    mut rule: FaultRule,
    most: Draw,
    draw: impl Fn(&str, u64) -> u64,
) -> FaultRule {
    let rest = GAPS[draw("rest", GAPS.len() as u64 - 1) as usize];
    if rule.lasts.max_ns > most.max_ns {
        rule.lasts = most;
    }
    if let Fault::Client(ClientFault::Overload { bytes, .. }) = &mut rule.fault {
        *bytes = REPEATED_OVERLOAD_BYTES.min(*bytes);
    }
    if matches!(rule.fault, Fault::Operator(_)) {
        rule.times = Some(OPERATOR_REPEATS);
    }
    let longest_ns = rule.lasts.max_ns;
    rule.every = Some(Draw::between(longest_ns + rest.min_ns, longest_ns + rest.max_ns));
    rule
}

/// Returns whether the fault targets the leader and can depose it.
pub(super) fn deposes_leader(rule: &FaultRule) -> bool {
    let word = rule.fault.word();
    let strikes_leader = match rule.target {
        Target::Group(group) => group == Group::Leader,
        Target::Both(groups) => groups.contains(&Group::Leader),
        Target::Link(_) => false,
    };
    let also =
        ["crash_loop", "suspend", "suspend_unevenly", "lost_unsynced", "torn_write", "lost_rename"];
    strikes_leader && (DEPOSING.contains(&word) || also.contains(&word))
}

/// Sometimes kills a member again right after its fault ends, while it is still catching up and its conflicting log
/// entries are being overwritten.
pub(super) fn with_second_kill(mut rule: FaultRule, draw: impl Fn(&str, u64) -> u64) -> FaultRule {
    let is_of_one =
        matches!(rule.target, Target::Group(Group::Any | Group::Leader | Group::Follower));
    if is_of_one && DEPOSING.contains(&rule.fault.word()) && draw("relapse", 2) == 0 {
        let brief = Draw::between(SECOND / 100, SECOND / 2);
        let again = FaultRule::restart(ProcessFault::Kill, brief);
        rule.then.push(FaultRule { lasts: brief, ..again });
    }
    // Only a crash shows what the other threads have stored without the frozen one.
    if rule.fault.word() == "freeze_thread" && draw("relapse", 1) == 0 {
        rule.then.push(FaultRule::restart(ProcessFault::Kill, Draw::exactly(0)));
    }
    rule
}

/// Usually adds a restart after a disk corruption fault, because a member reads most of its files only at startup.
pub(super) fn with_restart(mut rule: FaultRule, draw: impl Fn(&str, u64) -> u64) -> FaultRule {
    let Fault::Disk(_) = rule.fault else { return rule };
    let end = match draw("restart", 4) {
        0 | 1 => ProcessFault::Kill,
        // After a clean shutdown, the next start does not verify every page.
        2 | 3 => ProcessFault::Stop,
        _ => return rule,
    };
    rule.then.push(FaultRule::restart(end, Draw::between(0, 3 * SECOND)));
    rule
}

/// Returns the candidate targets of a fault kind. A target is listed several times to make it more likely.
fn targets(kind: &Kind, members: u32) -> Vec<Target> {
    if kind.usual_target != Group::Any {
        return vec![Target::Group(kind.usual_target)];
    }
    let mut groups = vec![Group::Any, Group::Leader];
    if members > 1 {
        groups.extend([Group::Leader, Group::Follower, Group::Any]);
    }
    if members > 1 && !kind.damages {
        groups.extend([Group::Minority, Group::Some]);
        if kind.targets.against_rest {
            groups.push(Group::Majority);
        } else {
            groups.push(Group::All);
        }
    }
    let mut targets: Vec<Target> = groups.into_iter().map(Target::Group).collect();
    if kind.targets.takes_links && members > 1 {
        let link = |from, to| Target::Link(Link { from, to });
        targets.push(link(Group::Leader, Group::Follower));
        targets.push(link(Group::Follower, Group::Leader));
    }
    targets
}
