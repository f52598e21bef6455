//! Keeps the result of every run of a binary in a file, so that no later measurement repeats it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub(super) struct Journal<T> {
    file: File,
    /// The results of earlier measurements.
    done: BTreeMap<String, T>,
}

impl<T: Clone + Serialize + DeserializeOwned> Journal<T> {
    /// Opens the journal of `program`, which is named after the program's content.
    pub(super) fn of(root: &Path, program: &Path) -> Result<Self, String> {
        let content = std::fs::read(program)
            .map_err(|cause| format!("cannot read {}: {cause}", program.display()))?;
        let name = format!("mutants/{:016x}.ndjson", super::hash(content));
        Self::open(&crate::cargo::target(root).join(name))
    }

    fn open(path: &Path) -> Result<Self, String> {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        let done = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        let file = File::options().create(true).append(true).open(path);
        let file = file.map_err(|cause| format!("cannot write {}: {cause}", path.display()))?;
        Ok(Journal { file, done })
    }

    /// Returns the stored result for `key`, or else computes and stores it.
    pub(super) fn get(
        &self,
        key: &str,
        work: impl FnOnce() -> Result<T, String>,
    ) -> Result<T, String> {
        if let Some(result) = self.done.get(key) {
            return Ok(result.clone());
        }
        let result = work()?;
        let line = serde_json::to_string(&(key, &result)).expect("a result serializes");
        // The newline comes first, because a killed process may have left half a line.
        let written = (&self.file).write_all(format!("\n{line}").as_bytes());
        written.map(|()| result).map_err(|cause| format!("cannot store a result: {cause}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finished_work_is_kept_and_half_a_line_is_redone() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("file");
        std::fs::write(&path, "[\"a\",7]\n[\"b\",").unwrap();
        let results = |keys: &[&str], value: u8| {
            let journal = Journal::open(&path).unwrap();
            keys.iter().map(|key| journal.get(key, || Ok(value)).unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(results(&["a", "b"], 8), [7, 8]);
        assert_eq!(results(&["a", "b", "c"], 9), [7, 8, 9]);
    }
}
