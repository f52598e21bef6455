//! Adds a fault that outlasts the system's timeouts. A swarm's other faults may all end before a lease does, and a
//! failover would then never run.

use mettle_plans::planner::heal_by;
use mettle_scenarios::fault::{Fault, Group, NetworkFault, ProcessFault, Start, Target, Trigger};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::{LONGEST_NS, MILLISECOND, SECOND};
use mettle_scenarios::{Plan, Scenario};
use mettle_world::stream::Streams;

use crate::scenario::{SLOW_WRITE, draws};
use crate::system::System;

/// The fault's id. It is above those of a scenario and its swarm, and below those of actions.
pub(crate) const ID: u32 = 2_900_000_000;
/// How long it may wait for a leader or for a slow write (ns).
const WAIT_NS: u64 = 3 * SECOND;

/// Adds the fault to the plan of every other seed, and lengthens the traffic for it.
pub(crate) fn add(plan: &mut Plan, scenario: &Scenario, system: &System) {
    let kinds = kinds(plan, scenario);
    if system.is_engine() || plan.seed.is_multiple_of(2) || kinds.is_empty() {
        return;
    }
    let mut stream = Streams::new(plan.seed).open("plan long fault", 0, 0);
    let fault = kinds[stream.below(kinds.len() as u64) as usize].clone();
    let (others_ns, recovery_ns) = (plan.duration_ns, system.rules.recovery_ns);
    let at_ns = stream.between(others_ns / 2, others_ns);
    let mut duration_ns =
        stream.between(recovery_ns + recovery_ns / 10, recovery_ns + recovery_ns / 2);
    if plan.seed % 8 == 7 {
        // The test may not have said how long its system's timeouts are.
        duration_ns = duration_ns.max(stream.between(plan.converge_ns * 3 / 4, plan.converge_ns));
    }
    // A node that returns must meet some traffic while it still believes that it leads.
    let end_ns = at_ns + WAIT_NS + duration_ns + plan.traffic.deadline_ns;
    if end_ns > LONGEST_NS {
        return;
    }
    heal_by(plan, others_ns);
    plan.duration_ns = others_ns.max(end_ns.next_multiple_of(MILLISECOND));
    // With exponential backoff, the next attempt may be as far away as the fault was long.
    plan.converge_ns = plan.converge_ns.max(duration_ns + recovery_ns);

    // A node that is in the middle of a write may hold a lease, and act on it when it returns.
    let start = (plan.seed % 4 == 3 && system.has_model()).then(|| Start {
        follows: None,
        after: Some(Trigger::Probe(SLOW_WRITE.to_owned())),
        skip: 0,
        delay_ns: 0,
        until_ns: at_ns + WAIT_NS,
    });
    let has_leader_test = system.roles().iter().any(|role| role.leader.is_some());
    let group = if start.is_some() && !has_leader_test { Group::Struck } else { Group::Leader };
    let target = Target::Group(group);
    plan.faults.push(PlannedFault { id: ID, fault, target, at_ns, duration_ns, name: None, start });
    plan.faults.sort_by_key(|planned| (planned.at_ns, planned.id));
}

/// Returns the kinds of the scenario's swarm that silence a node. A pause comes twice, because the node then
/// acts on what it knew before.
fn kinds(plan: &Plan, scenario: &Scenario) -> Vec<Fault> {
    let mut kinds: Vec<Fault> = vec![
        ProcessFault::Pause.into(),
        ProcessFault::Pause.into(),
        ProcessFault::Kill.into(),
        ProcessFault::PowerLoss { unsynced: plan.disk.unsynced }.into(),
    ];
    if plan.members > 1 {
        kinds.extend([NetworkFault::Partition, NetworkFault::Isolate].map(Fault::Network));
    }
    let swarm = scenario.swarm.as_ref().filter(|swarm| swarm.faults.most() > 0);
    kinds.retain(|fault| swarm.is_some_and(|swarm| draws(swarm, fault.word())));
    kinds
}
