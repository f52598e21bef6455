//! The tables `[[role]]` of a system file.

use super::{Context, Program, ReadProgram, Service};
use crate::error::LoadError;
use crate::reader::Section;

pub(super) const KEYS: [&str; 6] = ["name", "nodes", "joins_after", "after", "ready", "leader"];

/// A group of nodes that run the same program.
#[derive(Clone, Debug)]
pub struct Role {
    /// Its name. The nodes of all roles with one name are replicas of each other.
    pub name: String,
    /// Its number of nodes.
    pub nodes: u32,
    /// How long after the start of the traffic they start (ns).
    pub joins_after_ns: u64,
    /// The roles or services that they wait for, before they first start.
    pub after: Vec<(String, Condition)>,
    /// What they run.
    pub program: Program,
    /// How to tell that one serves.
    pub ready: Option<Readiness>,
    /// How to tell that one leads.
    pub leader: Option<Leadership>,
    /// The signal that asks one to stop, if it is not SIGTERM.
    pub stop_signal: Option<i32>,
    /// The service of a Compose file that it stands for.
    pub service: Option<Service>,
}

/// What a node waits for in another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// Its first start.
    Started,
    /// The success of its test.
    Ready,
    /// Its exit with the code 0.
    Completed,
}

/// How to tell that a node leads. It has either lines or a program.
#[derive(Clone, Debug)]
pub struct Leadership {
    /// The node begins to lead when it prints one of these texts.
    pub lines: Vec<String>,
    /// It no longer does when it prints one of these.
    pub until: Vec<String>,
    /// It leads while this succeeds on another host.
    pub program: Option<Program>,
}

/// A node is ready once all of these hold.
#[derive(Clone, Debug)]
pub struct Readiness {
    /// It listens on this TCP port.
    pub port: Option<u16>,
    /// Its current process has printed this text.
    pub line: Option<String>,
    /// This succeeds on another host.
    pub program: Option<Program>,
    /// Whether that runs on the node itself instead.
    pub is_on_node: bool,
    /// The time limit of the program, if it is not that of a client's call (ns).
    pub limit_ns: Option<u64>,
    /// The least time from the node's start to the first attempt, and between two attempts (ns).
    pub interval_ns: u64,
}

impl Role {
    /// Returns the name of its service, if it is one.
    pub fn service_name(&self) -> Option<&str> {
        self.service.as_ref().map(|service| service.name.as_str())
    }

    /// Returns whether it or its service has this name.
    pub fn is_called(&self, name: &str) -> bool {
        self.name == name || self.service_name() == Some(name)
    }

    pub(super) fn all_names<'r>(roles: impl IntoIterator<Item = &'r Role>) -> Vec<&'r str> {
        let names =
            roles.into_iter().flat_map(|role| [Some(role.name.as_str()), role.service_name()]);
        names.flatten().collect::<std::collections::BTreeSet<_>>().into_iter().collect()
    }

    pub(super) fn read(
        table: &Section<'_>,
        earlier: &[Role],
        program: ReadProgram<'_>,
        context: &Context,
    ) -> Result<Role, LoadError> {
        let mut program = program(table, &KEYS)?;
        let image = program.image.clone().unwrap_or_default();
        // With another command, the image's own check may never succeed.
        let is_unchanged = !table.has("command") && !table.has("arguments");
        let of_image = image.health_check.readiness(&program).filter(|_| is_unchanged);
        Ok(Role {
            leader: leadership(table, &program, context)?,
            ready: readiness(table, &mut program, context)?.or(of_image),
            name: if table.has("name") { table.required("name")? } else { "node".to_owned() },
            nodes: table.number("nodes", 1..=128)?.unwrap_or(1) as u32,
            joins_after_ns: table.time("joins_after")?.unwrap_or(0),
            after: awaited(table, earlier)?,
            program,
            stop_signal: image.stop_signal,
            service: None,
        })
    }
}

