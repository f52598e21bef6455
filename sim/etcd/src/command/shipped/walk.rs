//! Reads the shipped scenarios and saved plans from their directory. `build.rs` includes this file too.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// Returns the directory of the shipped files, if `manifest_dir` is this crate's directory in a checkout.
pub(crate) fn in_checkout(manifest_dir: &Path) -> Option<PathBuf> {
    Some(manifest_dir.join("../../scenarios")).filter(|it| it.join("src/planted.toml").is_file())
}

/// Returns the path and contents of each file, sorted by path. Paths start with `scenarios/`.
pub(crate) fn read(root: &Path) -> io::Result<Vec<(String, String)>> {
    let mut files = Vec::new();
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let path = directory.join(&name);
            if name.starts_with('.') || ["src", "target", "Cargo.toml"].contains(&name.as_str()) {
                continue;
            }
            if root.join(&path).is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|it| it == "toml" || it == "json") {
                // Skip an unreadable file, so that it breaks only the commands that name it.
                let Ok(text) = fs::read_to_string(root.join(&path)) else { continue };
                files.push((format!("scenarios/{}", path.display()), text));
            }
        }
    }
    files.sort();
    Ok(files)
}
