//! System files: scenarios that also say which programs run. `docs/reference/system-files.md` describes their keys.

mod action;
mod clients;
mod file_words;
mod image;
mod program;
mod recognize;
mod role;
mod schema;
mod script;
mod stack;
mod text;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use chrono::{Datelike as _, NaiveDate, NaiveTime};

use crate::error::LoadError;
use crate::reader::{Layers, Section, Source, TOP_LEVEL};
use crate::scenario::check_top_level;
use crate::time::SECOND;
pub use action::{Action, Commands, Place};
pub use clients::{Clients, Generator};
#[doc(hidden)]
pub use file_words::{FileWord, Meanings};
pub use image::{Account, HealthCheck, Image};
use program::MACHINE_KEYS;
pub use program::Program;
#[doc(hidden)]
pub use program::{Container, overlap_with_memory};
pub use role::{Condition, Leadership, Readiness, Role};
pub use script::{CommandKind, Schedule, Script};
pub use stack::{Inputs, OpenStack, Restart, Service, Stack};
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
/// What `allow` may list.
pub const WAIVERS: [&str; 6] = ["errors", "escapes", "exits", "hangs", "panics", "standbys"];
/// The placeholders that differ between hosts.
const OF_HOST: [&str; 3] = ["id", "name", "ip"];

/// Returns the keys that a system file has besides those of a scenario.
pub fn keys() -> Vec<&'static str> {
    [&KEYS[..], &["holds", "action", "compose", "profiles", "services", "allow_calls"]].concat()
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
    /// The system calls that fail with `ENOSYS` where they are not simulated.
    pub allowed_calls: Vec<String>,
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
    /// What its Compose project was read from.
    pub inputs: Inputs,
}

/// Opens the image with a name, relative to a directory. The error is the problem and its remedy.
pub type OpenImage = fn(&Path, &str) -> Result<Image, (String, String)>;

/// Reads what a system file refers to. Only the command `mettle` has the code for that.
#[derive(Clone, Copy, Debug)]
pub struct Openers {
    /// Opens an image.
    pub image: OpenImage,
    /// Opens a Compose project.
    pub stack: OpenStack,
}

struct Context {
    openers: Openers,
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
        openers: Openers,
        meanings: &Meanings,
    ) -> Context {
        Context {
            openers,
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
        let stack =
            |_: &_, _: &_, _: &_| Err("a Compose file needs the command `mettle`".to_owned());
        SystemFile::parse_with(
            path,
            text,
            settings,
            Openers { image: refuse, stack },
            &Meanings::new(),
        )
    }

    /// Like [`SystemFile::parse`], for a file that may name images or a Compose project.
    pub fn parse_with(
        path: &Path,
        text: &str,
        settings: &BTreeMap<String, String>,
        openers: Openers,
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
        let context = &Context::new(path, layers, variables(root, settings)?, openers, meanings);
        let Stack { mut roles, mut scripts, node_names, stop_ns, inputs } =
            stack::read(root, context)?;
        let mut machine = Program::usual();
        machine.container.node_names = node_names;
        if let Some(table) = root.section("machine", "[machine]")? {
            table.only(&MACHINE_KEYS)?;
            machine = machine.with_machine(&table, context)?;
        }
        let program = |table: &Section<'_>, keys: &[&str]| machine.read(table, keys, context);
        for table in root.sections("role")? {
            roles.push(Role::read(&table, &roles, &program, context)?);
        }
        if roles.is_empty() {
            return Err(root
                .complain("role", "the file has no `[[role]]`")
                .remedy("add one with a `command`, or name a Compose file with `compose`")
                .into());
        }
        let clients = root.section("clients", "[clients]")?;
        let clients =
            clients.map(|table| Clients::read(&table, &program, &roles, context)).transpose()?;
        for table in root.sections("script")? {
            scripts.extend(script::read(&table, &machine, &mut roles, context)?);
        }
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
            allowed_calls: root.texts("allow_calls")?.unwrap_or_default(),
            probes: root.texts("probes")?.unwrap_or_default(),
            file_system: root
                .word("file_system", &["journalled", "posix", "unordered"].map(|it| (it, it)))?
                .unwrap_or("journalled"),
            date: date(root, context)?,
            recovery_ns: limit(root, "recover_within")?,
            stop_ns: limit(root, "stop_within")?.or(stop_ns),
            holds_threads: root.flag("holds")?.unwrap_or(true),
            unused_variables: context.unused.take().into_iter().collect(),
            file_words: context.file_words.take(),
            sources: context.sources.take(),
            inputs,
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
