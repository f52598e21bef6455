//! Draws plans that any system can run, and validates those from files.

use std::collections::BTreeMap;
use std::ops::Range;

use mettle_libc::Event;
use mettle_plans::planner::{failed_syncs, is_written, rule_of, step_of};
use mettle_probes::hook::Kind;
use mettle_scenarios::fault::{DiskFault, Fault, Group, Link, ProcessFault, Target, Trigger};
use mettle_scenarios::names::RoleTarget;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::{Floor, TornFiles};
use mettle_scenarios::tape::{Step, StepName, StepPurpose, Tape};
use mettle_scenarios::{Loader, Plan, Scenario};
use mettle_world::stream::Streams;
use serde_json::Value;

use crate::long_fault::Style;
use crate::portfolio::Share;
use crate::requested::QUIET_PERIODS;
use crate::scenario::{
    NODES_MAX, PROBES, draws, names_of, node_probes, probe, probes, require_topology,
};
use crate::schedule::{append_quiet, prepend_quiet, steady_ns};
use crate::system::System;
use crate::{Draw, Role, holds, long_fault, planned_actions, portfolio};

/// The clients slow down so that a long fault and a quiet period add at most about this many operations.
const ADDED_STEPS: u64 = 1000;
/// They are this many times slower until the cluster must be steady, because errors are still explained then.
const RECOVERY_SLOWDOWN: u64 = 8;

/// The name under which every swarm is drawn.
const SWARM_NAME: &str = "The default faults";

/// The least time over which a seed spreads the clients of a burst (ns).
const BURST_SPREAD_NS: u64 = 100_000;

/// Draws the plan of one seed, with all its operations.
pub(crate) fn plan(scenario: &Scenario, seed: u64, system: &System, share: Share) -> Plan {
    // The name of a swarm shifts its seeds. A test has only one, and should keep its seeds when it is renamed.
    let unnamed = Scenario { name: SWARM_NAME.to_owned(), ..scenario.clone() };
    let draw = |seed| {
        mettle_plans::planner::without_quiet_period(&unnamed, seed, &[], &node_probes(system))
    };
    let mut plan = Plan { focus: share.focus, ..draw(seed) };
    if share.focus.is_some() {
        portfolio::share_boot(&mut plan, draw(portfolio::boot_seed(seed)));
    }
    plan.scenario.clone_from(&scenario.name);
    // The planner thins out a swarm's traffic to suit Mettle's own server.
    let mut stream = Streams::new(seed).open("plan pace", 0, 0);
    plan.traffic.pace_ns = scenario.traffic.pace_ns.draw(&mut stream);
    adapt_faults(&mut plan, scenario, system);
    // Under heavy faults, one seed may achieve little. The summary checks the activity of all seeds together.
    let floor = &scenario.floor;
    let (ok_operations, faults_fired) =
        (floor.ok_operations.unwrap_or(0), floor.faults_fired.unwrap_or(0));
    let traffic = [(Floor::WRITTEN_FAULTS.to_owned(), scenario.faults.len() as u64)].into();
    plan.floor = Floor { ok_operations, faults_fired, traffic, ..Floor::default() };
    for target in &system.role_targets {
        draw_role_target(&mut plan, scenario, system, target);
    }
    let draws_faults = planned_actions::draw(&mut plan, system) || scenario.swarm.is_some();
    portfolio::compress(&mut plan);
    let busy_ns = plan.duration_ns;
    let is_quiet_first = is_quiet_first(share.long_faults, scenario, system);
    let has_quiet_period =
        draws_faults && !system.is_engine() && system.has_model() && share.focus.is_none();
    if has_quiet_period && !is_quiet_first {
        mettle_plans::planner::heal_by(&mut plan, busy_ns);
    }
    plan.floor.traffic.insert(QUIET_PERIODS.to_owned(), has_quiet_period.into());
    long_fault::add(&mut plan, scenario, system, share.long_faults);
    let recovery_ns = system.rules.recovery_ns;
    // Drawn faults would excuse all errors of a cluster, so its traffic also gets a period without them.
    let (quiet, busy) = match (has_quiet_period, is_quiet_first) {
        (false, _) => (0..0, 0..busy_ns),
        (true, false) => (append_quiet(&mut plan, recovery_ns), 0..busy_ns),
        (true, true) => {
            let quiet = prepend_quiet(&mut plan, recovery_ns);
            (quiet.clone(), quiet.end..quiet.end + busy_ns)
        }
    };
    plan.tape = Some(operations(&plan, system, starts(&plan, system, busy, quiet)));
    plan
}

