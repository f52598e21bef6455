//! A temporary copy of a commit or of the working tree.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::releases::export;

/// Copies `commit`, or else every file of the working tree that git does not ignore. The copy is outside the checkout,
/// or Cargo would join the aliases of both.
pub(super) fn copy(root: &Path, commit: Option<&str>) -> Result<TempDir, String> {
    let scratch = tempfile::tempdir().map_err(|cause| cause.to_string())?;
    match commit {
        Some(commit) if export(root, commit, scratch.path()) => {}
        Some(commit) => return Err(format!("cannot unpack commit {commit}")),
        None => copy_working_tree(root, scratch.path())
            .map_err(|cause| format!("cannot copy the working tree: {cause}"))?,
    }
    Ok(scratch)
}

fn copy_working_tree(root: &Path, into: &Path) -> std::io::Result<()> {
    let mut git = Command::new("git");
    git.current_dir(root).args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
    let output = git.output()?;
    if !output.status.success() {
        return Err(std::io::Error::other(String::from_utf8_lossy(&output.stderr)));
    }
    let files = output.stdout.split(|byte| *byte == 0).map(OsStr::from_bytes);
    // The index also lists deleted files.
    for file in files.filter(|file| root.join(file).is_file()) {
        let copy = into.join(file);
        std::fs::create_dir_all(copy.parent().unwrap_or(into))?;
        std::fs::copy(root.join(file), copy)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::tools::succeeds;

    #[test]
    fn a_copy_has_the_commit_or_the_working_tree() {
        let repository = tempfile::tempdir().unwrap();
        let root = repository.path();
        fs::create_dir_all(root.join("src")).unwrap();
        let write = |file: &str, text: &str| fs::write(root.join(file), text).unwrap();
        write(".gitignore", "ignored");
        write("src/edited", "old");
        write("deleted", "old");
        let commit = "-c user.name=a -c user.email=a@b -c commit.gpgsign=false commit -qm a";
        for args in ["init -q", "add .", commit] {
            assert!(succeeds(Command::new("git").current_dir(root).args(args.split(' '))));
        }
        let files = ["src/edited", "deleted", "untracked", "ignored"];
        for file in files {
            write(file, "new");
        }
        fs::remove_file(root.join("deleted")).unwrap();
        let copied = |commit| {
            let scratch = copy(root, commit)?;
            Ok(files.map(|it| fs::read_to_string(scratch.path().join(it)).unwrap_or_default()))
        };
        assert_eq!(copied(Some("none")), Err("cannot unpack commit none".to_owned()));
        assert_eq!(copied(Some("HEAD")).unwrap(), ["old", "old", "", ""]);
        assert_eq!(copied(None).unwrap(), ["new", "", "new", ""]);
    }
}
