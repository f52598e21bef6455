//! The tables `[[script]]` of a system file.

use super::role::{named_under, share_machine};
use super::{Context, Program, Role, place};
use crate::error::LoadError;
use crate::reader::Section;

pub(super) const KEYS: [&str; 3] = ["phase", "name", "on"];

/// A program that passes by its exit code.
#[derive(Clone, Debug)]
pub struct Script {
    /// When it runs.
    pub schedule: Schedule,
    /// The service, or else the role, on whose nodes it runs, if it has no host of its own.
    pub on: Option<String>,
    /// Its name in messages.
    pub name: String,
    /// Where it is written.
    pub place: String,
    /// What it runs.
    pub program: Program,
}

/// When a script runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Once, before the faults.
    Setup,
    /// Repeatedly, during the faults.
    Traffic,
    /// Once, after the system has recovered.
    Final,
    /// Before each restart of a node.
    Restart,
    /// Before, during and after the faults, which excuse its failures.
    Suite,
    /// As Antithesis runs a command of this kind, in the runs that draw this test template.
    TestCommand(CommandKind, String),
}

/// The kinds of Antithesis's test commands, which have these prefixes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandKind {
    /// `first_`
    First,
    /// `parallel_driver_`
    Parallel,
    /// `serial_driver_`
    Serial,
    /// `singleton_driver_`
    Singleton,
    /// `anytime_`
    Anytime,
    /// `eventually_`
    Eventually,
    /// `finally_`
    Finally,
}

/// Reads a table. On a group of services it gives a script for each, because each has a machine of its own.
pub(super) fn read(
    table: &Section<'_>,
    machine: &Program,
    roles: &mut [Role],
    context: &Context,
) -> Result<Vec<Script>, LoadError> {
    let phases = [
        ("setup", &Schedule::Setup),
        ("traffic", &Schedule::Traffic),
        ("final", &Schedule::Final),
        ("restart", &Schedule::Restart),
        ("suite", &Schedule::Suite),
    ];
    let hosts = match named_under("on", table, roles)? {
        None => vec![(None, machine.read(table, &KEYS, context)?)],
        Some((name, named)) => {
            let on_role = |role: &Role| {
                let on = role.service_name().unwrap_or(&name).to_owned();
                Ok((Some(on), role.program.read(table, &KEYS, context)?))
            };
            named.into_iter().map(on_role).collect::<Result<_, LoadError>>()?
        }
    };
    let schedule = table.word("phase", &phases)?.ok_or_else(|| {
        table
            .complain("phase", "`phase` is missing in [[script]]")
            .remedy("add \"setup\", \"traffic\", \"final\", \"restart\" or \"suite\"")
    })?;
    let script = |(on, program): (Option<String>, Program)| {
        match (&on, schedule) {
            (None, Schedule::Restart) => {
                let complaint =
                    table.complain("phase", "the phase \"restart\" runs on a node's disk");
                return Err(complaint.remedy("add `on = \"ROLE\"`").into());
            }
            (None, _) | (_, Schedule::Restart) => {}
            (Some(role), _) => share_machine(roles, role, &program),
        }
        let name =
            if table.has("name") { table.required("name")? } else { program.command[0].clone() };
        Ok(Script { schedule: schedule.clone(), on, name, place: place(table, "command"), program })
    };
    hosts.into_iter().map(script).collect()
}
