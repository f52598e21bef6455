//! A program of a system file, with all that it finds on its machine.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::{Context, Image};
use crate::error::LoadError;
use crate::reader::{Located, Section};

/// The keys that describe a machine. `[machine]` has their defaults.
pub(super) const MACHINE_KEYS: [&str; 7] =
    ["image", "env", "files", "mount", "disk", "directory", "user"];
/// The real directories of installed programs, which every machine has.
const INSTALLED: [&str; 5] = ["/usr", "/bin", "/sbin", "/lib", "/lib64"];
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The directory that every node of a `[[role]]` has on its disk.
const DATA: &str = "/data";
/// The directories that the kernel serves from memory.
const IN_MEMORY: [&str; 6] = ["/dev", "/proc", "/run", "/sys", "/tmp", "/var/tmp"];

/// Returns a directory in memory that lies in `path`, or holds it. Such a path cannot be on the disk.
pub fn overlap_with_memory(path: &str) -> Option<&'static str> {
    let overlaps = |special: &&str| {
        Path::new(path).starts_with(special) || Path::new(special).starts_with(path)
    };
    IN_MEMORY.into_iter().find(overlaps)
}

/// A command and its machine. The texts may still have `{id}`, `{name}` and `{ip}`.
#[derive(Clone, Debug, Default)]
pub struct Program {
    /// The program's simulated path or its name, and the arguments.
    pub command: Vec<String>,
    /// The environment.
    pub env: BTreeMap<String, String>,
    /// The text of each file, by its simulated path.
    pub files: BTreeMap<String, String>,
    /// The real path of each mount, by its simulated path.
    pub mounts: BTreeMap<String, PathBuf>,
    /// Those of its texts that come from an image or a Compose file, and so have no placeholders.
    pub verbatim: BTreeSet<String>,
    /// The id of the user.
    pub user: u32,
    /// The id of the group, if it is not the user's own.
    pub group: Option<u32>,
    /// The image that is its root.
    pub image: Option<Image>,
    /// The directories that are copied to the disk at the first start.
    pub disk: Vec<String>,
    /// The first working directory, if it is not the usual one.
    pub directory: Option<String>,
    /// What a Compose file adds.
    pub container: Container,
}

/// What a Compose file says about a host, besides its program.
#[derive(Clone, Debug, Default)]
pub struct Container {
    /// The node's own name.
    pub host_name: Option<String>,
    /// The names by which it reaches nodes, by their numbers and with spaces between them.
    pub node_names: BTreeMap<u32, String>,
    /// The further lines of its `/etc/hosts`.
    pub extra_hosts: String,
    /// The directories that are in memory, and empty at each start.
    pub in_memory: Vec<String>,
    /// The directories on the disk that begin without the image's files.
    pub empty: Vec<String>,
    /// The volumes that jobs fill: the number of the job's node, its path there, and the path here.
    pub prepared: Vec<(u32, String, String)>,
    /// Whether its program has an `init` as its parent.
    pub has_init: bool,
}

impl Program {
    /// Returns the machine of a file without `[machine]`.
    pub(super) fn usual() -> Program {
        let installed = INSTALLED.into_iter().filter(|it| Path::new(it).is_dir());
        Program {
            env: [("PATH", PATH), ("HOME", "/tmp")]
                .map(|(name, value)| (name.into(), value.into()))
                .into(),
            mounts: installed.map(|it| (it.to_owned(), it.into())).collect(),
            ..Program::default()
        }
    }

    /// Reads a table's program, whose machine begins as this one. It rejects all further keys but `keys`.
    pub(super) fn read(
        &self,
        table: &Section<'_>,
        keys: &[&str],
        context: &Context,
    ) -> Result<Program, LoadError> {
        table.only(&[keys, &["command", "arguments"], &MACHINE_KEYS].concat())?;
        let program = self.clone().with_machine(table, context)?;
        match (&program.image, table.has("command"), table.has("arguments")) {
            (Some(_), false, _) => program.with_entry_point(table, context),
            (_, _, false) => program.with_command("command", table, context),
            _ => {
                let complaint =
                    table.complain("arguments", "`arguments` are for the entry point of an image");
                Err(complaint.remedy("write either `command`, or `image` and `arguments`").into())
            }
        }
    }

    /// Sets the image's own command, with the table's arguments if it has any.
    fn with_entry_point(
        mut self,
        table: &Section<'_>,
        context: &Context,
    ) -> Result<Program, LoadError> {
        let Image { entry_point, arguments, .. } = self.image.clone().unwrap_or_default();
        let given = table.strings("arguments")?;
        let given = given.map(|words| {
            words.iter().map(|word| self.place(context.fill(word.value), false, context)).collect()
        });
        self.command = [entry_point, given.unwrap_or(arguments)].concat();
        if self.command.is_empty() || self.command.iter().any(|word| word.contains('\0')) {
            return Err(table
                .complain("image", "the image has no valid command")
                .remedy("add `command`")
                .into());
        }
        Ok(self)
    }

    /// Replaces the real machine's programs, and the defaults that go with them.
    #[must_use]
    pub fn with_image(mut self, image: Image) -> Program {
        let replaced = self.image.take().unwrap_or_default();
        let usual = Program::usual();
        self.mounts.retain(|path, real| usual.mounts.get(path) != Some(real));
        self.env
            .retain(|name, value| usual.env.get(name).or(replaced.env.get(name)) != Some(value));
        let path = [("PATH".to_owned(), PATH.to_owned())];
        self.env = path.into_iter().chain(image.env.clone()).chain(self.env).collect();
        let own = image.env.values().chain(&image.entry_point).chain(&image.arguments);
        self.verbatim.extend(own.cloned());
        self.disk.retain(|path| !replaced.volumes.contains(path));
        self.disk.extend(image.volumes.iter().cloned());
        self.directory = Some(image.directory.clone().unwrap_or_else(|| "/".to_owned()));
        Program { user: image.user, group: image.group, image: Some(image), ..self }
    }

