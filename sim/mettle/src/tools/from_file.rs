//! Turns a system file into a test.

use std::collections::BTreeMap;
use std::panic::Location;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use mettle_kernel::unsupported;
use mettle_scenarios::file::read_text;
use mettle_scenarios::system::{
    self as file, CommandKind, Meanings, Openers, Place, Program, Schedule, SystemFile,
};
use mettle_world::host::Host;

use super::Test;
use crate::models::transactions::{ListAppend, RwRegister};
use crate::models::{bank, counter, kafka, lock, log, map, queue, register, set};
use crate::promises::Promised;
use crate::role::{self, LeaderTest, NodeCommand};
use crate::rules::{NO_ERROR, NO_ESCAPE, NO_EXIT, NO_HANG, NO_PANIC, escape_of};
use crate::scenario::Source;
use crate::script::{Kind, Main, Phase, Script};
use crate::system::{NewClient, Shape, System};
use crate::system_file::command;
use crate::workload::{NO_MODEL, Opaque, Workload, workload};
use crate::{Action, Role};

pub(super) static OPENERS: OnceLock<Openers> = OnceLock::new();

/// Reads a system file. `settings` replace the values of its variables.
pub(super) fn load(
    path: &Path,
    settings: BTreeMap<String, String>,
    meanings: &Meanings,
) -> Result<Test, String> {
    let text =
        read_text(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let openers = *OPENERS.get().expect("only the command reads system files");
    let file = SystemFile::parse_with(path, &text, &settings, openers, meanings)
        .map_err(|error| error.to_string())?;
    let (model, promises) = match &file.clients {
        None => (&NO_MODEL as _, Promised::default()),
        Some(clients) => {
            model(clients).map_err(|error| format!("{}: in [clients]: {error}", clients.place))?
        }
    };
    let services = file
        .roles
        .iter()
        .flat_map(|role| std::iter::repeat_n(role.service_name(), role.nodes as usize));
    let services: Vec<Option<String>> = services.map(|name| name.map(str::to_owned)).collect();
    let roles = file.roles.into_iter().map(|written| role(written, &file.actions)).collect();
    let clients = file.clients.as_ref().map(|clients| clients.count);
    let client = file.clients.map(|it| NewClient::Program(it.into()));
    let mut system = System::new(Shape::Cluster { roles, client }, model, clients);
    system.scripts = file.scripts.into_iter().flat_map(scripts).collect();
    system.actions = file.actions.into_iter().map(|written| action(written, &services)).collect();
    system.inputs = file.inputs;
    system.probes = file.probes.into_iter().map(|name| &*name.leak()).collect();

    let rules = &mut system.rules;
    rules.promises = promises;
    let checks = [
        ("errors", NO_ERROR),
        ("escapes", NO_ESCAPE),
        ("exits", NO_EXIT),
        ("hangs", NO_HANG),
        ("panics", NO_PANIC),
    ];
    let allows = |word: &str| file.allowed.iter().any(|it| it == word);
    rules.waived.extend(checks.into_iter().filter(|it| allows(it.0)).map(|it| it.1.to_owned()));
    for call in &file.allowed_calls {
        if !unsupported::is_call(call) {
            return Err(format!(
                "{}: in `allow_calls`: `{call}` is no system call",
                path.display()
            ));
        }
        rules.waived.insert(escape_of(call));
    }
    rules.allows_standbys = allows("standbys");
    rules.recovery_ns = file.recovery_ns.unwrap_or(rules.recovery_ns);
    rules.stop_ns = file.stop_ns.unwrap_or(rules.stop_ns);
    (rules.start_date, rules.settings) = (file.date, Some(settings));

    let mut test = Test::new(system, Location::caller());
    test.source =
        Source::SystemFile(path.display().to_string(), file.faults.map(|it| it.join(", ")));
    test.holds_threads = file.holds_threads;
    test.unused_variables = file.unused_variables;
    (test.file_words, test.sources) = (file.file_words, file.sources);
    test.file_system = Some(mettle_sweep::flags::file_system(file.file_system)?);
    Ok(test)
}

fn model(clients: &file::Clients) -> Result<(&'static dyn Workload, Promised), String> {
    let model = match clients.model {
        "map" => workload::<map::Map>(),
        "register" => workload::<register::Register>(),
        "log" => workload::<log::Log>(),
        "list-append" => workload::<ListAppend>(),
        "rw-register" => workload::<RwRegister>(),
        "set" => workload::<set::Set>(),
        "counter" => workload::<counter::Counter>(),
        "bank" => workload::<bank::Bank>(),
        "queue" => workload::<queue::Queue>(),
        "lock" => workload::<lock::Lock>(),
        "kafka" => workload::<kafka::Kafka>(),
        _ => Box::leak(Box::new(Opaque {
            reads: clients.reads.clone(),
            final_ops: clients.final_ops.clone(),
        })),
    };
    for op in &clients.final_ops {
        model.describe(op).map_err(|error| format!("`final` has {op}: {error}"))?;
    }
    let promises = Promised {
        isolation: clients.isolation.clone(),
        assume: clients.assume.clone(),
        stale_reads_ns: clients.stale_reads_ns,
        lost_writes_ns: clients.lost_writes_ns,
    };
    promises.parse(model.kind())?;
    Ok((model, promises))
}

fn for_node(program: Program) -> NodeCommand {
    Arc::new(move |node| command(&program, Host::Member(node.member)))
}

fn role(written: file::Role, actions: &[file::Action]) -> Role {
    let service_name = written.service_name();
    let restarts = actions.iter().filter(|action| action.place == Place::Restart).map(|action| {
        let mut program = action.commands_on(service_name).program.clone();
        // The programs that run beside the first command also run beside this one.
        program.add_missing_files(&written.program);
        (action.name.clone(), program)
    });
    let restarts: BTreeMap<String, Program> = restarts.collect();
    let file::Role {
        name,
        nodes,
        joins_after_ns,
        program,
        ready,
        leader,
        after,
        stop_signal,
        service,
    } = written;
    let role = Role::command(name.leak(), nodes, move |node| {
        let restart = node.last_restart().and_then(|name| restarts.get(name));
        command(restart.unwrap_or(&program), Host::Member(node.member))
    });
    let leader = leader.map(|file::Leadership { lines, until, program, .. }| match program {
        Some(program) => LeaderTest::Command(for_node(program)),
        None => LeaderTest::Lines { from: lines, until },
    });
    Role {
        ready: ready.map(Arc::new),
        after,
        leader,
        stop_signal,
        service,
        ..role.joins_after(Duration::from_nanos(joins_after_ns))
    }
}

/// `services` has the service of each node.
fn action(written: file::Action, services: &[Option<String>]) -> Action {
    let main = |select: fn(&file::Commands) -> Option<&Program>| {
        let of_node =
            |service: &Option<String>| select(written.commands_on(service.as_deref())).cloned();
        let programs = services.iter().map(of_node).collect::<Option<Vec<Program>>>()?;
        Some(role::Main::Command(Arc::new(move |node| {
            command(
                &programs[node.member.index().min(programs.len() - 1)],
                Host::Member(node.member),
            )
        })))
    };
    let (step, undo) = (main(|it| Some(&it.program)), main(|it| it.undo.as_ref()));
    let file::Action { name, place, role, target, at_most, limit_ns, .. } = written;
    let action = Action::of(name.leak(), place, step.filter(|_| place != Place::Restart));
    Action {
        undo,
        role: role.map(|name| &*name.leak()),
        target,
        at_most,
        limit_ns: limit_ns.unwrap_or(action.limit_ns),
        ..action
    }
}

fn scripts(file::Script { schedule, name, place, program, on }: file::Script) -> Vec<Script> {
    let (phases, kind): (&[Phase], _) = match schedule {
        Schedule::Setup => (&[Phase::Setup], Kind::Plain),
        Schedule::Traffic => (&[Phase::Traffic], Kind::Plain),
        Schedule::Final => (&[Phase::Final], Kind::Plain),
        Schedule::Restart => (&[Phase::Restart], Kind::Plain),
        Schedule::Suite => (&[Phase::Setup, Phase::Traffic, Phase::Final], Kind::Suite),
        Schedule::TestCommand(kind, template) => {
            let phases: &[Phase] = match kind {
                CommandKind::First => &[Phase::Setup],
                CommandKind::Eventually | CommandKind::Finally => &[Phase::Final],
                _ => &[Phase::Traffic],
            };
            (phases, Kind::TestCommand(kind, template))
        }
    };
    let main = match on {
        Some(role) => Main::OnNodes(role.leak(), for_node(program)),
        None => Main::Program(program.into()),
    };
    let script = |phase: &Phase| Script {
        phase: *phase,
        name: name.clone(),
        site: place.clone(),
        main: main.clone(),
        kind: kind.clone(),
    };
    phases.iter().map(script).collect()
}
