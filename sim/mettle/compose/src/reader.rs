//! Reads the files and the variables of a project within its limits, and keeps a fingerprint of each.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use mettle_scenarios::file;
use mettle_scenarios::system::Inputs;
use twox_hash::XxHash3_128;

/// The most text that a project may have, with all that its variables and `extends` repeat, in MiB.
const TEXT_MIB_MAX: usize = 32;
/// The most times that a file is read.
const READS_MAX: usize = 2048;
/// The variables that say only where the project is, or what it is called. They change when it moves.
const OF_PLACE: [&str; 2] = ["PWD", "COMPOSE_PROJECT_NAME"];

/// The values of variables, by their names.
pub type Variables = BTreeMap<String, String>;

pub(crate) struct Reader {
    /// The directory of the system file, which descriptions are relative to.
    directory: PathBuf,
    bytes: usize,
    reads: usize,
    pub(crate) inputs: Inputs,
    /// The variables that were used without a value or a default.
    pub(crate) unset: BTreeSet<String>,
}

/// What is needed to read the keys of a service.
pub(crate) struct ServiceReader<'a> {
    pub(crate) project: &'a str,
    /// The merged files.
    pub(crate) document: &'a serde_json::Value,
    pub(crate) variables: &'a Variables,
    pub(crate) reader: &'a mut Reader,
}

impl Reader {
    pub(crate) fn new(directory: &Path) -> Reader {
        let (inputs, unset) = Default::default();
        Reader { directory: directory.to_owned(), bytes: 0, reads: 0, inputs, unset }
    }

    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        if self.bytes > TEXT_MIB_MAX << 20 {
            return Err(format!(
                "with its variables filled in, the project exceeds the limit of {TEXT_MIB_MAX} MiB"
            ));
        }
        Ok(())
    }

    pub(crate) fn shown(&self, path: &Path) -> String {
        path.strip_prefix(&self.directory).unwrap_or(path).display().to_string()
    }

    /// Sixteen bits tell nearly every change, and are too few to confirm a guess of a secret.
    pub(crate) fn record(&mut self, description: String, contents: Option<&[u8]>) {
        let fingerprint = contents.map(|bytes| XxHash3_128::oneshot(bytes) as u16);
        self.inputs.fingerprints.insert(description, fingerprint);
    }

    /// Returns the text of a file, without a byte order mark and with Unix line ends.
    pub(crate) fn text(&mut self, path: &Path) -> Result<String, String> {
        self.reads += 1;
        if self.reads > READS_MAX {
            return Err(format!("the project exceeds the limit of {READS_MAX} files"));
        }
        let text = file::read_text(path)
            .map_err(|error| format!("cannot read {}: {error}", self.shown(path)))?;
        self.spend(text.len())?;
        Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n"))
    }

    /// Records a file that is mounted as a secret, and returns its path without links.
    pub(crate) fn secret(&mut self, path: &Path) -> Result<PathBuf, String> {
        let shown = self.shown(path);
        let read = path.canonicalize().and_then(|real| Ok((file::read(&real)?, real)));
        let (bytes, real) = read.map_err(|error| format!("cannot read {shown}: {error}"))?;
        self.record(shown, Some(&bytes));
        self.inputs.secret_files.push(real.clone());
        Ok(real)
    }

    pub(crate) fn variable<'v>(&mut self, variables: &'v Variables, name: &str) -> Option<&'v str> {
        let value = variables.get(name).map(String::as_str);
        if !OF_PLACE.contains(&name) {
            self.record(format!("the variable {name}"), value.map(str::as_bytes));
        }
        value
    }
}