/// Fits the faults that the shared planner has drawn to a system other than Mettle's own server.
fn adapt_faults(plan: &mut Plan, scenario: &Scenario, system: &System) {
    let own = [names_of(Kind::Probe), system.probes.clone()].concat();
    let aims = if own.is_empty() { &PROBES[..] } else { &own };
    // A swarm draws states of Mettle's own server as triggers, classes of its files, and its graceful stop.
    for planned in &mut plan.faults {
        if let Some(after) = planned.start.as_mut().and_then(|start| start.after.as_mut())
            && let Trigger::State(state) = *after
        {
            *after = Trigger::Probe(aims[state as usize % aims.len()].to_owned());
        }
        planned.fault = match &planned.fault {
            Fault::Process(ProcessFault::Stop) if !is_named(scenario, planned) => {
                ProcessFault::Kill.into()
            }
            Fault::Disk(DiskFault::DiskFull { .. }) if !is_written(scenario, planned) => {
                DiskFault::DiskFull { room_bytes: room_bytes(plan.seed, planned.id) }.into()
            }
            fault => on_all_files(fault),
        };
    }
    plan.faults.retain(|planned| is_named(scenario, planned));
    keep_sectors_whole(plan, scenario, system);
    failed_syncs::as_on_linux(plan, scenario);
    failed_syncs::add_series(plan, scenario);
    failed_syncs::aim_power_losses(plan, scenario, probe(Event::SyncStarted));
}

/// Gives each occurrence of a fault that names a role one of that role's nodes.
fn draw_role_target(plan: &mut Plan, scenario: &Scenario, system: &System, target: &RoleTarget) {
    let RoleTarget { rule, step, part, ref role, .. } = *target;
    let written_id = scenario.faults[rule].steps().nth(step).and_then(|step| step.id);
    let is_occurrence = |id: u32| {
        written_id
            .map_or((rule_of(id) as usize, step_of(id) as usize) == (rule + 1, step), |written| {
                written == id
            })
    };
    for planned in plan.faults.iter_mut().filter(|planned| is_occurrence(planned.id)) {
        let (own, other) = match &mut planned.target {
            Target::Group(group) => (group, None),
            Target::Both([first, second]) | Target::Link(Link { from: first, to: second }) => {
                if part == 0 {
                    (first, Some(*second))
                } else {
                    (second, Some(*first))
                }
            }
        };
        let nodes =
            system.members_of(Some(role)).into_iter().map(|member| Group::Member(member.into()));
        let nodes: Vec<Group> = nodes.filter(|node| Some(*node) != other).collect();
        let mut stream =
            Streams::new(plan.seed).open("plan role target", planned.id.into(), part as u64);
        *own = nodes.get(stream.below(nodes.len().max(1) as u64) as usize).copied().unwrap_or(*own);
    }
}

/// Some runs end with their faults, to show that a node catches up without further writes.
fn is_quiet_first(style: Option<Style>, scenario: &Scenario, system: &System) -> bool {
    let has_fixed_times = !scenario.faults.is_empty()
        || system.roles().iter().any(Role::joins_later)
        || system.rules.buggify_ns > 0 && !names_of(Kind::Buggify).is_empty();
    // After the longest faults, a quiet period would have to be as long again.
    matches!(style, Some(Style::Outage | Style::Interruptions)) && !has_fixed_times
}

/// A device writes a sector whole, and stores rely on that. So a drawn power loss tears one only if the test asks for
/// torn writes or for garbage.
fn keep_sectors_whole(plan: &mut Plan, scenario: &Scenario, system: &System) {
    let lists_torn_writes = scenario.swarm.as_ref().is_some_and(|swarm| draws(swarm, "torn_write"));
    if lists_torn_writes || !system.rules.has_powersafe_overwrite {
        return;
    }
    for planned in plan.faults.iter_mut().filter(|planned| !is_written(scenario, planned)) {
        if let Fault::Process(
            ProcessFault::PowerLoss { unsynced } | ProcessFault::PowerLossMany { unsynced },
        ) = &mut planned.fault
        {
            unsynced.torn_files = TornFiles::Wal;
        }
    }
}

