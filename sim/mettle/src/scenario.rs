//! Loads a test's scenario, and rejects what its system cannot run.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use mettle_libc::Event;
use mettle_probes::hook;
use mettle_scenarios::directed::Selection;
use mettle_scenarios::fault::{self, Trigger};
use mettle_scenarios::file::read_text;
use mettle_scenarios::names::{ACTION, Names, RoleTarget};
use mettle_scenarios::number::Number;
use mettle_scenarios::scenario::written_keys;
use mettle_scenarios::swarm::{Feature, Swarm};
use mettle_scenarios::system::keys as system_keys;
use mettle_scenarios::{Loader, Scenario};

use crate::fault_list::{self, require_supported};
use crate::script::{Main, Phase, SCRIPTS_MAX, Script};
use crate::system::System;
use crate::{Role, planned_actions};

pub(crate) const NODES_MAX: u32 = 128;

/// The scenario keys that a test's methods set, with their values as TOML.
pub(crate) type Options = BTreeMap<&'static str, String>;

/// The probe of a node's start.
pub(crate) const STARTED: &str = "process started";

/// The probe of a client's write that has no answer yet. The node that the client has asked raises it.
pub(crate) const WRITE_UNDER_WAY: &str = "write under way";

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

/// Returns the names of the program's sites of one macro.
pub(crate) fn names_of(kind: hook::Kind) -> Vec<&'static str> {
    let mut names: Vec<_> =
        hook::sites().iter().filter(|site| site.kind == kind).map(|site| site.name).collect();
    names.dedup();
    names
}

/// Returns the probes that the nodes reach by themselves: those of the world and of the program.
pub(crate) fn node_probes(system: &System) -> Vec<&'static str> {
    [&PROBES[..], &names_of(hook::Kind::Probe), &system.probes].concat()
}

/// Returns all probes that a fault can wait for.
pub(crate) fn probes(system: &System) -> Vec<&'static str> {
    [node_probes(system), vec![WRITE_UNDER_WAY]].concat()
}

/// Returns whether a swarm lists a kind of fault.
pub(crate) fn draws(swarm: &Swarm, kind: &str) -> bool {
    let lists = |words: &[String]| words.iter().any(|word| word == kind);
    lists(&swarm.only) && !lists(&swarm.without)
}

/// Maximum number of operations in a plan, without its quiet period.
const STEPS_MAX: u64 = 200_000;

/// Where a test's scenario comes from.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    /// A swarm of these kinds of faults, separated by commas.
    Faults(String),
    /// A path, or the text of a scenario file.
    Scenario(String),
    /// The path of a system file, and its list of faults if it has one.
    SystemFile(String, Option<String>),
}

impl Default for Source {
    fn default() -> Source {
        Source::Faults(fault_list::DEFAULT.to_owned())
    }
}

impl Source {
    /// Returns the list of faults, if there is one.
    pub(crate) fn list(&self) -> Option<&str> {
        match self {
            Source::Faults(list) => Some(list),
            Source::SystemFile(_, list) => list.as_deref(),
            Source::Scenario(_) => None,
        }
    }
}

