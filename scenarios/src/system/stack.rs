//! The keys `compose` and `[services]`: the roles that a Compose file describes, and what a system file adds to them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::role::{leadership, readiness};
use super::{Condition, Context, Role, Script};
use crate::error::LoadError;
use crate::reader::Section;

pub(super) const KEYS: [&str; 6] = ["group", "ready", "leader", "env", "files", "mount"];

/// Reads the Compose project in a directory, given its files and its profiles. The error says what is wrong.
pub type OpenStack = fn(&Path, &[String], &[String]) -> Result<Stack, String>;

/// What a Compose project runs.
#[derive(Clone, Debug, Default)]
pub struct Stack {
    /// A role for each service. Replicas of each other have the same name.
    pub roles: Vec<Role>,
    /// The test commands that its containers have.
    pub scripts: Vec<Script>,
    /// All names of each node by its number, with spaces between them.
    pub node_names: BTreeMap<u32, String>,
    /// The longest grace period of a stop (ns).
    pub stop_ns: Option<u64>,
    /// What it was read from.
    pub inputs: Inputs,
}

/// The files and variables of a Compose project. A report may have these fingerprints, and nothing else of them.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    /// A few bits of the hash of each, by its description. That of a variable without a value is `None`.
    pub fingerprints: BTreeMap<String, Option<u16>>,
    /// The real files that are mounted as secrets.
    pub secret_files: Vec<PathBuf>,
}

/// The part of a role that only a service has.
#[derive(Clone, Debug)]
pub struct Service {
    /// Its name in the Compose file.
    pub name: String,
    /// Its restart policy.
    pub restart: Restart,
    /// Whether another service waits for it to complete.
    pub is_job: bool,
}

/// When Docker would start a container again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// `no`, the default.
    Never,
    /// `on-failure`.
    OnFailure,
    /// `always` or `unless-stopped`.
    Always,
}

/// Reads the project that the file names, with the file's additions.
pub(super) fn read(root: &Section<'_>, context: &Context) -> Result<Stack, LoadError> {
    if !root.has("compose") {
        let Some(key) = ["profiles", "services"].into_iter().find(|key| root.has(key)) else {
            return Ok(Stack::default());
        };
        let complaint = root.complain(key, format!("`{key}` needs a Compose file"));
        return Err(complaint.remedy("add `compose = \".\"`").into());
    }
    let filled = |key| {
        let texts = root.text_or_texts(key)?;
        Ok::<Vec<_>, LoadError>(texts.iter().map(|text| context.fill(text)).collect())
    };
    let opened =
        (context.openers.stack)(&context.directory, &filled("compose")?, &filled("profiles")?);
    let mut stack = opened.map_err(|problem| root.complain("compose", problem))?;
    let images =
        stack.roles.iter().filter_map(|role| role.program.image.as_ref()?.root.file_name());
    let mut sources: Vec<String> = images.map(|id| id.to_string_lossy().into_owned()).collect();
    sources.push(format!("{:?}", stack.inputs.fingerprints));
    context.sources.borrow_mut().extend(sources);
    if let Some(services) = root.section("services", "[services]")? {
        add(&services, &mut stack.roles, context)?;
    }
    require_tests(root, &stack.roles)?;
    Ok(stack)
}

fn add(services: &Section<'_>, roles: &mut [Role], context: &Context) -> Result<(), LoadError> {
    let mut tables = Vec::new();
    for name in services.keys() {
        tables.extend(services.section(name, &format!("[services.{name}]"))?.map(|it| (name, it)));
    }
    for (name, table) in &tables {
        table.only(&KEYS)?;
        if let Some(group) = table.string("group")? {
            let members = roles.iter_mut().filter(|role| role.service_name() == Some(name));
            members.for_each(|role| group.value.clone_into(&mut role.name));
        }
    }
    // What is said of one service overrides what is said of its group.
    tables.sort_by_key(|(name, _)| roles.iter().all(|role| role.name != *name));
    for (name, table) in &tables {
        if !roles.iter().any(|role| role.is_called(name)) {
            let complaint =
                services.complain(name, format!("no service or group is called `{name}`"));
            return Err(complaint.allowed(name, &Role::all_names(&*roles)).into());
        }
        for role in roles.iter_mut().filter(|role| role.is_called(name)) {
            role.program = role.program.clone().with_machine(table, context)?;
            role.ready = readiness(table, &mut role.program, context)?.or(role.ready.take());
            role.leader = leadership(table, &role.program, context)?.or(role.leader.take());
        }
    }
    Ok(())
}

/// Fails if a service waits for the health of one that has no test, as Compose does.
fn require_tests(root: &Section<'_>, roles: &[Role]) -> Result<(), LoadError> {
    let awaited = roles.iter().flat_map(|role| &role.after);
    for (name, _) in awaited.filter(|(_, condition)| *condition == Condition::Ready) {
        if roles.iter().any(|role| role.service_name() == Some(name) && role.ready.is_none()) {
            let problem =
                format!("a service waits for `{name}` to be healthy, which has no health check");
            let remedy = format!("add a `healthcheck`, or `ready` in `[services.{name}]`");
            return Err(root.complain("compose", problem).remedy(remedy).into());
        }
    }
    Ok(())
}
