//! Draws the faults that bring a member into a rare state, hold it there, and send it requests meanwhile.
//!
//! Most of these states last a few milliseconds, so a request at a random time almost never meets one.

use super::fault_rules::rule;
use super::{Feature, Swarm, draw};
use crate::fault::Group::{self, Any, Follower, Leader, Struck};
use crate::fault::MemberState::{self, Candidate, NewLeader, SendingSnapshot, Starting};
use crate::fault::Task::{
    self, Applier, Lessor, PeerLink, SnapshotReceiver, SnapshotSender, WalWriter, WatchHub,
};
use crate::fault::{self, FaultRule, Link, ProcessFault, Target, Trigger};
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};
use Order::{AtProbe, AtState, StallFirst};

/// How the stall is placed relative to the fault that causes the state.
#[derive(Clone, Copy)]
enum Order {
    /// It begins on the member that enters this state.
    AtState(MemberState),
    /// It begins on the member that reaches this probe.
    AtProbe(&'static str),
    /// It begins on this member, and the fault follows.
    StallFirst(Group),
}

/// A state's name, the fault that causes it and its target, and the tasks of which one stalls.
type State = (&'static str, &'static str, Group, Order, &'static [Task]);

const STORAGE: &[Task] = &[Applier, WalWriter];

#[rustfmt::skip]
const STATES: &[State] = &[
    ("candidate", "move_leader", Leader, AtState(Candidate), &[WalWriter]),
    ("successor", "move_leader", Leader, AtState(NewLeader), &[Applier, Applier, Lessor, PeerLink]),
    ("new-leader", "kill", Leader, AtState(NewLeader), STORAGE),
    ("lagging-leader", "kill", Leader, StallFirst(Follower), &[Applier]),
    ("deposed-leader", "partition", Struck, StallFirst(Leader), &[Applier, WalWriter, Lessor]),
    ("transfer", "move_leader", Leader, StallFirst(Follower), STORAGE),
    ("overwritten-log", "partition", Leader, AtProbe("consensus conflicting entries cut"), STORAGE),
    ("catch-up", "kill", Any, AtState(Starting), &[Applier, Applier, WalWriter]),
    ("snapshot-sent", "replace_member", Follower, AtState(SendingSnapshot), &[SnapshotSender]),
    ("snapshot-chunk", "retire_member", Follower, AtProbe("snapshot takes another chunk"), &[SnapshotReceiver]),
    ("snapshot-received", "kill", Follower, AtState(MemberState::ReplacingState), &[SnapshotReceiver]),
    ("snapshot-written", "replace_member", Follower, AtProbe("snapshot written, not yet in place"), STORAGE),
    ("snapshot-installed", "partition", Follower, AtProbe("snapshot in place"), &[WalWriter, WatchHub]),
    ("compaction", "compact", Any, AtProbe("compaction applied"), &[Applier, WatchHub]),
    ("defragmentation", "defragment", Struck, StallFirst(Any), &[Applier]),
    ("shutdown", "stop", Struck, StallFirst(Any), STORAGE),
    ("pending-change", "retire_member", Follower, AtProbe("consensus membership changed"), STORAGE),
    ("removal", "retire_member", Struck, StallFirst(Any), &[WalWriter, PeerLink, Lessor]),
    ("leader-removal", "retire_member", Struck, StallFirst(Leader), &[PeerLink, Lessor]),
    ("newcomer", "replace_member", Follower, AtState(Starting), STORAGE),
];

/// Most states also meet one of these: a call that disturbs a member and so is no part of a burst, or a fault.
const EVENTS: &[(&str, Group)] = &[
    ("compact", Struck),
    ("defragment", Struck),
    ("snapshot_save", Struck),
    ("move_leader", Leader),
    ("move_leader", Leader),
    ("reset", Struck),
    ("reset", Struck),
    ("corrupt_bytes", Struck),
    ("power_loss", Struck),
];

/// Keeps the random streams of these faults apart from those of the swarm's other faults.
const FIRST_ORDINAL: u64 = 7000;

impl Swarm {
    /// Draws the number of states that this seed holds.
    pub(super) fn held_count(&self, sources: &impl Sources) -> u64 {
        if !self.adds(Feature::HeldStates, sources) {
            return 0;
        }
        sources.source("swarm held states", 0).between(1, 2)
    }

    /// Draws the faults of one state, from the states whose faults are all possible.
    pub(super) fn held_state(
        &self,
        ordinal: u64,
        members: u32,
        (duration_ns, probes): (u64, &[&str]),
        sources: &impl Sources,
        is_possible: impl Fn(&FaultRule) -> bool,
    ) -> Option<Vec<FaultRule>> {
        // Damage would use up the fault budget that the swarm's own faults need.
        let is_allowed = |rule: &FaultRule| {
            let word = rule.fault.word();
            self.draws(word) || !rule.fault.damages() && !self.without.iter().any(|it| it == word)
        };
        let drawn = |state| {
            let mut rules = faults(state, ordinal, members, duration_ns, probes, sources)?;
            // The stall and its cause make the state. Without the others, the usual traffic meets it.
            let mut others = rules.split_off(2);
            others.retain(|it| is_allowed(it) && is_possible(it));
            Some([rules, others].concat())
        };
        let mut states: Vec<_> = STATES.iter().filter_map(drawn).collect();
        states
            .retain(|it| it.iter().all(|it| is_allowed(it) && it.fits(members) && is_possible(it)));
        let last = states.len().checked_sub(1)? as u64;
        let at = sources.source("swarm held state", ordinal).between(0, last);
        Some(states.swap_remove(at as usize))
    }
}

/// Returns the faults that hold one state, the unconditional one first, unless the system lacks the state's probe.
fn faults(
    &(name, cause, target, order, tasks): &State,
    ordinal: u64,
    members: u32,
    duration_ns: u64,
    probes: &[&str],
    sources: &impl Sources,
) -> Option<Vec<FaultRule>> {
    let mut random = sources.source("swarm held", ordinal);
    let armed_ns = random.between(duration_ns / 8, duration_ns / 4) + ordinal * duration_ns / 4;
    let stall_ns = random.between(SECOND / 5, 3 * SECOND);
    let task = tasks[random.between(0, tasks.len() as u64 - 1) as usize];
    let name = format!("{name}-{ordinal}");
    let of = |word: &str, target: Group, after: Option<Trigger>| {
        let (_, kind) = fault::named(word)?;
        let draw = |what: &str, most| draw(sources, kind, what, FIRST_ORDINAL + ordinal, most);
        let rule = rule(kind, members, duration_ns, probes, draw)?;
        // The faults with a trigger must already be waiting.
        let at = Draw::exactly(armed_ns + if after.is_none() { SECOND / 50 } else { 0 });
        // Long enough for an election, and often for the log to be truncated.
        let is_absence = rule.lasts.max_ns > 0 && !kind.damages;
        let lasts = if is_absence { Draw::between(2 * SECOND, 4 * SECOND) } else { rule.lasts };
        Some(FaultRule { target: Target::Group(target), at, after, lasts, ..rule })
    };
    let stall = |target, after| {
        let fault = ProcessFault::StallTask { task, stall_ns: Draw::exactly(stall_ns) }.into();
        let (name, lasts) = (Some(name.clone()), Draw::exactly(SECOND));
        Some(FaultRule { fault, name, lasts, ..of("stall_task", target, after)? })
    };
    let meanwhile = |word, target, delay_ns| {
        let rule = of(word, target, Some(Trigger::Fault(name.clone())))?;
        Some(FaultRule { delay: Draw::between(0, delay_ns), ..rule })
    };
    let mut rules = match order {
        AtProbe(probe) if !probes.contains(&probe) => return None,
        AtProbe(it) => {
            vec![of(cause, target, None)?, stall(Struck, Some(Trigger::Probe(it.into())))?]
        }
        AtState(it) => vec![of(cause, target, None)?, stall(Struck, Some(Trigger::State(it)))?],
        StallFirst(group) => vec![stall(group, None)?, meanwhile(cause, target, stall_ns / 4)?],
    };
    rules.push(FaultRule {
        lasts: Draw::exactly(stall_ns),
        ..meanwhile("request_burst", Struck, 0)?
    });
    let event = EVENTS.get(random.between(0, EVENTS.len() as u64 * 4 / 3) as usize);
    let event = event.and_then(|&(word, target)| meanwhile(word, target, stall_ns));
    // A `reset` breaks only a peer link, so that the burst's requests stay in flight and are retried.
    let link = Target::Link(Link { from: Struck, to: Any });
    let event = event.map(|it| match it.fault.word() {
        "reset" => FaultRule { target: link, delay: Draw::between(0, SECOND / 25), ..it },
        _ => it,
    });
    rules.extend(event.filter(|it| it.fits(members)));
    Some(rules)
}
