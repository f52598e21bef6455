//! Loads a test's scenario, and draws plans from it that any system can run.

use std::path::Path;

use mettle_libc::Event;
use mettle_scenarios::directed::Selection;
use mettle_scenarios::fault::{self, Fault, Kind, ProcessFault, Trigger};
use mettle_scenarios::file::read_text;
use mettle_scenarios::number::Number;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::scenario::written_keys;
use mettle_scenarios::settings::{Floor, MEMBERS_MAX};
use mettle_scenarios::swarm::Feature;
use mettle_scenarios::tape::{Step, StepName, StepPurpose, Tape};
use mettle_scenarios::{Plan, Scenario, nearest};
use mettle_world::stream::Streams;
use serde_json::Value;

use crate::Draw;
use crate::system::Workload;

/// The probe of a node's start.
pub(crate) const STARTED: &str = "process started";

/// The events of the world that a fault can wait for, as `after = "probe:NAME"`.
pub(crate) const PROBES: [&str; 8] = [
    "file written",
    "file resized",
    "name changed",
    "sync started",
    "sync finished",
    "sent during sync",
    "connection accepted",
    STARTED,
];

/// Returns the name of an event's probe. [`PROBES`] begins with those of [`Event`], in its order.
pub(crate) fn probe(event: Event) -> &'static str {
    PROBES[event as usize]
}

/// The families of faults that need nothing from the system, and their kinds that do.
const FAMILIES: [&str; 4] = ["network", "process", "disk", "clock"];
const ONLY_METTLE: [&str; 3] = ["stop", "stall_task", "alter_state"];

/// The faults of a swarm that names none. Any system that promises to survive crashes and partitions survives these.
const DEFAULT_FAULTS: &str = "partition, partition_one_way, isolate, slow_link, reset, partition_bridge, flap, clog, loss, \
                              kill, power_loss, power_loss_many, lost_unsynced, lost_rename, crash_loop, pause, slow_disk, slow_sync";

/// Maximum number of operations in a plan.
const STEPS_MAX: u64 = 200_000;

/// Where a test's scenario comes from.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    /// A swarm of these kinds of faults, separated by commas.
    Faults(String),
    /// A path, or the text of a scenario file.
    Scenario(String),
}

impl Default for Source {
    fn default() -> Source {
        Source::Faults(DEFAULT_FAULTS.to_owned())
    }
}

fn supported() -> Vec<&'static str> {
    let is_supported = |(family, kind): &(&fault::Family, &Kind)| {
        FAMILIES.contains(&family.name) && !ONLY_METTLE.contains(&kind.word)
    };
    fault::all().filter(is_supported).map(|(_, kind)| kind.word).collect()
}

fn require_supported(word: &str) -> Result<(), String> {
    let supported = supported();
    if supported.contains(&word) {
        return Ok(());
    }
    Err(match (fault::named(word), nearest(word, &supported)) {
        (Some(_), _) => format!("the fault `{word}` applies only to Mettle's own server"),
        (None, Some(similar)) => format!("unknown fault `{word}`: did you mean `{similar}`?"),
        (None, None) => format!("unknown fault `{word}`; allowed: {}", supported.join(", ")),
    })
}

fn kinds(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|word| !word.is_empty()).collect()
}

fn swarm_text(list: &str, members: u32) -> Result<String, String> {
    let kinds = kinds(list);
    kinds.iter().try_for_each(|word| require_supported(word))?;
    let swarm =
        format!("[swarm]\nonly = {kinds:?}\nfaults = '1..5'\naimed = 3\nleft_out_permille = 200\n");
    let (title, swarm) = match list {
        _ if kinds.is_empty() => ("No faults".to_owned(), ""),
        DEFAULT_FAULTS => ("The default faults".to_owned(), &*swarm),
        _ => (format!("Faults: {}", kinds.join(", ")), &*swarm),
    };
    // A single copy has no fault budget, so a fault that damages it would always be skipped.
    let unrestricted = members == 1
        && kinds.iter().filter_map(|word| fault::named(word)).any(|(_, kind)| kind.damages);
    Ok(format!(
        "title = '{title}'\nwhy = 'The test asks for these faults.'\nunrestricted = {unrestricted}\n\
         [cluster]\nmembers = {members}\n[traffic]\nduration = '20s'\n{swarm}"
    ))
}

