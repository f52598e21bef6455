//! Reads scenario and plan files within their size limits.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// The directory in which scenarios are looked up by name.
pub(crate) const FOLDER: &str = "scenarios";

/// The size limit of a scenario.
pub(crate) const SCENARIO_BYTES_MAX: u64 = 16 << 20;
/// The size limit of a plan, which may list every operation of a run.
pub(crate) const PLAN_BYTES_MAX: u64 = 256 << 20;

/// Returns whether a file is a plan rather than a scenario, by its extension.
pub fn is_plan(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("json"))
}

/// Reads a file, and rejects one above its size limit. If the length is known, it does so without reading.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let limit = if is_plan(path) { PLAN_BYTES_MAX } else { SCENARIO_BYTES_MAX };
    let file = File::open(path)?;
    let mut bytes = Vec::new();
    let fits = file.metadata()?.len() <= limit
        && file.take(limit + 1).read_to_end(&mut bytes)? as u64 <= limit;
    if fits {
        Ok(bytes)
    } else {
        Err(io::Error::other(format!("it exceeds the limit of {} MiB", limit >> 20)))
    }
}

/// Like [`read`], but requires UTF-8.
pub fn read_text(path: &Path) -> io::Result<String> {
    String::from_utf8(read(path)?).map_err(|_| io::Error::other("it is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oversized_file_is_refused() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("file.JSON");
        File::create(&path).unwrap().set_len(3 << 30).unwrap();
        let refused = read(&path).unwrap_err().to_string();
        assert_eq!(refused, "it exceeds the limit of 256 MiB");
        let endless = read(Path::new("/dev/zero")).unwrap_err().to_string();
        assert_eq!(endless, "it exceeds the limit of 16 MiB");
    }
}
