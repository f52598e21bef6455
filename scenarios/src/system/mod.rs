//! System files: scenarios that also say which programs run. `docs/any-program.md` describes their keys.

mod action;
mod clients;
mod file_words;
mod program;
mod recognize;
mod schema;
mod text;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use chrono::{Datelike as _, NaiveDate, NaiveTime};

use crate::error::LoadError;
use crate::reader::{Layers, Section, Source, TOP_LEVEL};
use crate::scenario::check_top_level;
use crate::time::SECOND;
pub use action::{Action, Place};
pub use clients::{Clients, Generator};
#[doc(hidden)]
pub use file_words::{FileWord, Meanings};
use program::MACHINE_KEYS;
pub use program::Program;
#[doc(hidden)]
pub use program::{Image, overlap_with_memory};
pub use text::fill;

pub use recognize::is_system_file;
pub use schema::schema;

/// Some of the keys that a system file has besides those of a scenario. [`keys`] has all.
pub const KEYS: [&str; 12] = [
    "role",
    "clients",
    "script",
    "machine",
    "variables",
    "faults",
    "allow",
    "probes",
    "file_system",
    "date",
    "recover_within",
    "stop_within",
];
const ROLE_KEYS: [&str; 6] = ["name", "nodes", "joins_after", "after", "ready", "leader"];
/// What `allow` may list.
pub const WAIVERS: [&str; 6] = ["errors", "escapes", "exits", "hangs", "panics", "standbys"];
/// The placeholders that differ between hosts.
const OF_HOST: [&str; 3] = ["id", "name", "ip"];

/// Returns the keys that a system file has besides those of a scenario.
pub fn keys() -> Vec<&'static str> {
    [&KEYS[..], &["holds", "action"]].concat()
}

/// What a system file says besides its scenario.
#[derive(Clone, Debug)]
pub struct SystemFile {
    /// The roles, in the order of their nodes' numbers.
    pub roles: Vec<Role>,
    /// The clients of a model.
    pub clients: Option<Clients>,
    /// The scripts of all phases.
    pub scripts: Vec<Script>,
    /// The operator's steps.
    pub actions: Vec<Action>,
    /// The kinds of faults that each seed draws from. It is `None` if the file does not mention faults at all.
    pub faults: Option<Vec<String>>,
    /// Some of the [`WAIVERS`].
    pub allowed: Vec<String>,
    /// The names of the assertions that faults can wait for.
    pub probes: Vec<String>,
    /// The profile of the file system, which decides what a power loss keeps.
    pub file_system: &'static str,
    /// The start of each run, in seconds since the Unix epoch.
    pub date: Option<u64>,
    /// The time that the system may need to serve again after a fault (ns).
    pub recovery_ns: Option<u64>,
    /// The grace period of a `stop` fault (ns).
    pub stop_ns: Option<u64>,
    /// Whether the seed holds threads.
    pub holds_threads: bool,
    /// The variables that no text uses.
    pub unused_variables: Vec<String>,
    /// The arguments that name a file beside it, and that a run may show to mean something else.
    pub file_words: Vec<FileWord>,
    /// Its text, those of the files that it extends, and the ids of its images.
    pub sources: Vec<String>,
}

/// A group of nodes that run the same program.
#[derive(Clone, Debug)]
pub struct Role {
    /// Its name.
    pub name: String,
    /// Its number of nodes.
    pub nodes: u32,
    /// How long after the start of the traffic they start (ns).
    pub joins_after_ns: u64,
    /// The earlier roles that must be ready before they first start.
    pub after: Vec<String>,
    /// What they run.
    pub program: Program,
    /// How to tell that one serves.
    pub ready: Option<Readiness>,
    /// How to tell that one leads.
    pub leader: Option<Leadership>,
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
}

/// A program that passes by its exit code.
#[derive(Clone, Debug)]
pub struct Script {
    /// `setup`, `traffic`, `final` or `restart`.
    pub phase: &'static str,
    /// The role on whose nodes it runs, if it has no host of its own.
    pub on: Option<String>,
    /// Its name in messages.
    pub name: String,
    /// Its file and line.
    pub place: String,
    /// What it runs.
    pub program: Program,
}

