//! Adds faults that outlast the system's timeouts. A swarm's other faults may all end before a lease does, and a
//! failover would then never run.

use mettle_plans::planner::heal_by;
use mettle_scenarios::fault::{
    ClockFault, Fault, Group, NetworkFault, ProcessFault, Start, Target, Trigger,
};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::{LONGEST_NS, MILLISECOND, SECOND};
use mettle_scenarios::{Plan, Scenario};
use mettle_world::stream::Streams;

use crate::scenario::{WRITE_UNDER_WAY, draws};
use crate::system::System;

/// The id of the first. It is above those of a scenario and its swarm, and below those of actions.
pub(crate) const ID: u32 = 2_900_000_000;
/// The name of the first, if another fault waits for it.
const FIRST: &str = "long-fault";
/// How long one may wait for a leader or for a write (ns).
const WAIT_NS: u64 = 3 * SECOND;
/// Few moments of a write matter, so the faults that aim at one repeat for up to this long (ns), and this often.
const SERIES_NS: u64 = 24 * SECOND;
const SERIES_MAX: u64 = 3;
const PARTITION: Fault = Fault::Network(NetworkFault::Partition);

/// The long faults of a seed.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Style {
    /// One fault on the leader, longer than the time to recover.
    Failover,
    /// The same, for most of the time to converge. The test may not have said how long its system's timeouts are.
    Outage,
    /// A series that silences a node in the middle of a write. It may hold a lease, and act on that when it returns.
    Interruptions,
}

impl Style {
    pub(crate) fn of(seed: u64) -> Option<Style> {
        match seed % 8 {
            1 => Some(Style::Failover),
            5 => Some(Style::Outage),
            3 | 7 => Some(Style::Interruptions),
            _ => None,
        }
    }
}

/// Adds a seed's long faults to its plan, and lengthens the traffic for them.
pub(crate) fn add(plan: &mut Plan, scenario: &Scenario, system: &System, style: Option<Style>) {
    let Some(style) = style.filter(|_| !system.is_engine()) else { return };
    let is_aimed = style == Style::Interruptions && system.has_model();
    let mut kinds = kinds(plan, scenario, is_aimed);
    // Behind a proxy, no other kind leaves the old leader its clients.
    if style == Style::Failover && !system.proxies().is_empty() && kinds.contains(&PARTITION) {
        kinds = vec![PARTITION];
    }
    let mut stream = Streams::new(plan.seed).open("plan long fault", 0, 0);
    let (others_ns, recovery_ns) = (plan.duration_ns, system.rules.recovery_ns);
    let first_ns = stream.between(others_ns / 2, others_ns);
    let mut duration_ns = stream.between(recovery_ns * 11 / 10, recovery_ns * 3 / 2);
    if style == Style::Outage {
        duration_ns = duration_ns.max(stream.between(plan.converge_ns * 3 / 4, plan.converge_ns));
    }
    let count = if is_aimed { (SERIES_NS / duration_ns.max(1)).clamp(1, SERIES_MAX) } else { 1 };
    let period_ns = WAIT_NS + duration_ns;
    // A node that returns must meet some traffic while it still believes that it leads.
    let end_ns = first_ns + count * period_ns + plan.traffic.deadline_ns;
    if kinds.is_empty() || end_ns > LONGEST_NS {
        return;
    }
    heal_by(plan, others_ns);
    plan.duration_ns = others_ns.max(end_ns.next_multiple_of(MILLISECOND));
    // With exponential backoff, the next attempt may be as far away as the fault was long.
    plan.converge_ns = plan.converge_ns.max(duration_ns + recovery_ns);
    let has_leader_test = system.roles().iter().any(|role| role.leader.is_some());
    let group = if is_aimed && !has_leader_test { Group::Struck } else { Group::Leader };
    let stops_clock = is_drawn(scenario, &ClockFault::ClockFreeze.into()) && stream.below(2) == 0;
    for number in 0..count {
        let at_ns = first_ns + number * period_ns;
        let start = is_aimed.then(|| Start {
            follows: None,
            after: Some(Trigger::Probe(WRITE_UNDER_WAY.to_owned())),
            skip: 0,
            delay_ns: 0,
            until_ns: at_ns + WAIT_NS,
        });
        let (id, target) = (ID + number as u32, Target::Group(group));
        let name = (number == 0 && stops_clock).then(|| FIRST.to_owned());
        let fault = kinds[stream.below(kinds.len() as u64) as usize].clone();
        plan.faults.push(PlannedFault { id, fault, target, at_ns, duration_ns, name, start });
    }
    if stops_clock {
        plan.faults.push(stopped_clock(first_ns, count * period_ns));
    }
    plan.faults.sort_by_key(|planned| (planned.at_ns, planned.id));
}

/// Returns until when a single long fault waits for a leader (ns). It is the purpose of its run, and an earlier fault may
/// just have stopped a leader that is slow to return.
pub(crate) fn awaits_leader_until(planned: &PlannedFault) -> Option<u64> {
    (planned.id == ID && planned.start.is_none()).then(|| planned.at_ns + planned.duration_ns / 2)
}

/// Returns whether a fault leaves its target connected to the proxies, as every partition does to the clients.
pub(crate) fn spares_proxies(planned: &PlannedFault) -> bool {
    (ID..ID + SERIES_MAX as u32).contains(&planned.id) && planned.fault == PARTITION
}

/// Stops the wall clock of the node that the first long fault strikes. A lease by that clock then seems to last.
fn stopped_clock(at_ns: u64, duration_ns: u64) -> PlannedFault {
    let after = Some(Trigger::Fault(FIRST.to_owned()));
    let start = Start { follows: None, after, skip: 0, delay_ns: 0, until_ns: at_ns + WAIT_NS };
    PlannedFault {
        id: ID + SERIES_MAX as u32,
        fault: ClockFault::ClockFreeze.into(),
        target: Target::Group(Group::Struck),
        // It must be waiting when that fault begins.
        at_ns: at_ns.saturating_sub(MILLISECOND),
        duration_ns,
        name: None,
        start: Some(start),
    }
}

fn is_drawn(scenario: &Scenario, fault: &Fault) -> bool {
    scenario.swarm.as_ref().is_some_and(|it| it.faults.most() > 0 && draws(it, fault.word()))
}

/// Returns the kinds of the scenario's swarm that silence a node. With `must_survive`, a crash is only the last resort.
fn kinds(plan: &Plan, scenario: &Scenario, must_survive: bool) -> Vec<Fault> {
    let is_drawn = |fault: &Fault| is_drawn(scenario, fault);
    let cuts = [NetworkFault::Partition, NetworkFault::Isolate].map(Fault::Network);
    let cuts = cuts.into_iter().filter(|_| plan.members > 1);
    let mut kinds: Vec<Fault> = cuts.chain([ProcessFault::Pause.into()]).filter(is_drawn).collect();
    if !must_survive || kinds.is_empty() {
        let power_loss = ProcessFault::PowerLoss { unsynced: plan.disk.unsynced };
        kinds
            .extend([ProcessFault::Kill, power_loss].map(Fault::from).into_iter().filter(is_drawn));
    }
    kinds
}
