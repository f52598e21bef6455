//! `--export FORMAT PATH`: converts a history to another format.

use std::error::Error;
use std::path::Path;

use mettle_check::export;
use mettle_check::import::Recording;
use mettle_checker::history::{History, ReadError};

/// An export format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExportFormat {
    V1,
    Binary,
    Etcd,
}

impl ExportFormat {
    pub(crate) fn named(word: &str) -> Option<Self> {
        match word {
            "v1" => Some(ExportFormat::V1),
            "binary" => Some(ExportFormat::Binary),
            "etcd" => Some(ExportFormat::Etcd),
            _ => None,
        }
    }
}

/// Returns the etcd history in `input`, or an error if it is a Jepsen-style log.
pub(crate) fn history(file: &Path, input: Recording) -> Result<History, ReadError> {
    match input {
        Recording::Etcd { history, .. } => Ok(history),
        Recording::Log(_) => Err(ReadError {
            file: file.display().to_string(),
            line: None,
            cause: "is a Jepsen-style log, not an etcd history".to_owned(),
            remedy: "only etcd histories can be exported".to_owned(),
        }),
    }
}

/// Writes the history to `to`, and returns the counts of records that the format cannot represent.
pub(crate) fn export(
    history: &History,
    form: ExportFormat,
    to: &Path,
) -> Result<export::LeftOut, Box<dyn Error>> {
    let bytes = match form {
        ExportFormat::V1 => history.write_to(Vec::new())?,
        ExportFormat::Binary => history.write_binary_to(Vec::new())?,
        ExportFormat::Etcd => return Ok(export::etcd(history, to)?),
    };
    mettle_output::write_once(to, &bytes)?;
    Ok(export::LeftOut::default())
}
