//! The tables `[[action]]` of a system file.

use crate::kinds::Group;

use super::role::{named_under, share_machine};
use super::{Context, Program, Role, limit};
use crate::error::LoadError;
use crate::reader::Section;

pub(super) const KEYS: [&str; 7] = ["name", "run", "role", "target", "undo", "at_most", "within"];

/// A step of an operator, which a run takes as it does a fault.
#[derive(Clone, Debug)]
pub struct Action {
    /// Its name in scenarios and reports.
    pub name: String,
    /// Where its command runs.
    pub place: Place,
    /// The role of the nodes that it affects, if not all.
    pub role: Option<String>,
    /// Which of those it affects.
    pub target: Group,
    /// Its commands. On a group of services it has some for each.
    pub commands: Vec<Commands>,
    /// How often a seed may draw it.
    pub at_most: Option<u32>,
    /// The time limit of each command (ns).
    pub limit_ns: Option<u64>,
}

/// The commands of an action.
#[derive(Clone, Debug)]
pub struct Commands {
    /// The service on whose machine they run, if it is one.
    pub service: Option<String>,
    /// The command that takes the step.
    pub program: Program,
    /// The command that reverts it.
    pub undo: Option<Program>,
}

/// Where the command of an action runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// On another host.
    Beside,
    /// On the node, while that runs.
    On,
    /// On the node, in place of its command so far.
    Restart,
}

impl Action {
    /// Returns its commands for a node of this service.
    pub fn commands_on(&self, service: Option<&str>) -> &Commands {
        let own = self.commands.iter().find(|commands| commands.service.as_deref() == service);
        own.unwrap_or(&self.commands[0])
    }

    pub(super) fn read(
        table: &Section<'_>,
        machine: &Program,
        roles: &mut [Role],
        context: &Context,
    ) -> Result<Action, LoadError> {
        let places = [("beside", Place::Beside), ("on", Place::On), ("restart", Place::Restart)];
        let place = table.word("run", &places)?.unwrap_or(Place::Beside);
        let only_role =
            roles.first().filter(|first| roles.iter().all(|role| role.name == first.name));
        let named = named_under("role", table, roles)?;
        let named = named.or_else(|| Some((only_role?.name.clone(), roles.iter().collect())));
        let machines = match (place, &named) {
            (Place::Beside, _) => vec![(None, machine)],
            (_, Some((_, roles))) => {
                roles.iter().map(|it| (it.service_name(), &it.program)).collect()
            }
            (_, None) => {
                let complaint = table
                    .complain("run", "the action runs on a node, and the file has several roles");
                return Err(complaint.remedy("add `role = \"NAME\"`").into());
            }
        };
        let mut commands = Vec::new();
        for (service, machine) in machines {
            let program = machine.read(table, &KEYS, context)?;
            let undo = program.sibling("undo", table, context)?;
            commands.push(Commands { service: service.map(str::to_owned), program, undo });
        }
        let role = named.map(|(name, _)| name);
        if place == Place::Restart
            && let Some(key) = ["undo", "within"].into_iter().find(|key| table.has(key))
        {
            let complaint = table.complain(key, format!("a restart has no `{key}`"));
            return Err(complaint
                .remedy("remove it; another restart can bring the first command back")
                .into());
        }
        let targets =
            [("any", Group::Any), ("leader", Group::Leader), ("follower", Group::Follower)];
        let action = Action {
            name: table.required("name")?,
            place,
            role,
            target: table.word("target", &targets)?.unwrap_or(Group::Any),
            at_most: table.number("at_most", 0..=128)?.map(|times| times as u32),
            limit_ns: limit(table, "within")?,
            commands,
        };
        if let (Place::On, Some(role)) = (place, &action.role) {
            for Commands { service, program, undo } in &action.commands {
                share_machine(
                    roles,
                    service.as_ref().unwrap_or(role),
                    undo.as_ref().unwrap_or(program),
                );
            }
        }
        Ok(action)
    }
}