/// Opens the image with a name, relative to a directory. The error is the problem and its remedy.
pub type OpenImage = fn(&Path, &str) -> Result<Image, (String, String)>;

struct Context {
    open_image: OpenImage,
    directory: PathBuf,
    variables: BTreeMap<String, String>,
    unused: RefCell<BTreeSet<String>>,
    meanings: Meanings,
    file_words: RefCell<Vec<FileWord>>,
    sources: RefCell<Vec<String>>,
}

impl Context {
    fn new(
        path: &Path,
        layers: &Layers,
        variables: BTreeMap<String, String>,
        open_image: OpenImage,
        meanings: &Meanings,
    ) -> Context {
        Context {
            open_image,
            directory: std::path::absolute(path).unwrap_or_default().with_file_name(""),
            unused: RefCell::new(variables.keys().cloned().collect()),
            variables,
            meanings: meanings.clone(),
            file_words: RefCell::default(),
            sources: RefCell::new(layers.texts().map(str::to_owned).collect()),
        }
    }

    fn fill(&self, text: &str) -> String {
        fill(text, |name| {
            self.unused.borrow_mut().remove(name);
            self.variables.get(name).cloned()
        })
    }
}

impl SystemFile {
    /// Parses the file at `path` from its text. `settings` replace the values of its variables.
    pub fn parse(
        path: &Path,
        text: &str,
        settings: &BTreeMap<String, String>,
    ) -> Result<SystemFile, LoadError> {
        let refuse = |_: &_, _: &_| {
            Err((
                "images need the command `mettle`".to_owned(),
                "run the file with that".to_owned(),
            ))
        };
        SystemFile::parse_with_images(path, text, settings, refuse, &Meanings::new())
    }

    /// Like [`SystemFile::parse`], for a file that may name images.
    pub fn parse_with_images(
        path: &Path,
        text: &str,
        settings: &BTreeMap<String, String>,
        open_image: OpenImage,
        meanings: &Meanings,
    ) -> Result<SystemFile, LoadError> {
        let layers = &Layers::load(
            &path.display().to_string(),
            text.trim_start_matches('\u{feff}'),
            &crate::file::read_text,
        )?;
        let (table, warnings) = (layers.merged()?, &RefCell::default());
        let root = &Section::new(
            Source { layers, probes: &[], known_keys: Vec::new, warnings },
            TOP_LEVEL,
            0..0,
            &table,
        );
        check_top_level(root, &keys())?;
        let context = &Context::new(path, layers, variables(root, settings)?, open_image, meanings);
        let mut machine = Program::usual();
        if let Some(table) = root.section("machine", "[machine]")? {
            table.only(&MACHINE_KEYS)?;
            machine = machine.with_machine(&table, context)?;
        }
        let program = |table: &Section<'_>, keys: &[&str]| machine.read(table, keys, context);
        let mut roles = Vec::new();
        for table in root.sections("role")? {
            roles.push(role(&table, &roles, &program, context)?);
        }
        if roles.is_empty() {
            return Err(root
                .complain("role", "the file has no `[[role]]`")
                .remedy("add one, with a `command`")
                .into());
        }
        let clients = root.section("clients", "[clients]")?;
        let clients =
            clients.map(|table| Clients::read(&table, &program, &roles, context)).transpose()?;
        let scripts = root
            .sections("script")?
            .into_iter()
            .map(|table| script(&table, &machine, &mut roles, context));
        let scripts = scripts.collect::<Result<_, _>>()?;
        let actions = root.sections("action")?.into_iter();
        let actions = actions.map(|table| Action::read(&table, &machine, &mut roles, context));
        let actions: Vec<Action> = actions.collect::<Result<_, _>>()?;
        let has_own_faults = root.has("swarm") || root.has("fault");
        Ok(SystemFile {
            clients,
            scripts,
            actions,
            roles,
            faults: root.texts("faults")?.or(has_own_faults.then(Vec::new)),
            allowed: allowed(root)?,
            probes: root.texts("probes")?.unwrap_or_default(),
            file_system: root
                .word("file_system", &["journalled", "posix", "unordered"].map(|it| (it, it)))?
                .unwrap_or("journalled"),
            date: date(root, context)?,
            recovery_ns: limit(root, "recover_within")?,
            stop_ns: limit(root, "stop_within")?,
            holds_threads: root.flag("holds")?.unwrap_or(true),
            unused_variables: context.unused.take().into_iter().collect(),
            file_words: context.file_words.take(),
            sources: context.sources.take(),
        })
    }
}