fn reject_server_features(scenario: &Scenario) -> Result<(), String> {
    let steps = scenario.faults.iter().flat_map(fault::FaultRule::steps);
    let what = if scenario.tape.is_some()
        || scenario.directed_tests != Selection::None
        || scenario.service.trials
    {
        "scripted operations and directed tests"
    } else if scenario.swarm.as_ref().is_some_and(|it| it.permille(Feature::Maintenance) > 0) {
        "maintenance actions"
    } else if scenario.swarm.as_ref().is_some_and(|it| it.permille(Feature::HeldStates) > 0) {
        "held states"
    } else if scenario.swarm.as_ref().is_some_and(|it| it.permille(Feature::Drill) > 0) {
        "recovery drills"
    } else if steps.flat_map(|rule| rule.target.groups()).any(fault::Group::is_client) {
        "the targets `proxy` and `cache`"
    } else {
        return Ok(());
    };
    Err(format!("{what} apply only to Mettle's own server"))
}

/// Loads the scenario of the test `name`, and rejects what only Mettle's own server can run.
pub(crate) fn load(
    source: &Source,
    name: &str,
    members: u32,
    clients: u16,
) -> Result<Scenario, String> {
    if !(1..=MEMBERS_MAX).contains(&members) || !(1..100).contains(&clients) {
        return Err(format!(
            "a simulation has 1 to {MEMBERS_MAX} nodes and 1 to 99 clients, not {members} and {clients}"
        ));
    }
    let parse =
        |text: &str| mettle_scenarios::parse("the scenario of this test", name, text, &PROBES);
    let loaded = match source {
        Source::Faults(list) => parse(&swarm_text(list, members)?),
        Source::Scenario(text) if text.contains('\n') => parse(text),
        Source::Scenario(path) => mettle_scenarios::load(Path::new(path), &PROBES),
    };
    let mut scenario = loaded.map_err(|error| error.to_string())?;
    if scenario.members.most() != u64::from(members) {
        return Err(format!(
            "the test has {members} nodes: write `members = {members}` in the scenario's [cluster]"
        ));
    }
    reject_server_features(&scenario)?;
    for rule in scenario.faults.iter().flat_map(fault::FaultRule::steps) {
        require_supported(rule.fault.word())?;
        if let Some(trigger @ (Trigger::State(_) | Trigger::Revision(_))) = &rule.after {
            return Err(format!(
                "the trigger `{trigger}` applies only to Mettle's own server; the probes are: {}",
                PROBES.join(", ")
            ));
        }
    }
    if let Some(swarm) = &mut scenario.swarm {
        swarm.only.iter().try_for_each(|word| require_supported(word))?;
        if swarm.only.is_empty() {
            swarm.only = kinds(DEFAULT_FAULTS).into_iter().map(str::to_owned).collect();
        }
        // A short run needs timeouts that the scenario sets.
        swarm.short_permille = 0;
    }
    // Other systems have their own timeouts.
    scenario.warnings.retain(|warning| !warning.to_string().contains("`election`"));
    scenario.traffic.clients = Number::One(clients.into());
    // Other systems have neither process, so a swarm must draw no fault for them.
    (scenario.traffic.calls.proxy_permille, scenario.traffic.cache_clients) =
        (Number::One(0), Number::One(0));
    let steps = scenario.duration_ns / scenario.traffic.pace_ns.min_ns.max(1) * u64::from(clients);
    if steps > STEPS_MAX {
        return Err(format!(
            "a run would have {steps} operations, and {STEPS_MAX} are allowed: raise `pace`, or lower `duration`"
        ));
    }
    Ok(scenario)
}

