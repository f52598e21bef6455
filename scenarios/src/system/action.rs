//! The tables `[[action]]` of a system file.

use crate::kinds::Group;

use super::{Context, Program, Role, limit, role_under, share_machine};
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
    /// Its command.
    pub program: Program,
    /// The command that reverts it.
    pub undo: Option<Program>,
    /// How often a seed may draw it.
    pub at_most: Option<u32>,
    /// The time limit of each command (ns).
    pub limit_ns: Option<u64>,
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
        let role = role_under("role", table, roles)?.or(only_role);
        let machine = match (place, role) {
            (Place::Beside, _) => machine,
            (_, Some(role)) => &role.program,
            (_, None) => {
                let complaint = table
                    .complain("run", "the action runs on a node, and the file has several roles");
                return Err(complaint.remedy("add `role = \"NAME\"`").into());
            }
        };
        let program = machine.read(table, &KEYS, context)?;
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
            role: role.map(|role| role.name.clone()),
            target: table.word("target", &targets)?.unwrap_or(Group::Any),
            undo: program.sibling("undo", table, context)?,
            at_most: table.number("at_most", 0..=128)?.map(|times| times as u32),
            limit_ns: limit(table, "within")?,
            program,
        };
        if let (Place::On, Some(role)) = (place, &action.role) {
            share_machine(roles, role, action.undo.as_ref().unwrap_or(&action.program));
        }
        Ok(action)
    }
}