/// Reads the key `ready` of a node that runs `program`, and gives that the files of a test on the node.
pub(super) fn readiness(
    table: &Section<'_>,
    program: &mut Program,
    context: &Context,
) -> Result<Option<Readiness>, LoadError> {
    let Some(ready) = table.section("ready", "`ready`")? else { return Ok(None) };
    let keys = ["port", "line", "command"];
    ready.only(&[&keys[..], &["on_node"]].concat())?;
    if !keys.iter().any(|key| ready.has(key)) {
        let complaint = table.complain("ready", "`ready` is empty");
        return Err(complaint.remedy("add `port`, `line` or `command`").into());
    }
    let test = Readiness {
        port: ready.number("port", 1..=u16::MAX.into())?.map(|it| it as u16),
        line: ready
            .has("line")
            .then(|| ready.required("line"))
            .transpose()?
            .map(|it| context.fill(&it)),
        program: program.sibling("command", &ready, context)?,
        is_on_node: ready.flag("on_node")?.unwrap_or(false),
        limit_ns: None,
        interval_ns: 0,
    };
    if let Some(own) = test.program.as_ref().filter(|_| test.is_on_node) {
        program.add_missing_files(own);
    }
    Ok(Some(test))
}

/// Reads `after`. It names only earlier roles, so there can be no cycle.
fn awaited(table: &Section<'_>, earlier: &[Role]) -> Result<Vec<(String, Condition)>, LoadError> {
    let names = table.strings("after")?.unwrap_or_default();
    let can_be_awaited = |name: &str| {
        let mut roles = earlier.iter().filter(|role| role.is_called(name)).peekable();
        roles.peek().is_some() && roles.all(|role| role.ready.is_some() && role.joins_after_ns == 0)
    };
    match names.iter().find(|name| !can_be_awaited(name.value)) {
        Some(name) => Err(table.reject(
            name,
            format!("a role cannot wait for `{}`", name.value),
            "name an earlier role that has `ready`, and no `joins_after`",
        )),
        None => Ok(names.iter().map(|name| (name.value.to_owned(), Condition::Ready)).collect()),
    }
}

/// Reads the key `leader`.
pub(super) fn leadership(
    table: &Section<'_>,
    machine: &Program,
    context: &Context,
) -> Result<Option<Leadership>, LoadError> {
    let Some(table) = &table.section("leader", "`leader`")? else { return Ok(None) };
    table.only(&["line", "until", "command"])?;
    let lines = |key: &str| {
        Ok::<Vec<_>, LoadError>(
            table.text_or_texts(key)?.iter().map(|line| context.fill(line)).collect(),
        )
    };
    let leadership = Leadership {
        lines: lines("line")?,
        until: lines("until")?,
        program: machine.sibling("command", table, context)?,
    };
    let has_empty_line = leadership.lines.iter().chain(&leadership.until).any(String::is_empty);
    let is_by_lines = !leadership.lines.is_empty();
    if has_empty_line
        || is_by_lines == leadership.program.is_some()
        || !is_by_lines && table.has("until")
    {
        let complaint = table.complain("line", "`leader` needs either a `line` or a `command`");
        return Err(complaint
            .remedy("write one of them; a line may have `until`, and neither may be empty")
            .into());
    }
    Ok(Some(leadership))
}

/// Returns the name under `key`, if the table has that key, and the roles that it stands for: each service, or else
/// the first role with that name.
pub(super) fn named_under<'r>(
    key: &str,
    table: &Section<'_>,
    roles: &'r [Role],
) -> Result<Option<(String, Vec<&'r Role>)>, LoadError> {
    let Some(word) = table.string(key)? else { return Ok(None) };
    let mut named: Vec<&Role> = roles.iter().filter(|role| role.is_called(word.value)).collect();
    named.dedup_by_key(|role| role.service_name().map(str::to_owned));
    if named.is_empty() {
        return Err(table.unknown_word("role", &word, &Role::all_names(roles)));
    }
    Ok(Some((word.value.to_owned(), named)))
}

/// Gives the nodes of a role the mounts and files of a program that runs beside their own.
pub(super) fn share_machine(roles: &mut [Role], name: &str, program: &Program) {
    for role in roles.iter_mut().filter(|role| role.service_name().unwrap_or(&role.name) == name) {
        role.program.add_missing_files(program);
    }
}
