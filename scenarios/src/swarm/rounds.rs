//! Arranges a run's faults in time, so that each finds what it needs.
//!
//! The random faults keep a cluster down for much of their time, and a cluster that is down reaches no rare state. So
//! the faults that need one come first, in rounds: the windows, each held state, and each trigger with its cause.

use super::fault_rules::rule;
use super::triggers::{self, Cause, Needs};
use super::{Setup, Swarm, draw, sharpen};
use crate::fault::{
    self, DiskFault, Fault, FaultRule, Group, MemberState, ProcessFault, Target, Trigger,
};
use crate::number::Number;
use crate::settings::{Random as _, Sources};
use crate::time::{Draw, SECOND};

/// Keeps the random streams of the causes apart from those of the swarm's other faults.
const FIRST_ORDINAL: u64 = 11_000;

/// The time for which a fault already waits when its cause begins.
const LEAD_NS: u64 = SECOND / 50;

/// The most faults that wait for one cause. The first to strike may keep the others' triggers from occurring.
const WAITERS_MAX: usize = 2;

/// The start of the first round, and the length of a held state's, in election timeouts.
const FIRST_ROUND: u64 = 2;
const HELD_ROUND: u64 = 5;

struct Rounds<'a, S> {
    swarm: &'a Swarm,
    setup: Setup<'a>,
    duration_ns: u64,
    probes: &'a [&'a str],
    sources: &'a S,
    /// The end of the last round so far.
    end_ns: u64,
    /// The cause and the start of the round in which each aimed fault waits.
    waiters: Vec<(Cause, u64)>,
    /// The members that the rounds may still damage. A repair seldom frees the fault budget in time for the next round.
    spare_members: u32,
    added: Vec<FaultRule>,
}

impl Swarm {
    /// Adds the windows, the held states and the causes of the triggers to the drawn `rules`, and delays the random
    /// faults until those are over. Returns the delay (ns), by which the traffic must last longer.
    pub fn arrange(
        &self,
        rules: &mut Vec<FaultRule>,
        setup: Setup<'_>,
        (duration_ns, probes): (u64, &[&str]),
        sources: &impl Sources,
    ) -> u64 {
        let (start_ns, initial) = (FIRST_ROUND * setup.election_ns, setup.at_start(rules));
        let mut rounds = Rounds {
            swarm: self,
            setup: initial,
            duration_ns,
            probes,
            sources,
            end_ns: start_ns,
            waiters: Vec::new(),
            spare_members: initial.voters.saturating_sub(1) / 2,
            added: Vec::new(),
        };
        rounds.add_windows();
        rounds.add_held_states();
        let is_placed: Vec<bool> =
            (0..).zip(rules.iter_mut()).map(|(ordinal, rule)| rounds.aim(rule, ordinal)).collect();
        // A script has no operations for the added time.
        let delay_ns = if setup.is_scripted { 0 } else { rounds.end_ns - start_ns };
        for (ordinal, (rule, is_placed)) in (0..).zip(rules.iter_mut().zip(is_placed)) {
            let random = &mut sources.source("swarm sharpen", ordinal);
            sharpen::parameters(rule, setup, random);
            if !is_placed {
                // Half of the mild faults stay where they were drawn, and so meet the rounds.
                if !is_mild(rule) || random.between(0, 1) == 0 {
                    delay(rule, delay_ns);
                }
                // The first fault of a run waits for nothing, so that one is sure to fire.
                if ordinal > 0 {
                    sharpen::moment(rule, probes, random);
                }
            }
        }
        rules.extend(rounds.added);
        delay_ns
    }
}

/// Returns whether a cluster usually goes on serving under this fault.
fn is_mild(rule: &FaultRule) -> bool {
    use DiskFault::{SlowDisk, SlowSync};
    use Fault::{Client, Clock, Disk, Link, Process};
    let is_slowdown = matches!(
        rule.fault,
        Disk(SlowDisk { .. } | SlowSync { .. }) | Process(ProcessFault::SlowCpu { .. })
    );
    rule.every.is_none() && (is_slowdown || matches!(rule.fault, Link(_) | Clock(_) | Client(_)))
}