    /// Reads the keys that describe the root.
    fn with_root(mut self, table: &Section<'_>, context: &Context) -> Result<Program, LoadError> {
        if let Some(given) = table.string("image")? {
            let name = context.fill(given.value);
            let image = (context.openers.image)(&context.directory, &name);
            let image =
                image.map_err(|(problem, remedy)| table.reject(&given, problem, &remedy))?;
            let id = image.root.file_name().unwrap_or_default().to_string_lossy().into_owned();
            context.sources.borrow_mut().push(id);
            self = self.with_image(image);
            self.disk.push(DATA.to_owned());
        }
        for given in table.strings("disk")?.unwrap_or_default() {
            let path = simulated(table, &context.fill(given.value), &given)?;
            if let Some(special) = overlap_with_memory(&path) {
                let problem =
                    format!("{path} cannot be on the disk, because {special} is in memory");
                return Err(table.reject(&given, problem, "name another directory"));
            }
            self.disk.push(path);
        }
        if let Some(given) = table.string("directory")? {
            let path = context.fill(given.value);
            self.directory =
                Some(if path == "/" { path } else { simulated(table, &path, &given)? });
        }
        Ok(self)
    }

    /// Adds the mounts and files of `other` at the paths that this lacks.
    pub fn add_missing_files(&mut self, other: &Program) {
        self.mounts =
            other.mounts.clone().into_iter().chain(std::mem::take(&mut self.mounts)).collect();
        self.files =
            other.files.clone().into_iter().chain(std::mem::take(&mut self.files)).collect();
    }

    /// Adds what the [`MACHINE_KEYS`] of a table say.
    pub(super) fn with_machine(
        mut self,
        table: &Section<'_>,
        context: &Context,
    ) -> Result<Program, LoadError> {
        self = self.with_root(table, context)?;
        for (name, value) in table.string_table("env", "`env`")? {
            if name.is_empty() || name.contains(['=', '\0']) || value.value.contains('\0') {
                let problem = format!("{name:?} cannot be an environment variable");
                return Err(table.reject(&value, problem, "remove the `=` or the null character"));
            }
            self.env.insert(name.to_owned(), context.fill(value.value));
        }
        for (path, text) in table.string_table("files", "`files`")? {
            self.files.insert(simulated(table, path, &text)?, context.fill(text.value));
        }
        for (path, given) in table.string_table("mount", "`mount`")? {
            let real = context.directory.join(context.fill(given.value));
            if let Err(error) = real.metadata() {
                let problem = format!("cannot mount {}: {error}", real.display());
                return Err(table.reject(
                    &given,
                    problem,
                    "write a real path, absolute or relative to the file that you run",
                ));
            }
            self.mounts.insert(simulated(table, path, &given)?, real);
        }
        if let Some(user) = table.number("user", 0..=u64::from(u32::MAX - 1))? {
            (self.user, self.group) = (user as u32, None);
        }
        Ok(self)
    }

    /// Returns the same machine with the command under another key, if the table has that.
    pub(super) fn sibling(
        &self,
        key: &str,
        table: &Section<'_>,
        context: &Context,
    ) -> Result<Option<Program>, LoadError> {
        table.has(key).then(|| self.clone().with_command(key, table, context)).transpose()
    }

    /// Sets the command under `key`. A word that names a file beside the system file gets a mount.
    fn with_command(
        mut self,
        key: &str,
        table: &Section<'_>,
        context: &Context,
    ) -> Result<Program, LoadError> {
        let words = table.strings(key)?.unwrap_or_default();
        let Some(program) = words.first().filter(|it| !it.value.is_empty()) else {
            let remedy = format!("write `{key} = [\"PROGRAM\", \"ARGUMENT\", …]`");
            return Err(table
                .complain(key, format!("`{key}` names no program"))
                .remedy(remedy)
                .into());
        };
        if let Some(word) = words.iter().find(|it| it.value.contains('\0')) {
            return Err(table.reject(
                word,
                "an argument has a null character".to_owned(),
                "remove it",
            ));
        }
        self.command = words
            .iter()
            .enumerate()
            .map(|(at, word)| self.place(context.fill(word.value), at == 0, context))
            .collect();
        let path = Path::new(&self.command[0]);
        if self.image.is_some() {
            return Ok(self);
        }
        if path.is_relative() && self.command[0].contains('/') {
            let problem = format!("there is no file {}", context.directory.join(path).display());
            return Err(table.reject(
                program,
                problem,
                "write a path that is absolute, or relative to the file that you run",
            ));
        }
        if path.is_absolute()
            && path.is_file()
            && !self.mounts.keys().any(|it| path.starts_with(it))
        {
            self.mounts.insert(self.command[0].clone(), path.to_owned());
        }
        Ok(self)
    }
}

/// Checks a simulated path. An error points at its value.
fn simulated(table: &Section<'_>, path: &str, value: &Located<&str>) -> Result<String, LoadError> {
    let plain = path.trim_end_matches('/');
    let mut names = plain.split('/');
    if names.next() == Some("")
        && !plain.is_empty()
        && names.all(|it| !matches!(it, "" | "." | ".."))
    {
        return Ok(plain.to_owned());
    }
    let problem = format!("{path:?} cannot be a path on the simulated machine");
    Err(table.reject(value, problem, "write an absolute path, such as \"/etc/app.conf\""))
}
