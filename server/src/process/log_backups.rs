//! Names, expires and compresses the backups of a rotated log file.
//!
//! As in etcd, a backup of `NAME.EXT` is `NAME-TIME.EXT`, or `NAME-TIME.EXT.gz`, and its age comes from its name.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use chrono::{Local, NaiveDateTime, TimeDelta, Utc};
use flate2::Compression;
use flate2::write::GzEncoder;

use crate::flags::Rotation;

const TIME_FORMAT: &str = "%Y-%m-%dT%H-%M-%S%.3f";

/// The backups of one log file, which are in the same directory.
#[derive(Clone)]
pub(super) struct Backups {
    /// The absolute path of the log file.
    pub(super) log: PathBuf,
    pub(super) rotation: Rotation,
}

impl Backups {
    /// Returns an unused path for a backup that is made now.
    pub(super) fn next_path(&self) -> PathBuf {
        let mut time = self.now();
        while self.path_at(time).exists() || compressed(&self.path_at(time)).exists() {
            time += TimeDelta::milliseconds(1);
        }
        self.path_at(time)
    }

    /// Removes the backups beyond the limits, and compresses the others. One that fails does not stop the rest.
    pub(super) fn clean_up(&self) -> io::Result<()> {
        let Rotation { days_max, backups_max, compresses, .. } = self.rotation;
        let (backups, now) = (self.list()?, self.now());
        let mut result = Ok(());
        // Oldest first, so that removals free space for compression.
        for (newer, (time, paths)) in backups.iter().rev().enumerate().rev() {
            let days = u64::try_from((now - *time).num_days()).unwrap_or(0);
            let plain = self.path_at(*time);
            if days_max.is_some_and(|max| days >= max)
                || backups_max.is_some_and(|max| newer as u64 >= max)
            {
                result = result.and(paths.iter().try_for_each(fs::remove_file));
            } else if compresses && paths.contains(&plain) {
                result = result.and(compress(&plain));
            }
        }
        result
    }

    /// Returns the files of each backup. An interrupted compression leaves two.
    fn list(&self) -> io::Result<BTreeMap<NaiveDateTime, Vec<PathBuf>>> {
        let mut backups = BTreeMap::<_, Vec<_>>::new();
        for entry in fs::read_dir(self.log.with_file_name(""))? {
            let path = entry?.path();
            if let Some(time) = self.time_of(&path) {
                backups.entry(time).or_default().push(path);
            }
        }
        Ok(backups)
    }

    /// Returns the time in `path`, if that is a backup of this log.
    fn time_of(&self, path: &Path) -> Option<NaiveDateTime> {
        let (name, stem) =
            (path.file_name()?.to_string_lossy(), self.log.file_stem()?.to_string_lossy());
        let rest = name.strip_prefix(&*stem)?.strip_prefix('-')?;
        let (time, _) = NaiveDateTime::parse_and_remainder(rest, TIME_FORMAT).ok()?;
        let plain = self.path_at(time);
        (path == plain || path == compressed(&plain)).then_some(time)
    }

    fn path_at(&self, time: NaiveDateTime) -> PathBuf {
        let mut name = self.log.file_stem().unwrap_or_default().to_owned();
        name.push(format!("-{}", time.format(TIME_FORMAT)));
        self.log.with_file_name(name).with_added_extension(self.log.extension().unwrap_or_default())
    }

    fn now(&self) -> NaiveDateTime {
        if self.rotation.is_local { Local::now().naive_local() } else { Utc::now().naive_utc() }
    }
}

fn compressed(path: &Path) -> PathBuf {
    path.with_added_extension("gz")
}

/// Replaces a file with its compressed form. The original stays until that is durable.
fn compress(path: &Path) -> io::Result<()> {
    let mut source = File::open(path)?;
    let target = super::log_file::append_to(&compressed(path))?;
    target.set_len(0)?;
    target.set_permissions(source.metadata()?.permissions())?;
    let mut encoder = GzEncoder::new(target, Compression::default());
    io::copy(&mut source, &mut encoder)?;
    encoder.finish()?.sync_all()?;
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_expire_by_age_or_count_and_the_rest_are_compressed() {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path().join("dir");
        let others = ["m.log", "m-2000-01-01T00-00-00.000.txt", "n-2000-01-01T00-00-00.000.log"];
        for (days_max, backups_max, compresses, expected) in [
            (None, None, false, [true, false, true, true]),
            (Some(3), Some(2), false, [true, false, true, true]),
            (Some(2), None, false, [true, false, false, false]),
            (None, Some(1), false, [true, false, false, false]),
            (None, None, true, [false, true, false, true]),
            (None, Some(1), true, [false, true, false, false]),
        ] {
            let rotation = Rotation { days_max, backups_max, compresses, ..Rotation::default() };
            let backups = Backups { log: dir.join("m.log"), rotation };
            let [new, old] =
                [1, 49].map(|hours| backups.path_at(backups.now() - TimeDelta::hours(hours)));
            let (new_gz, old_gz) = (compressed(&new), compressed(&old));
            let others = others.map(|name| dir.join(name));
            fs::create_dir_all(&dir).unwrap();
            // The old backup has two files, as after an interrupted compression.
            for path in others.iter().chain([&new, &old, &old_gz]) {
                fs::write(path, "a line").unwrap();
            }
            backups.clean_up().unwrap();
            assert_eq!(
                [new, new_gz, old, old_gz].map(|path| path.exists()),
                expected,
                "{rotation:?}"
            );
            assert!(others.iter().all(|path| path.exists()), "{rotation:?}");
            fs::remove_dir_all(&dir).unwrap();
        }
    }
}
