//! Gives drawn faults what they need to have an effect: a trigger that can occur in this run, and a fault that causes it.

use mettle_kinds::Need;

use super::fault_rules::rule;
use super::triggers::{self, Cause, Needs, Setup};
use super::{Swarm, draw};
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

/// The faults that have an effect only on unsynced data, and the probe at which a member has some.
const LOSING: [&str; 3] = ["power_loss", "lost_unsynced", "torn_write"];
const UNSYNCED: &str = "wal written, not yet synced";

impl Setup<'_> {
    /// Returns whether the topology meets the needs of a fault's first step.
    pub fn allows(self, rule: &FaultRule) -> bool {
        rule.fault.kind().needs.iter().all(|need| match need {
            Need::ThreeVoters => self.voters >= 3,
            Need::NoArbiter => !self.has_arbiter,
            _ => true,
        })
    }
}

struct Supply<'a, S> {
    swarm: &'a Swarm,
    setup: Setup<'a>,
    duration_ns: u64,
    probes: &'a [&'a str],
    sources: &'a S,
    /// The faults added so far, by the name of their cause.
    causes: Vec<(&'static str, FaultRule)>,
}

impl Swarm {
    /// Replaces the triggers of `rules` that cannot occur in this run, and appends the faults that cause the others.
    pub fn supply(
        &self,
        rules: &mut Vec<FaultRule>,
        setup: Setup<'_>,
        (duration_ns, probes): (u64, &[&str]),
        sources: &impl Sources,
    ) {
        let mut supply =
            Supply { swarm: self, setup, duration_ns, probes, sources, causes: Vec::new() };
        for (ordinal, rule) in (0..).zip(rules.iter_mut()).filter(|it| it.1.fits(setup.members)) {
            supply.sharpen(rule, ordinal);
            supply.provide(rule, ordinal);
        }
        rules.extend(supply.causes.into_iter().map(|it| it.1));
    }
}

impl<S: Sources> Supply<'_, S> {
    /// Moves most faults from a setting or a moment at which they would do nothing.
    fn sharpen(&self, rule: &mut FaultRule, ordinal: u64) {
        // The first fault of a run waits for nothing, so that one is sure to fire.
        if ordinal == 0 || self.sources.source("swarm sharpen", ordinal).between(0, 3) == 0 {
            return;
        }
        if let Fault::Disk(DiskFault::DiskFull { room_bytes }) = &mut rule.fault {
            // A run writes too little to use up much room.
            *room_bytes = Number::One(0);
        }
        if LOSING.contains(&rule.fault.word())
            && rule.after.is_none()
            && self.probes.contains(&UNSYNCED)
        {
            rule.after = Some(Trigger::Probe(UNSYNCED.into()));
            if rule.target == Target::Group(Group::Any) {
                rule.target = Target::Group(Group::Struck);
            }
        }
    }

    fn provide(&mut self, rule: &mut FaultRule, ordinal: u64) {
        if let Fault::Process(ProcessFault::CrashAt { probe, .. }) = &mut rule.fault {
            let (trigger, needs) = self.possible(Trigger::Probe(probe.clone()), ordinal);
            *probe = trigger.probe().map_or_else(|| probe.clone(), str::to_owned);
            if rule.after.is_none() && rule.every.is_none() {
                rule.at = needs.and_then(|it| self.cause(&it)).unwrap_or(rule.at);
            }
        }
        let Some(trigger) = rule.after.take() else { return };
        let (trigger, needs) = self.possible(trigger, ordinal);
        // One cause would serve only the first repetition.
        if rule.every.is_some() && needs.as_ref().is_some_and(|it| it.cause.is_some()) {
            return;
        }
        rule.after = Some(trigger);
        let Some(needs) = needs else { return };
        rule.nth = Number::One(rule.nth.most().min(needs.occurrences));
        rule.at = self.cause(&needs).unwrap_or(rule.at);
    }

    /// Returns `trigger` if it can occur in this run, and else another of its sort that can.
    fn possible(&self, trigger: Trigger, ordinal: u64) -> (Trigger, Option<Needs>) {
        let can_occur = |needs: &Needs| {
            needs.is_set_up && needs.cause.as_ref().is_none_or(|it| !self.kinds(it).is_empty())
        };
        let needs = triggers::needs(&trigger, self.setup);
        if needs.as_ref().is_none_or(can_occur) {
            return (trigger, needs);
        }
        let others: Vec<_> = if trigger.probe().is_some() {
            self.probes.iter().map(|it| Trigger::Probe((*it).into())).collect()
        } else {
            MemberState::ALL.iter().map(|it| Trigger::State(it.0)).collect()
        };
        let with_needs =
            |it| triggers::needs(&it, self.setup).filter(can_occur).map(|needs| (it, needs));
        let mut others: Vec<_> = others.into_iter().filter_map(with_needs).collect();
        // An election is awaited for its winner, which no other trigger would give.
        let Some(last) = others.len().checked_sub(1).filter(|_| trigger != Trigger::LeaderElected)
        else {
            return (trigger, None);
        };
        let at = self.sources.source("swarm other trigger", ordinal).between(0, last as u64);
        let (trigger, needs) = others.swap_remove(at as usize);
        (trigger, Some(needs))
    }

    /// Returns the kinds of fault that may serve as `cause` in this run.
    fn kinds(&self, cause: &Cause) -> Vec<&'static str> {
        let is_allowed = |it: &&str| self.setup.voters >= cause.voters && self.swarm.draws(it);
        cause.kinds.iter().copied().filter(is_allowed).collect()
    }

    /// Adds the cause of a trigger, unless the run has it already. Returns the time from which to wait for it.
    fn cause(&mut self, needs: &Needs) -> Option<Draw> {
        let cause = needs.cause.as_ref()?;
        if self.causes.iter().all(|it| it.0 != cause.name) {
            let (kinds, duration_ns) = (self.kinds(cause), self.duration_ns);
            let mut random = self.sources.source(&format!("swarm cause {}", cause.name), 0);
            let (_, kind) =
                fault::named(kinds[random.between(0, kinds.len() as u64 - 1) as usize])?;
            let draw = |what: &str, most| draw(self.sources, kind, what, FIRST_ORDINAL, most);
            let drawn = rule(kind, self.setup.members, duration_ns, self.probes, draw)?;
            let at = Draw::exactly(LEAD_NS + random.between(duration_ns / 10, duration_ns / 2));
            let lasts = if drawn.lasts.max_ns == 0 { drawn.lasts } else { cause.lasts };
            let target = Target::Group(cause.target);
            self.causes.push((cause.name, FaultRule { target, at, lasts, after: None, ..drawn }));
        }
        let (_, rule) = self.causes.iter().find(|it| it.0 == cause.name)?;
        Some(Draw::exactly(rule.at.min_ns - LEAD_NS))
    }
}
