//! The table `[clients]` of a system file.

use std::path::PathBuf;

use serde_json::Value as Json;

use super::{Context, Program, ReadProgram, Role, place};
use crate::error::LoadError;
use crate::reader::Section;
use crate::time::{SECOND, parse_ns};

const CUSTOM: &str = "custom";
pub(super) const MODELS: [&str; 12] = [
    "map",
    "register",
    "log",
    "list-append",
    "rw-register",
    "set",
    "counter",
    "bank",
    "queue",
    "lock",
    "kafka",
    CUSTOM,
];
pub(super) const KEYS: [&str; 11] = [
    "count",
    "model",
    "role",
    "isolation",
    "assume",
    "stale_reads",
    "lost_writes",
    "generator",
    "checker",
    "reads",
    "final",
];

/// The programs that perform a model's operations.
#[derive(Clone, Debug)]
pub struct Clients {
    /// Their number.
    pub count: u16,
    /// The name of the model, such as `map` or `list-append`.
    pub model: &'static str,
    /// The role whose nodes they connect to, if not all.
    pub role: Option<String>,
    /// What they run.
    pub program: Program,
    /// The file and the line of the table.
    pub place: String,
    /// The isolation level of transactions.
    pub isolation: Option<String>,
    /// The assumptions about the versions of registers.
    pub assume: Vec<String>,
    /// How far a read may lag (ns).
    pub stale_reads_ns: Option<u64>,
    /// How long before a crash a write may be acknowledged, and still be lost (ns).
    pub lost_writes_ns: Option<u64>,
    /// What draws the operations, in place of the model.
    pub generator: Option<Generator>,
    /// What judges the history, besides the model.
    pub checker: Option<Program>,
    /// The verbs of the model `custom` that change nothing.
    pub reads: Vec<String>,
    /// The final operations of the model `custom`.
    pub final_ops: Vec<Json>,
}

/// A command that prints operations. It runs on the real machine.
#[derive(Clone, Debug)]
pub struct Generator {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The directory of the system file.
    pub directory: PathBuf,
}

impl Clients {
    pub(super) fn read(
        table: &Section<'_>,
        program: ReadProgram<'_>,
        roles: &[Role],
        context: &Context,
    ) -> Result<Clients, LoadError> {
        let program = program(table, &KEYS)?;
        let role = table.string("role")?;
        let initial = roles.iter().filter(|role| role.joins_after_ns == 0);
        let names = Role::all_names(initial);
        if let Some(unknown) = role.as_ref().filter(|role| !names.contains(&role.value)) {
            return Err(table.unknown_word("initial role", unknown, &names));
        }
        let model = model(table, context)?;
        let filled =
            |words: Vec<String>| words.iter().map(|word| context.fill(word)).collect::<Vec<_>>();
        let generator = table.texts("generator")?.map(filled);
        if generator.as_ref().is_some_and(Vec::is_empty) {
            let complaint = table.complain("generator", "`generator` names no program");
            return Err(complaint
                .remedy("write `generator = [\"PROGRAM\", \"ARGUMENT\", …]`")
                .into());
        }
        // An anomaly often needs three or four transactions on one key at once.
        let usual_count = if ["list-append", "rw-register"].contains(&model) { 10 } else { 2 };
        Ok(Clients {
            count: table.number("count", 1..=99)?.unwrap_or(usual_count) as u16,
            model,
            role: role.map(|role| role.value.to_owned()),
            place: place(table, "[clients]"),
            isolation: table.string("isolation")?.map(|level| context.fill(level.value)),
            assume: table.texts("assume")?.map(filled).unwrap_or_default(),
            stale_reads_ns: tolerance(table, "stale_reads", context)?,
            lost_writes_ns: tolerance(table, "lost_writes", context)?,
            generator: generator
                .map(|command| Generator { command, directory: context.directory.clone() }),
            checker: program.sibling("checker", table, context)?,
            reads: table.texts("reads")?.unwrap_or_else(|| vec!["read".to_owned()]),
            final_ops: table.json_list("final")?,
            program,
        })
    }
}

fn model(table: &Section<'_>, context: &Context) -> Result<&'static str, LoadError> {
    let model = match table.string("model")? {
        None if table.has("generator") => CUSTOM,
        None => "map",
        Some(word) => {
            let name = context.fill(word.value);
            let known = MODELS.into_iter().find(|model| *model == name);
            known.ok_or_else(|| table.unknown_word("model", &word, &MODELS))?
        }
    };
    if model == CUSTOM
        && let Some(key) = ["generator", "checker"].into_iter().find(|key| !table.has(key))
    {
        let complaint = table.complain(key, format!("the model `custom` needs a `{key}`"));
        return Err(complaint.remedy("add it, or name another `model`").into());
    }
    if model != CUSTOM
        && let Some(key) = ["reads", "final"].into_iter().find(|key| table.has(key))
    {
        let complaint = table.complain(key, format!("`{key}` applies only to the model `custom`"));
        return Err(complaint.remedy("remove it").into());
    }
    Ok(model)
}

/// Reads a time that may be a variable. Zero means that nothing is tolerated.
fn tolerance(table: &Section<'_>, key: &str, context: &Context) -> Result<Option<u64>, LoadError> {
    let Some(text) = table.string(key)? else { return Ok(None) };
    let problem = match parse_ns(&context.fill(text.value)) {
        Ok(ns) if ns <= 3600 * SECOND => return Ok(Some(ns).filter(|ns| *ns > 0)),
        Ok(_) => format!("`{key}` is out of range"),
        Err(problem) => problem,
    };
    Err(table.reject(&text, problem, "write a time of at most an hour, such as \"2s\""))
}