/// Returns the keys that a scenario sets, but that apply only to Mettle's own server.
pub(crate) fn ignored_keys(source: &Source) -> Result<Vec<String>, String> {
    let keys = match source {
        Source::Faults(_) => return Ok(Vec::new()),
        Source::Scenario(text) if text.contains('\n') => {
            written_keys("the scenario of this test", text)
        }
        Source::Scenario(path) => written_keys(
            path,
            &read_text(Path::new(path)).map_err(|error| format!("{path}: {error}"))?,
        ),
    };
    Ok(keys.map_err(|error| error.to_string())?.into_iter().filter(|key| !applies(key)).collect())
}

fn applies(key: &str) -> bool {
    match key.split_once('.').unwrap_or(("", key)) {
        ("", key) => ["title", "why", "extends", "unrestricted"].contains(&key),
        ("cluster", key) => ["members", "converge_within"].contains(&key),
        ("traffic", key) => ["duration", "pace", "keys", "deadline"].contains(&key),
        ("floor", key) => ["ok_operations", "faults_fired"].contains(&key),
        ("swarm", key) => !["short_permille", "access_permille"].contains(&key),
        ("disk", key) => !["per_record", "per_event"].contains(&key),
        ("fault", key) => key != "files",
        (table, _) => table == "network",
    }
}

/// Draws the plan of one seed, with all its operations.
pub(crate) fn plan(scenario: &Scenario, seed: u64, workload: &dyn Workload) -> Plan {
    let mut plan = mettle_plans::planner::without_quiet_period(scenario, seed, &[], &PROBES);
    // The planner thins out a swarm's traffic to suit Mettle's own server.
    let mut stream = Streams::new(seed).open("plan pace", 0, 0);
    plan.traffic.pace_ns = scenario.traffic.pace_ns.draw(&mut stream);
    // A swarm draws states of Mettle's own server as triggers, classes of its files, and its graceful stop.
    for planned in &mut plan.faults {
        if let Some(after) = planned.start.as_mut().and_then(|start| start.after.as_mut())
            && let Trigger::State(state) = *after
        {
            *after = Trigger::Probe(PROBES[state as usize % PROBES.len()].to_owned());
        }
        planned.fault = match &planned.fault {
            Fault::Process(ProcessFault::Stop) => ProcessFault::Kill.into(),
            fault => on_all_files(fault),
        };
    }
    plan.faults.retain(|planned| is_named(scenario, planned));
    // Under heavy faults, one seed may achieve little. The summary checks the activity of all seeds together.
    let floor = &scenario.floor;
    let (ok_operations, faults_fired) =
        (floor.ok_operations.unwrap_or(0), floor.faults_fired.unwrap_or(0));
    plan.floor = Floor { ok_operations, faults_fired, ..Floor::default() };
    plan.tape = Some(tape(&plan, workload));
    plan
}

/// Returns whether the scenario asks for a fault. A swarm adds restarts to the faults that it draws.
fn is_named(scenario: &Scenario, planned: &PlannedFault) -> bool {
    let lists = |words: &[String]| words.iter().any(|word| word == planned.fault.word());
    let mut written = scenario.faults.iter().flat_map(fault::FaultRule::steps);
    scenario.swarm.as_ref().is_none_or(|swarm| lists(&swarm.only) && !lists(&swarm.without))
        || mettle_plans::planner::rule_of(planned.id) as usize <= scenario.faults.len()
        || written.any(|rule| rule.id == Some(planned.id))
}

fn on_all_files(fault: &Fault) -> Fault {
    let mut fields = serde_json::to_value(fault).expect("a fault serializes");
    if let Some(files) = fields.get_mut("files") {
        *files = Value::from("any");
    }
    serde_json::from_value(fields).expect("`any` is a class of files")
}

fn tape(plan: &Plan, workload: &dyn Workload) -> Tape {
    let streams = Streams::new(plan.seed);
    let mut starts = Vec::new();
    for client in 1..=plan.traffic.clients as u16 {
        let (mut pauses, mut at_ns) = (streams.open("pauses", client.into(), 0), 0);
        for ordinal in 1.. {
            at_ns += 1 + pauses.below(2 * plan.traffic.pace_ns);
            if at_ns >= plan.duration_ns {
                break;
            }
            starts.push((at_ns, StepName { client, lane: 0, ordinal }));
        }
    }
    starts.sort_unstable();
    let mut draw =
        Draw { stream: streams.open("operations", 0, 0), keys: plan.traffic.keys, last_value: 0 };
    let step = |(at_ns, name)| Step {
        name,
        member: 1,
        at_ns,
        deadline_ns: plan.traffic.deadline_ns,
        hurried: false,
        abandoned_ns: None,
        aim: StepPurpose::Answer,
        op: "call".to_owned(),
        request: workload.draw(&mut draw),
    };
    Tape { steps: starts.into_iter().map(step).collect(), ..Tape::default() }
}

