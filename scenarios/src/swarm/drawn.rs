//! A drawn fault has a target, a time and parameters; at times the fault strikes again.

use crate::fault::{
    Between, ClientFault, Fault, FaultRule, Group, Kind, Link, LinkFault, ProcessFault, Target,
};
use crate::reader::Keys;
use crate::time::{Draw, SECOND};

/// Chance in 1000 that a fault waits for an election from its time on.
const AFTER_ELECTION: u64 = 150;

/// Chance in 1000 that a fault lasts long: a cluster that waits for its end, instead of going on
/// without whom it strikes, shows only then.
const LONG: u64 = 200;

/// From the end of a fault that repeats to its next start: one of these, so that some strike while the
/// cluster still recovers from the time before.
const RESTS: [Draw; 3] = [
    Draw::between(SECOND / 5, SECOND),
    Draw::between(SECOND, 4 * SECOND),
    Draw::between(3 * SECOND, 10 * SECOND),
];

/// Faults that cost a leader its office, if they hold for longer than an election timeout.
pub(super) const UNSEATING: [&str; 6] =
    ["kill", "power_loss", "pause", "partition", "partition_one_way", "isolate"];

/// Bytes of a value at most, where too many writes come again and again: all of them are read once more by
/// every watcher that asks for the past, which was most of what a sweep spent.
pub(super) const FLOODED: u32 = 256;

/// A fault of a kind, with its target, its time and its parameters.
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
    let fault = among_members(Keys::chosen(&mut |key, count| pick(key, count), probes, kind.read));
    let drawn = |target| FaultRule::drawn(fault.clone(), target, duration_ns, waits);
    let mut rule = drawn(target).or_else(|| drawn(Target::Group(kind.usual_target)))?;
    let is_short = (1..duration_ns / 6).contains(&rule.lasts.max_ns);
    if is_long && is_short && !kind.damages {
        rule.lasts = Draw::between(duration_ns / 6, duration_ns / 3);
    }
    Some(rule)
}

/// Flips bits between members only. Between clients and members nothing but TCP's checksum protects a byte, in etcd
/// neither: what a client then reads or writes is nobody's fault.
fn among_members(fault: Fault<Draw>) -> Fault<Draw> {
    match fault {
        Fault::Link(LinkFault::CorruptBytes { permille, .. }) => {
            Fault::Link(LinkFault::CorruptBytes { permille, between: Between::Peers })
        }
        fault => fault,
    }
}

/// The fault again and again, with a rest between; it lasts `most` if it would last longer.
pub(super) fn repeated(
    mut rule: FaultRule,
    most: Draw,
    draw: impl Fn(&str, u64) -> u64,
) -> FaultRule {
    let rest = RESTS[draw("rest", RESTS.len() as u64 - 1) as usize];
    if rule.lasts.max_ns > most.max_ns {
        rule.lasts = most;
    }
    if let Fault::Client(ClientFault::Overload { bytes, .. }) = &mut rule.fault {
        *bytes = FLOODED.min(*bytes);
    }
    let longest_ns = rule.lasts.max_ns;
    rule.every = Some(Draw::between(longest_ns + rest.min_ns, longest_ns + rest.max_ns));
    rule
}

/// Whether a fault costs whoever leads the office.
pub(super) fn unseats(rule: &FaultRule) -> bool {
    let word = rule.fault.word();
    let strikes_leader = match rule.target {
        Target::Group(group) => group == Group::Leader,
        Target::Both(groups) => groups.contains(&Group::Leader),
        Target::Link(_) => false,
    };
    let also = ["crash_loop", "suspend", "lost_unsynced", "torn_write", "lost_rename"];
    strikes_leader && (UNSEATING.contains(&word) || also.contains(&word))
}

/// At times a member that comes back falls again, while the others still tell it what it missed, and take back what
/// only it had.
pub(super) fn relapsing(mut rule: FaultRule, draw: impl Fn(&str, u64) -> u64) -> FaultRule {
    let is_of_one =
        matches!(rule.target, Target::Group(Group::Any | Group::Leader | Group::Follower));
    if is_of_one && UNSEATING.contains(&rule.fault.word()) && draw("relapse", 2) == 0 {
        let brief = Draw::between(SECOND / 100, SECOND / 2);
        let again = FaultRule::restart(ProcessFault::Kill, brief);
        rule.then.push(FaultRule { lasts: brief, ..again });
    }
    rule
}

/// A member reads most of its files only when it starts, so whoever holds damaged ones starts again.
pub(super) fn read_again(mut rule: FaultRule, draw: impl Fn(&str, u64) -> u64) -> FaultRule {
    let Fault::Disk(_) = rule.fault else { return rule };
    let end = match draw("restart", 4) {
        0 | 1 => ProcessFault::Kill,
        // What was closed in order is opened without a look at every page.
        2 | 3 => ProcessFault::Stop,
        _ => return rule,
    };
    rule.then.push(FaultRule::restart(end, Draw::between(0, 3 * SECOND)));
    rule
}

/// Whom a kind may be aimed at in a cluster of so many members; what is likelier stands more often.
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