/// Reads a table's program, and rejects all further keys but these.
type ReadProgram<'a> = &'a dyn Fn(&Section<'_>, &[&str]) -> Result<Program, LoadError>;

fn variables(
    root: &Section<'_>,
    settings: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, LoadError> {
    let declared = root.string_table("variables", "[variables]")?;
    if let Some((name, value)) = declared.iter().find(|(name, _)| OF_HOST.contains(name)) {
        return Err(root.reject(
            value,
            format!("`{{{name}}}` is the {name} of each host"),
            "rename the variable",
        ));
    }
    let names: Vec<&str> = declared.iter().map(|(name, _)| *name).collect();
    if let Some(name) = settings.keys().find(|it| !names.contains(&it.as_str())) {
        let complaint = root.complain(
            "variables",
            format!("`--set` names `{name}`, which is no variable of this file"),
        );
        return Err(complaint
            .allowed(name, &names)
            .remedy("give it a default in `[variables]`")
            .into());
    }
    let defaults = declared.iter().map(|(name, text)| ((*name).to_owned(), text.value.to_owned()));
    Ok(defaults.chain(settings.clone()).collect())
}

fn role(
    table: &Section<'_>,
    earlier: &[Role],
    program: ReadProgram<'_>,
    context: &Context,
) -> Result<Role, LoadError> {
    let mut program = program(table, &ROLE_KEYS)?;
    let ready = table.section("ready", "`ready`")?.map(|ready| {
        let keys = ["port", "line", "command"];
        ready.only(&[&keys[..], &["on_node"]].concat())?;
        if !keys.iter().any(|key| ready.has(key)) {
            return Err(table
                .complain("ready", "`ready` is empty")
                .remedy("add `port`, `line` or `command`")
                .into());
        }
        Ok::<_, LoadError>(Readiness {
            port: ready.number("port", 1..=u16::MAX.into())?.map(|it| it as u16),
            line: ready
                .has("line")
                .then(|| ready.required("line"))
                .transpose()?
                .map(|it| context.fill(&it)),
            program: program.sibling("command", &ready, context)?,
            is_on_node: ready.flag("on_node")?.unwrap_or(false),
        })
    });
    let ready = ready.transpose()?;
    let leader =
        table.section("leader", "`leader`")?.map(|leader| leadership(&leader, &program, context));
    let leader = leader.transpose()?;
    if let Some(Readiness { program: Some(test), is_on_node: true, .. }) = &ready {
        program.add_missing_files(test);
    }
    Ok(Role {
        leader,
        name: if table.has("name") { table.required("name")? } else { "node".to_owned() },
        nodes: table.number("nodes", 1..=128)?.unwrap_or(1) as u32,
        joins_after_ns: table.time("joins_after")?.unwrap_or(0),
        after: awaited(table, earlier)?,
        ready,
        program,
    })
}

/// Reads `after`. It names only earlier roles, so there can be no cycle.
fn awaited(table: &Section<'_>, earlier: &[Role]) -> Result<Vec<String>, LoadError> {
    let names = table.strings("after")?.unwrap_or_default();
    let can_be_awaited = |name: &str| {
        let mut roles = earlier.iter().filter(|role| role.name == name).peekable();
        roles.peek().is_some() && roles.all(|role| role.ready.is_some() && role.joins_after_ns == 0)
    };
    match names.iter().find(|name| !can_be_awaited(name.value)) {
        Some(name) => Err(table.reject(
            name,
            format!("a role cannot wait for `{}`", name.value),
            "name an earlier role that has `ready`, and no `joins_after`",
        )),
        None => Ok(names.iter().map(|name| name.value.to_owned()).collect()),
    }
}

fn leadership(
    table: &Section<'_>,
    machine: &Program,
    context: &Context,
) -> Result<Leadership, LoadError> {
    table.only(&["line", "until", "command"])?;
    let lines = |key: &str| {
        let lines = if table.has(key) && !table.is_list(key) {
            Some(vec![table.required(key)?])
        } else {
            table.texts(key)?
        };
        Ok::<Vec<_>, LoadError>(lines.iter().flatten().map(|line| context.fill(line)).collect())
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
    Ok(leadership)
}

/// Returns the first role with the name under `key`, if the table has that key.
fn role_under<'r>(
    key: &str,
    table: &Section<'_>,
    roles: &'r [Role],
) -> Result<Option<&'r Role>, LoadError> {
    let Some(word) = table.string(key)? else { return Ok(None) };
    let names: Vec<&str> = roles.iter().map(|role| role.name.as_str()).collect();
    let role = roles.iter().find(|role| role.name == word.value);
    role.map(Some).ok_or_else(|| table.unknown_word("role", &word, &names))
}

/// Gives the nodes of a role the mounts and files of a program that runs beside their own.
fn share_machine(roles: &mut [Role], name: &str, program: &Program) {
    for role in roles.iter_mut().filter(|role| role.name == name) {
        role.program.add_missing_files(program);
    }
}

fn script(
    table: &Section<'_>,
    machine: &Program,
    roles: &mut [Role],
    context: &Context,
) -> Result<Script, LoadError> {
    let on = role_under("on", table, roles)?;
    let program =
        on.map_or(machine, |role| &role.program).read(table, &["phase", "name", "on"], context)?;
    let on = on.map(|role| role.name.clone());
    let phases = ["setup", "traffic", "final", "restart"].map(|phase| (phase, phase));
    let phase = table.word("phase", &phases)?.ok_or_else(|| {
        table
            .complain("phase", "`phase` is missing in [[script]]")
            .remedy("add \"setup\", \"traffic\", \"final\" or \"restart\"")
    })?;
    match (&on, phase) {
        (None, "restart") => {
            let complaint = table.complain("phase", "the phase \"restart\" runs on a node's disk");
            return Err(complaint.remedy("add `on = \"ROLE\"`").into());
        }
        (None, _) | (_, "restart") => {}
        (Some(role), _) => share_machine(roles, role, &program),
    }
    Ok(Script {
        phase,
        on,
        name: if table.has("name") { table.required("name")? } else { program.command[0].clone() },
        place: place(table, "command"),
        program,
    })
}

/// Returns the file and the line of a key, or of its table if that lacks it.
fn place(table: &Section<'_>, key: &str) -> String {
    let place = table.complain(key, "");
    format!("{}:{}", Path::new(&place.file).file_name().unwrap_or_default().display(), place.line)
}

fn allowed(root: &Section<'_>) -> Result<Vec<String>, LoadError> {
    let words = root.strings("allow")?.unwrap_or_default();
    match words.iter().find(|word| !WAIVERS.contains(&word.value)) {
        Some(word) => Err(root.unknown_word("waiver", word, &WAIVERS)),
        None => Ok(words.iter().map(|word| word.value.to_owned()).collect()),
    }
}

fn limit(root: &Section<'_>, key: &str) -> Result<Option<u64>, LoadError> {
    match root.time(key)? {
        Some(ns) if !(1..=3600 * SECOND).contains(&ns) => Err(root
            .complain(key, format!("`{key}` is out of range"))
            .remedy("write a time above zero, and at most an hour")
            .into()),
        time => Ok(time),
    }
}

fn date(root: &Section<'_>, context: &Context) -> Result<Option<u64>, LoadError> {
    let Some(text) = root.string("date")? else { return Ok(None) };
    let wrong = || {
        root.reject(
            &text,
            "`date` is not a day from 1971 to 2199".to_owned(),
            "write one such as \"2027-03-31\"",
        )
    };
    let day = context.fill(text.value).parse::<NaiveDate>().ok();
    let day = day.filter(|day| (1971..2200).contains(&day.year())).ok_or_else(wrong)?;
    Ok(Some(day.and_time(NaiveTime::MIN).and_utc().timestamp() as u64))
}

#[cfg(test)]
mod tests;
