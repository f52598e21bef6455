//! Turns a system file into a test.

use std::collections::BTreeMap;
use std::panic::Location;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use mettle_scenarios::file::read_text;
use mettle_scenarios::system::{self as file, Meanings, OpenImage, Place, Program, SystemFile};
use mettle_world::host::Host;

use super::Test;
use crate::models::transactions::{ListAppend, RwRegister};
use crate::models::{bank, counter, kafka, lock, log, map, queue, register, set};
use crate::promises::Promised;
use crate::role::{self, LeaderTest, NodeCommand};
use crate::rules::{NO_ERROR, NO_ESCAPE, NO_EXIT, NO_HANG, NO_PANIC};
use crate::scenario::Source;
use crate::script::{Main, Phase, Script};
use crate::system::{NewClient, Shape, System};
use crate::system_file::command;
use crate::workload::{NO_MODEL, Opaque, Workload, workload};
use crate::{Action, Role};

pub(super) static OPEN_IMAGE: OnceLock<OpenImage> = OnceLock::new();

/// Reads a system file. `settings` replace the values of its variables.
pub(super) fn load(
    path: &Path,
    settings: BTreeMap<String, String>,
    meanings: &Meanings,
) -> Result<Test, String> {
    let text =
        read_text(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let open_image = *OPEN_IMAGE.get().expect("only the command reads system files");
    let file = SystemFile::parse_with_images(path, &text, &settings, open_image, meanings)
        .map_err(|error| error.to_string())?;
    let (model, promises) = match &file.clients {
        None => (&NO_MODEL as _, Promised::default()),
        Some(clients) => {
            model(clients).map_err(|error| format!("{}: in [clients]: {error}", clients.place))?
        }
    };
    let roles = file.roles.into_iter().map(|written| role(written, &file.actions)).collect();
    let clients = file.clients.as_ref().map(|clients| clients.count);
    let client = file.clients.map(|it| NewClient::Program(it.into()));
    let mut system = System::new(Shape::Cluster { roles, client }, model, clients);
    system.scripts = file.scripts.into_iter().map(script).collect();
    system.actions = file.actions.into_iter().map(action).collect();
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
    let file::Role { name, nodes, joins_after_ns, program, ready, leader, after, .. } = written;
    let mut restarts = actions.to_vec();
    restarts.retain(|action| action.place == Place::Restart);
    for restart in &mut restarts {
        // The programs that run beside the first command also run beside this one.
        restart.program.add_missing_files(&program);
    }
    let role = Role::command(name.leak(), nodes, move |node| {
        let restart = restarts.iter().find(|action| Some(&*action.name) == node.last_restart());
        command(restart.map_or(&program, |action| &action.program), Host::Member(node.member))
    });
    let leader = leader.map(|file::Leadership { lines, until, program, .. }| match program {
        Some(program) => LeaderTest::Command(for_node(program)),
        None => LeaderTest::Lines { from: lines, until },
    });
    Role {
        ready: ready.map(Arc::new),
        after,
        leader,
        ..role.joins_after(Duration::from_nanos(joins_after_ns))
    }
}

fn action(written: file::Action) -> Action {
    let file::Action { name, place, role, target, program, undo, at_most, limit_ns, .. } = written;
    let main = |program| role::Main::Command(for_node(program));
    let action = Action::of(name.leak(), place, (place != Place::Restart).then(|| main(program)));
    Action {
        undo: undo.map(main),
        role: role.map(|name| &*name.leak()),
        target,
        at_most,
        limit_ns: limit_ns.unwrap_or(action.limit_ns),
        ..action
    }
}

fn script(file::Script { phase, name, place, program, on, .. }: file::Script) -> Script {
    let phase = match phase {
        "setup" => Phase::Setup,
        "traffic" => Phase::Traffic,
        "restart" => Phase::Restart,
        _ => Phase::Final,
    };
    let main = match on {
        Some(role) => Main::OnNodes(role.leak(), for_node(program)),
        None => Main::Program(program.into()),
    };
    Script { phase, name, site: place, main }
}