/// Makes a fault start at its time. Without a trigger, no member is struck.
fn remove_trigger(rule: &mut FaultRule) {
    rule.after = None;
    if rule.target == Target::Group(Group::Struck) {
        rule.target = Target::Group(rule.fault.kind().usual_target);
    }
}

/// Delays a fault. A cluster is still founded at once, but it grows later.
fn delay(rule: &mut FaultRule, by_ns: u64) {
    let time = match (rule.fault.word(), rule.then.first_mut()) {
        ("found", Some(addition)) => &mut addition.delay,
        _ if rule.at.max_ns == 0 => return,
        _ => &mut rule.at,
    };
    *time = Draw::between(time.min_ns + by_ns, time.max_ns + by_ns);
}

impl<S: Sources> Rounds<'_, S> {
    /// Appends a round of so many election timeouts, and returns its start.
    fn begin(&mut self, elections: u64) -> u64 {
        let start_ns = self.end_ns;
        self.end_ns += elections * self.setup.election_ns;
        start_ns
    }

    fn take_spare(&mut self) -> bool {
        let has_spare = self.spare_members > 0;
        self.spare_members -= u32::from(has_spare);
        has_spare
    }

    fn add_windows(&mut self) {
        let windows = self.swarm.windows(self.setup, self.end_ns, self.sources);
        let ends = windows.iter().map(|it| it.at.max_ns + it.lasts.max_ns);
        self.end_ns = ends.fold(self.end_ns, u64::max);
        self.added.extend(windows);
    }

    fn add_held_states(&mut self) {
        let Rounds { swarm, setup, duration_ns, probes, sources, .. } = *self;
        for ordinal in 0..swarm.held_count(sources) {
            let has_spare = self.spare_members > 0;
            let is_possible =
                |it: &FaultRule| setup.allows(it) && (has_spare || !it.fault.damages());
            let time = (duration_ns, probes);
            let Some(state) = swarm.held_state(ordinal, setup.members, time, sources, is_possible)
            else {
                continue;
            };
            self.spare_members -= u32::from(state.iter().any(|it| it.fault.damages()));
            let start_ns = self.begin(HELD_ROUND);
            self.added.extend(state.into_iter().map(|it| {
                let at_ns = start_ns + if it.after.is_none() { LEAD_NS } else { 0 };
                FaultRule { at: Draw::exactly(at_ns), ..it }
            }));
        }
    }

    /// Moves a fault that waits for a trigger into a round in which that occurs. Returns whether it did.
    fn aim(&mut self, rule: &mut FaultRule, ordinal: u64) -> bool {
        let is_election = rule.after == Some(Trigger::LeaderElected);
        // One election would serve only the first repetition, and maintenance would wreck the later rounds.
        if is_election && (rule.every.is_some() || matches!(rule.fault, Fault::Maintenance(_))) {
            remove_trigger(rule);
        }
        if self.swarm.aimed == 0 || rule.every.is_some() || !rule.fits(self.setup.members) {
            return false;
        }
        let trigger = match (&rule.fault, &rule.after) {
            (_, Some(Trigger::Fault(_))) => {
                self.shorten(rule);
                return false;
            }
            (Fault::Process(ProcessFault::CrashAt { probe, .. }), _) => {
                Trigger::Probe(probe.clone())
            }
            (_, Some(trigger)) => trigger.clone(),
            (_, None) => return false,
        };
        if rule.fault.damages() && !self.take_spare() {
            remove_trigger(rule);
            return false;
        }
        let Some((trigger, needs)) = self.possible(trigger, ordinal) else { return false };
        if let Fault::Process(ProcessFault::CrashAt { probe, .. }) = &mut rule.fault {
            trigger.probe().unwrap_or_default().clone_into(probe);
        }
        if rule.after.is_some() {
            rule.after = Some(trigger);
        }
        rule.nth = Number::One(rule.nth.most().min(needs.occurrences));
        rule.at = match needs.cause {
            Some(cause) => Draw::exactly(self.round_of(cause)),
            None => Draw::between(FIRST_ROUND * self.setup.election_ns, self.end_ns + SECOND),
        };
        self.shorten(rule);
        true
    }

    /// Keeps a fault from lasting into the next rounds.
    fn shorten(&self, rule: &mut FaultRule) {
        let time = match &mut rule.fault {
            // The duration of these is the time for which they wait.
            Fault::Process(ProcessFault::StallTask { stall_ns, .. }) => stall_ns,
            Fault::Process(ProcessFault::CrashAt { .. } | ProcessFault::CrashPoint { .. }) => {
                return;
            }
            _ => &mut rule.lasts,
        };
        let longest_ns = 5 * self.setup.election_ns / 2;
        if time.max_ns > longest_ns {
            *time = Draw::between(time.min_ns.min(longest_ns / 4), longest_ns);
        }
    }

    /// Returns `trigger` if it can occur in this run, and else another of its sort that can.
    fn possible(&self, trigger: Trigger, ordinal: u64) -> Option<(Trigger, Needs)> {
        let has_round = |cause| self.open_round(cause).is_some() || !self.kinds(cause).is_empty();
        let can_occur =
            |needs: &Needs| (needs.is_set_up)(self.setup) && needs.cause.is_none_or(has_round);
        let needs = triggers::needs(&trigger)?;
        let others: Vec<_> = match trigger {
            _ if can_occur(&needs) => return Some((trigger, needs)),
            Trigger::Probe(_) => {
                self.probes.iter().map(|it| Trigger::Probe((*it).into())).collect()
            }
            Trigger::State(_) => MemberState::ALL.iter().map(|it| Trigger::State(it.0)).collect(),
            // An election is awaited for its winner, which no other trigger would give.
            _ => return None,
        };
        let with_needs = |it| triggers::needs(&it).filter(can_occur).map(|needs| (it, needs));
        let mut others: Vec<_> = others.into_iter().filter_map(with_needs).collect();
        let last = others.len().checked_sub(1)? as u64;
        let at = self.sources.source("swarm other trigger", ordinal).between(0, last);
        Some(others.swap_remove(at as usize))
    }

    /// Returns the kinds of fault that may serve as `cause` in this run.
    fn kinds(&self, cause: Cause) -> Vec<&'static fault::Kind> {
        let kinds = cause.kinds.iter().filter_map(|it| Some(fault::named(it)?.1));
        let is_allowed = |it: &&fault::Kind| {
            self.setup.voters >= cause.voters
                && self.swarm.draws(it.word)
                && (!it.damages || self.spare_members > 0)
        };
        kinds.filter(is_allowed).collect()
    }

    /// Returns the start of a round with this cause and room for a waiter.
    fn open_round(&self, cause: Cause) -> Option<u64> {
        let waiters: Vec<_> = self.waiters.iter().filter(|it| it.0 == cause).collect();
        waiters.last().filter(|_| !waiters.len().is_multiple_of(WAITERS_MAX)).map(|it| it.1)
    }

    /// Adds a waiter to a round with this cause, and returns the round's start.
    fn round_of(&mut self, cause: Cause) -> u64 {
        let start_ns = self.open_round(cause).unwrap_or_else(|| self.add_round(cause));
        self.waiters.push((cause, start_ns));
        start_ns
    }

    fn add_round(&mut self, cause: Cause) -> u64 {
        let (kinds, start_ns) = (self.kinds(cause), self.begin(cause.round));
        let ordinal = FIRST_ORDINAL + self.waiters.len() as u64;
        let mut random = self.sources.source("swarm cause", ordinal);
        let kind = kinds[random.between(0, kinds.len() as u64 - 1) as usize];
        self.spare_members -= u32::from(kind.damages);
        let draw = |what: &str, most| draw(self.sources, kind, what, ordinal, most);
        if let Some(mut rule) = rule(kind, self.setup.members, self.duration_ns, self.probes, draw)
        {
            let longest_ns = cause.lasts * self.setup.election_ns;
            if rule.lasts.max_ns > 0 {
                rule.lasts = Draw::between(longest_ns / 2, longest_ns);
            }
            sharpen::parameters(&mut rule, self.setup, &mut random);
            let (target, at) = (Target::Group(cause.target), Draw::exactly(start_ns + LEAD_NS));
            self.added.push(FaultRule { target, at, after: None, ..rule });
        }
        start_ns
    }
}