/// Rejects a plan from a file if this system cannot run it.
pub(crate) fn validate(plan: &Plan, workload: &dyn Workload) -> Result<(), String> {
    plan.faults.iter().try_for_each(|planned| require_supported(planned.fault.word()))?;
    for step in plan.tape.iter().flat_map(|tape| &tape.steps) {
        if !(1..100).contains(&step.name.client) {
            return Err(format!("operation {}: clients are numbered from 1 to 99", step.name));
        }
        workload.describe(&step.request).map_err(|error| {
            format!("operation {} is not one of this model: {error}", step.name)
        })?;
    }
    Ok(())
}

/// Returns whether the plan enumerates a crash point itself.
pub(crate) fn has_crash_point(plan: &Plan) -> bool {
    plan.faults.iter().any(|it| matches!(it.fault, Fault::Process(ProcessFault::CrashPoint { .. })))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::models::map::Map;
    use crate::system::workload;

    fn error(source: Source, members: u32) -> String {
        load(&source, "test", members, 4).unwrap_err()
    }

    #[test]
    fn bad_input_is_named() {
        let faults = |list: &str| error(Source::Faults(list.to_owned()), 3);
        assert_eq!(
            faults("kill, power_los"),
            "unknown fault `power_los`: did you mean `power_loss`?"
        );
        assert_eq!(
            faults("stall_task"),
            "the fault `stall_task` applies only to Mettle's own server"
        );
        assert!(error(Source::default(), 8).starts_with("a simulation has 1 to 7 nodes"));
        let text =
            |rest: &str| Source::Scenario(format!("title = 't'\nwhy = 'w'\n[cluster]\n{rest}"));
        assert!(error(text(""), 5).contains("write `members = 5`"));
        assert!(error(text("[traffic]\npace = '1us'"), 3).contains("raise `pace`"));
        assert!(
            error(text("[[fault]]\nkind = 'kill'\nafter = 'state:candidate'"), 3)
                .contains("sync started")
        );
        assert!(
            error(text("[[fault]]\nkind = 'kill'\nafter = 'probe:wal synced'"), 3)
                .contains("unknown probe")
        );
    }

    #[test]
    fn every_drawn_plan_loads_back_and_waits_only_for_world_events() {
        for members in [1, 3, 5] {
            let scenario =
                load(&Source::Faults(supported().join(",")), "test", members, 2).unwrap();
            for seed in 0..30 {
                let plan = plan(&scenario, seed, workload::<Map>());
                assert_eq!(Plan::parse("plan.json", &plan.print(), &PROBES).unwrap(), plan);
                assert_eq!(validate(&plan, workload::<Map>()), Ok(()));
                assert!(
                    plan.faults
                        .iter()
                        .all(|fault| !matches!(fault.trigger(), Some(Trigger::State(_))))
                );
            }
        }
    }

    #[test]
    fn a_swarm_draws_only_the_named_faults() {
        for word in ["pause", "partition", "power_loss", "bit_rot"] {
            let scenario = load(&Source::Faults(word.to_owned()), "test", 3, 1).unwrap();
            let faults: Vec<_> =
                (0..10).flat_map(|seed| plan(&scenario, seed, workload::<Map>()).faults).collect();
            assert!(
                !faults.is_empty() && faults.iter().all(|it| it.fault.word() == word),
                "{faults:?}"
            );
        }
    }

    #[test]
    fn events_have_their_names() {
        let events = [Event::FileWritten, Event::SyncStarted, Event::ConnectionAccepted];
        assert_eq!(events.map(probe), ["file written", "sync started", "connection accepted"]);
    }
}