/// Returns whether the scenario asks for a fault. A swarm adds restarts to the faults that it draws.
fn is_named(scenario: &Scenario, planned: &PlannedFault) -> bool {
    scenario.swarm.as_ref().is_none_or(|swarm| draws(swarm, planned.fault.word()))
        || is_written(scenario, planned)
}

/// Draws the room on a full disk. It is log-uniform, so that it ends within a write of any size and makes that short.
fn room_bytes(seed: u64, fault: u32) -> u64 {
    let mut stream = Streams::new(seed).open("plan room", fault.into(), 0);
    let bits = stream.below(15);
    stream.below(1 << bits)
}

fn on_all_files(fault: &Fault) -> Fault {
    let mut fields = serde_json::to_value(fault).expect("a fault serializes");
    if let Some(files) = fields.get_mut("files") {
        *files = Value::from("any");
    }
    serde_json::from_value(fields).expect("`any` is a class of files")
}

/// Draws when each operation starts (ns), in that order. They have the scenario's pace only while it is `busy`.
pub(crate) fn starts(
    plan: &Plan,
    system: &System,
    busy: Range<u64>,
    quiet: Range<u64>,
) -> Vec<(u64, StepName)> {
    let streams = Streams::new(plan.seed);
    let mut starts = Vec::new();
    let added_ns = plan.duration_ns - (busy.end - busy.start);
    let added_pace_ns = plan.traffic.pace_ns.max(added_ns * plan.traffic.clients / ADDED_STEPS);
    let steady_from_ns = quiet.end.saturating_sub(steady_ns(plan, system.rules.recovery_ns));
    for client in 1..=system.clients.unwrap_or(0) {
        let (mut pauses, mut at_ns) = (streams.open("pauses", client.into(), 0), 0);
        for ordinal in 1.. {
            let pace_ns = if busy.contains(&at_ns) { plan.traffic.pace_ns } else { added_pace_ns };
            let pause_ns = 1 + pauses.below(2 * pace_ns);
            at_ns = if (quiet.start..steady_from_ns).contains(&at_ns) {
                (at_ns + RECOVERY_SLOWDOWN * pause_ns).min(steady_from_ns + pause_ns)
            } else {
                at_ns + pause_ns
            };
            if at_ns >= plan.duration_ns {
                break;
            }
            starts.push((at_ns, StepName { client, lane: 0, ordinal }));
        }
    }
    starts.sort_unstable();
    if !system.workload.kind().is_sequential() {
        gather_into_bursts(&mut starts, plan);
    }
    starts
}

/// Draws what they do. The first ones do not depend on how many follow.
pub(crate) fn operations(plan: &Plan, system: &System, starts: Vec<(u64, StepName)>) -> Tape {
    let mut draw =
        Draw::new(Streams::new(plan.seed).open("operations", 0, 0), plan.traffic.keys, 0);
    let step = |(at_ns, name)| Step {
        name,
        member: 1,
        at_ns,
        deadline_ns: plan.traffic.deadline_ns,
        hurried: false,
        abandoned_ns: None,
        aim: StepPurpose::Answer,
        op: "call".to_owned(),
        request: system.workload.draw(&mut draw),
    };
    Tape { steps: starts.into_iter().map(step).collect(), ..Tape::default() }
}

/// In most seeds, lets all clients start together and then work without a pause. Operations are much shorter than the
/// pauses between them, so they would seldom overlap otherwise.
fn gather_into_bursts(starts: &mut [(u64, StepName)], plan: &Plan) {
    let streams = Streams::new(plan.seed);
    let mut stream = streams.open("bursts", 0, 0);
    let period_ns = plan.traffic.pace_ns * [0, 1, 2, 2, 4, 4, 8, 8][stream.below(8) as usize];
    if period_ns == 0 {
        return;
    }
    let spread_ns = (BURST_SPREAD_NS << stream.below(6)).min(period_ns);
    let mut counts = BTreeMap::new();
    for (at_ns, name) in starts.iter_mut() {
        let burst = *at_ns / period_ns;
        // The clients take turns, so that operations that are drawn together, on the same keys, also run together.
        let turn: &mut u64 = counts.entry((burst, name.client)).or_default();
        let delay_ns =
            *turn * spread_ns + streams.open("burst", name.client.into(), burst).below(spread_ns);
        *turn += 1;
        *at_ns = (burst * period_ns + delay_ns.min(period_ns - 1)).min(plan.duration_ns - 1);
    }
    starts.sort_unstable();
}