fn swarm_text(list: &str, members: u32) -> Result<String, String> {
    let kinds = fault_list::kinds(list)?;
    let swarm =
        format!("[swarm]\nonly = {kinds:?}\nfaults = '1..5'\naimed = 3\nleft_out_permille = 200\n");
    let (title, swarm) = match list {
        _ if kinds.is_empty() => ("No faults".to_owned(), ""),
        fault_list::DEFAULT => ("The default faults".to_owned(), &*swarm),
        _ => (
            format!(
                "Faults: {}",
                mettle_scenarios::fault::list::words(list).collect::<Vec<_>>().join(", ")
            ),
            &*swarm,
        ),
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

pub(crate) fn require_limits(system: &System) -> Result<(), String> {
    let (nodes, clients, scripts) =
        (system.nodes(), system.clients.unwrap_or(1), system.scripts.len());
    Err(if !(1..=NODES_MAX).contains(&nodes) {
        format!("a simulation has 1 to {NODES_MAX} nodes, not {nodes}")
    } else if !(1..100).contains(&clients) {
        format!("a model has 1 to 99 clients, not {clients}")
    } else if scripts > SCRIPTS_MAX.into() {
        format!(
            "a simulation has at most {SCRIPTS_MAX} setups, scripts and final checks, not {scripts}"
        )
    } else if let Some(role) = system.roles().iter().find(|role| role.nodes == 0) {
        format!("the role `{}` has no nodes", role.name)
    } else if system.rules.is_isolated && system.is_engine() && !system.workload.has_format() {
        "an engine sends its replies to another process: derive `Serialize` and `Deserialize` for its model's `Reply`, \
         and add `const REPLY_FORMAT: Option<ReplyFormat<Self::Reply>> = Some(ReplyFormat::JSON);` to the model"
            .to_owned()
    } else if !system.rules.environment.is_empty()
        && (system.is_single_process() || !system.has_rust_nodes())
    {
        "`.env()` is for isolated Rust nodes: those of `.single_process()` have the test's variables, and a command \
         has its own `env`"
            .to_owned()
    } else if !system.is_engine() && system.roles().iter().all(Role::joins_later) {
        "all nodes join later: let at least one start at once".to_owned()
    } else {
        system.rules.promises.parse(system.workload.kind())?;
        system.scripts.iter().try_for_each(|script| require_nodes(script, system))?;
        return planned_actions::validate(system);
    })
}

/// Fails if a script cannot run on the nodes that it names.
fn require_nodes(script: &Script, system: &System) -> Result<(), String> {
    let Main::OnNodes(role, _) = script.main else { return Ok(()) };
    let nodes = system.members_of(Some(role));
    let problem = if nodes.is_empty() {
        "names a role that no node has"
    } else if script.phase != Phase::Restart
        && !nodes.into_iter().all(|member| system.is_traced(member))
    {
        "runs on a node, which needs a process of its own: remove `.single_process()`"
    } else {
        return Ok(());
    };
    Err(format!("{script} at {} {problem}", script.site))
}

/// Fails unless a run of this size and length has each role in full. A single role may have any size.
pub(crate) fn require_topology(
    system: &System,
    members: u32,
    duration_ns: u64,
) -> Result<(), String> {
    let (nodes, duration) = (system.nodes(), Duration::from_nanos(duration_ns));
    if members != nodes && system.roles().len() != 1 {
        return Err(format!("the test has {nodes} nodes, and a run would have {members}"));
    }
    match system.roles().iter().find(|role| role.joins_after >= duration) {
        Some(Role { name, joins_after, .. }) => Err(format!(
            "the role `{name}` joins after {joins_after:?}, but the traffic lasts only {duration:?}: raise `duration`"
        )),
        None => Ok(()),
    }
}

fn names(system: &System) -> Names {
    let mut names = Names::default();
    for member in system.members_of(None) {
        names.add_node(system.role_name(member), member.into());
        names.add_node(system.label(member), member.into());
    }
    for action in &system.actions {
        names.add_action(action.name, action.target);
    }
    names
}

/// Loads the scenario of the test `name` with its targets that name a role, and rejects what only Mettle's own server can
/// run.
pub(crate) fn load(
    source: &Source,
    options: &Options,
    name: &str,
    system: &System,
) -> Result<(Scenario, Vec<RoleTarget>), String> {
    require_limits(system)?;
    let (members, clients, probes) = (system.nodes(), system.clients.unwrap_or(0), probes(system));
    let options = options
        .iter()
        .map(|(key, value)| format!("{key} = {value}"))
        .collect::<Vec<_>>()
        .join("\n");
    let loader =
        Loader::new(&probes, NODES_MAX).with_overrides("the methods of this test", &options);
    let parse = |text: &str| {
        loader.parse_with_names("the scenario of this test", name, text, names(system))
    };
    let loaded = match source {
        Source::Faults(list) => parse(&swarm_text(list, members)?),
        Source::Scenario(text) if text.contains('\n') => parse(text),
        Source::Scenario(path) => loader.load_with_names(Path::new(path), names(system)),
        Source::SystemFile(path, list) => {
            let defaults = swarm_text(list.as_deref().unwrap_or(fault_list::DEFAULT), members);
            let defaults = defaults.map_err(|error| format!("{path}: in `faults`: {error}"))?;
            loader.for_system_file(&defaults).load_with_names(Path::new(path), names(system))
        }
    };
    let (mut scenario, role_targets) = loaded.map_err(|error| error.to_string())?;
    if scenario.members.most() != u64::from(members) {
        return Err(format!(
            "the test has {members} nodes: write `members = {members}` in the scenario's [cluster]"
        ));
    }
    require_topology(system, scenario.members.least() as u32, scenario.duration_ns)?;
    reject_server_features(&scenario)?;
    for rule in scenario.faults.iter().flat_map(fault::FaultRule::steps) {
        if rule.fault.word() != ACTION || system.actions.is_empty() {
            require_supported(rule.fault.word())?;
        }
        if let Some(trigger @ (Trigger::State(_) | Trigger::Revision(_))) = &rule.after {
            return Err(format!(
                "the trigger `{trigger}` applies only to Mettle's own server; the probes are: {}",
                probes.join(", ")
            ));
        }
    }
    if let Some(swarm) = &mut scenario.swarm {
        swarm.only.iter().try_for_each(|word| require_supported(word))?;
        if swarm.only.is_empty() {
            swarm.only = mettle_scenarios::fault::list::words(fault_list::DEFAULT)
                .map(str::to_owned)
                .collect();
        }
        // A short run needs timeouts that the scenario sets.
        swarm.short_permille = 0;
    }
    // Other systems have their own timeouts.
    scenario.warnings.retain(|warning| !warning.to_string().contains("`election`"));
    scenario.traffic.clients = Number::One(clients.max(1).into());
    // Other systems have neither process, so a swarm must draw no fault for them.
    (scenario.traffic.calls.proxy_permille, scenario.traffic.cache_clients) =
        (Number::One(0), Number::One(0));
    let steps = scenario.duration_ns / scenario.traffic.pace_ns.min_ns.max(1) * u64::from(clients);
    if steps > STEPS_MAX {
        return Err(format!(
            "a run would have {steps} operations, and {STEPS_MAX} are allowed: raise `pace`, or lower `duration`"
        ));
    }
    Ok((scenario, role_targets))
}

/// Returns the keys that a scenario sets, but that apply only to Mettle's own server.
pub(crate) fn ignored_keys(source: &Source) -> Result<Vec<String>, String> {
    let keys = match source {
        Source::Faults(_) => return Ok(Vec::new()),
        Source::Scenario(text) if text.contains('\n') => {
            written_keys("the scenario of this test", text)
        }
        Source::Scenario(path) | Source::SystemFile(path, _) => written_keys(
            path,
            &read_text(Path::new(path)).map_err(|error| format!("{path}: {error}"))?,
        ),
    };
    Ok(keys.map_err(|error| error.to_string())?.into_iter().filter(|key| !applies(key)).collect())
}

fn applies(key: &str) -> bool {
    match key.split_once('.').unwrap_or(("", key)) {
        (table, key) if system_keys().contains(if table.is_empty() { &key } else { &table }) => {
            true
        }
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

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::models::map::Map;
    use crate::system::Shape;
    use crate::workload::workload;

    pub(crate) fn system(nodes: u32) -> System {
        let shape =
            Shape::Cluster { roles: vec![Role::blocking("node", nodes, |_| Ok(()))], client: None };
        System::new(shape, workload::<Map>(), Some(1))
    }

    fn error(source: Source, members: u32) -> String {
        load(&source, &Options::new(), "test", &system(members)).unwrap_err()
    }

    #[test]
    fn bad_input_is_named() {
        let faults = |list: &str| error(Source::Faults(list.to_owned()), 3);
        assert_eq!(
            faults("kill, power_los"),
            "unknown fault `power_los`: did you mean `power_loss`?"
        );
        for word in ["stall_task", "freeze_thread"] {
            assert_eq!(
                faults(word),
                format!("the fault `{word}` is not supported for your own system")
            );
        }
        assert!(error(Source::default(), 129).starts_with("a simulation has 1 to 128 nodes"));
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
    fn events_have_their_names() {
        let events = [Event::FileWritten, Event::SyncStarted, Event::ConnectionAccepted];
        assert_eq!(events.map(probe), ["file written", "sync started", "connection accepted"]);
    }
}
