//! Keeps etcd from starting with an empty store in a data directory of this server.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// The subdirectory in which etcd keeps its data.
pub(crate) const MEMBER: &str = "member";

/// The contents of the guard file, which stands in the place of etcd's `member/` directory so that etcd cannot start.
const GUARD: &str = "\
This data directory belongs to mettled.
This file makes etcd fail to start here. Without it, etcd would serve an empty store.

To go back to etcd with the current data, stop mettled, run
  mettled snapshot save FILE --data-dir DIR
and restore FILE into a new directory with `etcdutl snapshot restore`.

If mettled took the directory over from etcd, etcd's files are in member.etcd/. To go back to them, without any later
write, stop mettled and run in this directory
  rm member && mv member.etcd member
";

/// Keeps etcd from starting in a data directory of this server.
pub fn keep_etcd_out(data_dir: &Path) {
    // A full disk must not keep the member from starting.
    if let Err(error) = guard(data_dir) {
        tracing::warn!(%error, "cannot create the file that keeps etcd from starting in the data directory");
    }
}

/// Creates a regular file where etcd expects its `member/` directory, so that etcd cannot start.
pub(crate) fn guard(data_dir: &Path) -> io::Result<()> {
    let path = data_dir.join(MEMBER);
    if path.is_file() {
        return Ok(());
    }
    if path.is_dir() {
        // Fails unless the directory is empty.
        fs::remove_dir(&path)?;
    }
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
    file.write_all(GUARD.as_bytes())?;
    file.sync_all()?;
    File::open(data_dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guard_file_is_created_unless_it_would_replace_data() {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path().join("dir");
        // Each case: an existing directory and file, and the contents of `member` afterwards.
        for (directory, file, expected) in [
            ("other", "other/db", Some(GUARD)),
            ("member", "other", Some(GUARD)),
            ("other", "member", Some("kept")),
            ("member", "member/db", None),
        ] {
            fs::create_dir_all(dir.join(directory)).unwrap();
            fs::write(dir.join(file), "kept").unwrap();
            assert_eq!(guard(&dir).is_ok(), expected.is_some(), "{file}");
            assert_eq!(fs::read_to_string(dir.join(MEMBER)).ok().as_deref(), expected, "{file}");
            assert_eq!(fs::read_to_string(dir.join(file)).unwrap(), "kept");
            fs::remove_dir_all(&dir).unwrap();
        }
    }
}
