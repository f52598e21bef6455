//! Where a member keeps its files, going by `--data-dir` and `--wal-dir`.
#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs start executables"))]

use std::path::{Component, Path, PathBuf};

use mettle_world::disk::{FileClass, MOUNT_POINT};

use super::Programs;

/// A member's directories, relative to the mount point of its disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    data: PathBuf,
    wal: PathBuf,
}

impl Layout {
    /// Fails for a directory that is not on the simulated disk.
    pub(super) fn of(programs: &Programs) -> Result<Layout, String> {
        let directory = |flag| {
            let path = programs.setting(flag).filter(|path| !path.is_empty());
            let outside = |path| format!("--{flag} is {path}, which is not on the member's disk");
            path.map(|path| on_disk(path).ok_or_else(|| outside(path))).transpose()
        };
        let data = directory("data-dir")?.unwrap_or_default();
        let wal = directory("wal-dir")?.unwrap_or_else(|| data.join("member/wal"));
        Ok(Layout { data, wal })
    }

    pub(super) fn wal_directory(&self) -> &str {
        self.wal.to_str().expect("it is made from text")
    }

    /// Returns the path of something in the data directory.
    pub(super) fn in_data(&self, path: &str) -> String {
        self.data.join(path).display().to_string()
    }

    /// Returns the flags with which `snapshot restore` writes to the same places.
    pub(super) fn restore_flags(&self) -> Vec<String> {
        let flag = |name, path: &Path| {
            let absolute: PathBuf = Path::new(MOUNT_POINT).join(path).components().collect();
            format!("--{name}={}", absolute.display())
        };
        let is_wal_apart = self.wal != self.data.join("member/wal");
        let wal = is_wal_apart.then(|| flag("wal-dir", &self.wal));
        [flag("data-dir", &self.data)].into_iter().chain(wal).collect()
    }

    /// Returns the class of a file, which decides the faults that affect it.
    pub(super) fn classify(&self, path: &str) -> FileClass {
        let strip = |directory: &Path| match directory.to_str()? {
            "" => Some(path),
            directory => path.strip_prefix(directory)?.strip_prefix('/'),
        };
        match strip(&self.data).unwrap_or(path) {
            "member/snap/db" => FileClass::State,
            _ if strip(&self.wal).is_some() => FileClass::Wal,
            path => FileClass::of(path.trim_start_matches("member/")),
        }
    }
}

/// Resolves a path as a member does, whose working directory is the mount point.
fn on_disk(path: &str) -> Option<PathBuf> {
    let mut absolute = PathBuf::new();
    for part in Path::new(MOUNT_POINT).join(path).components() {
        match part {
            Component::ParentDir => drop(absolute.pop()),
            part => absolute.push(part),
        }
    }
    absolute.strip_prefix(MOUNT_POINT).ok().map(Path::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(flags: &str) -> Result<Layout, String> {
        let server_flag = flags.split(' ').map(str::to_owned).collect();
        Layout::of(&Programs { server_flag, ..Programs::default() })
    }

    #[test]
    fn the_classes_of_files_follow_the_flags() {
        let usual = layout("--debug").unwrap();
        assert_eq!(usual.classify("member/wal/0.wal"), FileClass::Wal);
        assert_eq!(usual.restore_flags(), ["--data-dir=/data"]);
        let moved = layout("--data-dir=/data/snappy/ --wal-dir log").unwrap();
        let classes = ["log/0.tmp", "snappy/member/snap/db", "snappy/member/snap/1.snap"];
        let expected = [FileClass::Wal, FileClass::State, FileClass::Snapshot];
        assert_eq!(classes.map(|path| moved.classify(path)), expected);
        assert_eq!(moved.restore_flags(), ["--data-dir=/data/snappy", "--wal-dir=/data/log"]);
    }

    #[test]
    fn a_directory_off_the_disk_is_refused() {
        for flag in ["--wal-dir=/var/wal", "--data-dir=../tmp", "--wal-dir=/database"] {
            assert!(layout(flag).unwrap_err().contains("not on the member's disk"), "{flag}");
        }
    }
}