/// Parses a plan from a file, and rejects it if this system cannot run it.
pub(crate) fn parse(file: &str, text: &str, system: &System) -> Result<Plan, String> {
    let plan = Loader::new(&probes(system), NODES_MAX)
        .parse_plan(file, text)
        .map_err(|error| error.to_string())?;
    validate(&plan, system).map_err(|error| format!("{file}: {error}"))?;
    Ok(plan)
}

fn validate(plan: &Plan, system: &System) -> Result<(), String> {
    require_topology(system, plan.members, plan.duration_ns)?;
    let mut faults = plan.faults.iter().filter(|planned| !holds::is_hold(planned));
    faults.try_for_each(|planned| planned_actions::require_known(system, planned))?;
    holds::validate(plan)?;
    for step in plan.tape.iter().flat_map(|tape| &tape.steps) {
        if !(1..100).contains(&step.name.client) {
            return Err(format!("operation {}: clients are numbered from 1 to 99", step.name));
        }
        if !system.has_model() {
            return Err(format!(
                "operation {} is not one of this model: the test has no model",
                step.name
            ));
        }
        system.workload.describe(&step.request).map_err(|error| {
            format!("operation {} is not one of this model: {error}", step.name)
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault_list::supported;
    use crate::scenario::tests::system;
    use crate::scenario::{Options, Source, load};

    fn plan(scenario: &Scenario, seed: u64, system: &System) -> Plan {
        super::plan(scenario, seed, system, Share::of(seed, scenario, system, true))
    }

    #[test]
    fn every_drawn_plan_loads_back_and_waits_only_for_world_events() {
        for members in [1, 2, 5, 128] {
            let system = system(members);
            let scenario =
                load(&Source::Faults(supported().join(",")), &Options::new(), "test", &system)
                    .unwrap()
                    .0;
            for seed in 0..12 {
                let plan = plan(&scenario, seed, &system);
                assert_eq!(parse("plan.json", &plan.print(), &system).unwrap(), plan);
                assert!(
                    plan.faults
                        .iter()
                        .all(|fault| !matches!(fault.trigger(), Some(Trigger::State(_))))
                );
            }
        }
    }

    #[test]
    fn clients_are_slower_only_while_the_cluster_recovers() {
        let system = system(3);
        let scenario =
            load(&Source::Faults("kill".to_owned()), &Options::new(), "test", &system).unwrap().0;
        let (plan, span_ns) = (plan(&scenario, 0, &system), system.rules.recovery_ns);
        let faulty_ns =
            mettle_plans::planner::without_quiet_period(&scenario, 0, &[], &PROBES).duration_ns;
        let [faulty, recovering, steady] =
            [0, faulty_ns, plan.duration_ns - span_ns].map(|from_ns| {
                let steps = plan.tape.iter().flat_map(|tape| &tape.steps);
                steps.filter(|it| (from_ns..from_ns + span_ns).contains(&it.at_ns)).count()
            });
        assert!(
            0 < recovering && 3 * recovering < steady && faulty < 2 * steady,
            "{faulty} {recovering} {steady}"
        );
    }

    #[test]
    fn every_other_seed_has_a_fault_that_outlasts_the_time_to_recover() {
        let mut system = system(3);
        system.rules.recovery_ns *= 12;
        let scenario = load(&Source::default(), &Options::new(), "test", &system).unwrap().0;
        for seed in 0..8 {
            let plan = plan(&scenario, seed, &system);
            let long = plan.faults.iter().find(|it| it.duration_ns > system.rules.recovery_ns);
            assert_eq!(long.is_some(), seed % 2 == 1);
            assert!(long.is_none_or(|it| it.at_ns + it.duration_ns < plan.duration_ns));
        }
    }

    #[test]
    fn a_swarm_draws_only_the_named_faults() {
        let system = system(3);
        for word in ["pause", "partition", "power_loss", "bit_rot"] {
            let scenario =
                load(&Source::Faults(word.to_owned()), &Options::new(), "test", &system).unwrap().0;
            let faults: Vec<_> =
                (0..10).flat_map(|seed| plan(&scenario, seed, &system).faults).collect();
            assert!(
                !faults.is_empty() && faults.iter().all(|it| it.fault.word() == word),
                "{faults:?}"
            );
        }
    }
}
