//! Hashes of a command's inputs, by which it recognises its own checkpoint.

use std::path::Path;

pub(in super::super) use mettle_observe::bulk::hash;

use super::super::shipped::catalog;
use crate::error::HarnessError;
use crate::parent::Program;

/// Returns the hash of a scenario or plan file, as 32 hex digits.
pub(in super::super) fn hash_of(path: &Path) -> Result<String, HarnessError> {
    let text = catalog().read_with_bases(path);
    Ok(hash(text.map_err(|cause| HarnessError::Path { path: path.to_owned(), cause })?.as_bytes()))
}

/// Returns the hash of the running binary, the executables that it tests, and their known failures.
pub(in super::super) fn hash_of_build(program: Program) -> Result<String, HarnessError> {
    let bytes = std::fs::read(crate::parent::current_binary()?);
    let mut bytes = bytes.map_err(|cause| HarnessError::NoProgram { cause })?;
    if let Some(executables) = program.executables {
        bytes.extend(executables.args().join(" ".as_ref()).as_encoded_bytes());
        for path in executables.files() {
            bytes.extend(
                std::fs::read(path)
                    .map_err(|cause| HarnessError::Path { path: path.clone(), cause })?,
            );
        }
    }
    bytes.extend(program.known.iter().flat_map(|(_, list)| list.text().bytes()));
    bytes.extend(program.faults.0.bytes());
    Ok(hash(&bytes))
}
