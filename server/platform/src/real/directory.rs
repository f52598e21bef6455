//! Creates directories, and makes the new entries durable.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// Creates a directory and its missing parents, and syncs each directory that got a new entry. Without these syncs a
/// power cut can remove the directory together with its synced files.
pub fn create_dir_durably(dir: &Path) -> io::Result<()> {
    let parents = parents_of_missing(dir);
    create_dir(dir)?;
    for parent in parents {
        match File::open(parent) {
            Ok(parent) => parent.sync_all()?,
            // A parent may be writable and not readable, and then cannot be synced.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                tracing::warn!(%error, directory = %parent.display(), "cannot sync a directory");
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Creates `dir` and its parents with mode 0700, because the files hold sensitive values such as Kubernetes secrets.
pub(super) fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Returns the directories that get a new entry when `dir` is created, innermost first.
fn parents_of_missing(dir: &Path) -> Vec<&Path> {
    dir.ancestors()
        .take_while(|path| !path.exists())
        .filter_map(Path::parent)
        .map(|parent| if parent.as_os_str().is_empty() { Path::new(".") } else { parent })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_parent_with_a_new_entry_is_synced() {
        let root = tempfile::tempdir().unwrap();
        let outer = root.path().join("new");
        let inner = outer.join("data");
        assert_eq!(parents_of_missing(&inner), [outer.as_path(), root.path()]);
        create_dir_durably(&inner).unwrap();
        assert!(parents_of_missing(&inner).is_empty());
        assert_eq!(parents_of_missing(Path::new("default.etcd")), [Path::new(".")]);
    }
}
