//! Observes a process's I/O to detect, without a power loss, that it skips a sync or does not read its WAL back.

use super::file::{FileClass, FileId};
use super::volume::Volume;

impl Volume {
    /// Records whether `path` has non-durable bytes when a process first opens it for storage jobs.
    #[cfg(feature = "platform")]
    pub(super) fn opens_for_jobs(&mut self, now_ns: u64, path: &str, file: FileId) {
        self.settle(now_ns);
        let contents = self.files.get(&file);
        let is_ahead = contents.is_some_and(|file| file.diverged || !file.unsynced.is_empty());
        self.opened_ahead.entry(path.to_owned()).or_insert(is_ahead);
    }

    /// Counts the read if it is a WAL read that bypasses the page cache.
    pub(super) fn count_read_back(&mut self, file: FileId) {
        let contents = self.files.get(&file);
        let is_back = contents.is_some_and(|file| file.class == FileClass::Wal && file.forgotten);
        self.reads_back += u64::from(is_back);
    }

    /// Returns the number of WAL reads made after the file was evicted from the page cache.
    pub fn reads_back(&self) -> u64 {
        self.reads_back
    }

    /// Returns whether `path` had bytes that were only in the page cache when this process opened it for storage jobs.
    pub fn builds_on_cache(&self, path: &str) -> bool {
        !self.has_ever_lied() && self.opened_ahead.get(path) == Some(&true)
    }

    /// Counts removals and renames of paths ending in `suffix` whose directory has not been synced yet.
    pub fn unsynced_removals(&mut self, now_ns: u64, suffix: &str) -> usize {
        self.settle(now_ns);
        if self.has_ever_lied() {
            return 0;
        }
        let sources = self.unsynced_names.iter().filter_map(|op| op.change.source());
        sources.filter(|name| self.known_path(name).ends_with(suffix)).count()
    }

    /// Returns whether a fault ever ignored a sync. If so, unsynced data is not the process's bug.
    fn has_ever_lied(&self) -> bool {
        self.effects.values().any(|effect| effect.syncs_ignored > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{FAULT, Fixture};
    use super::super::{Caller, DiskFault, IoMode};
    use super::*;

    fn caller(fixture: &Fixture) -> Caller {
        Caller { now_ns: fixture.now, incarnation: fixture.disk.incarnation, mode: IoMode::Waiting }
    }

    fn with_a_log() -> (Fixture, FileId) {
        let mut fixture = Fixture::new(1);
        fixture.disk.create_dir(caller(&fixture), "wal").result.unwrap();
        let file = fixture.open("wal/1.wal");
        (fixture, file)
    }

    #[test]
    fn only_a_read_past_the_cache_is_a_read_back() {
        let (mut fixture, file) = with_a_log();
        for (forgets, count) in [(false, 0), (true, 1), (false, 1)] {
            fixture.write(file, 0, b"v").unwrap();
            fixture.sync(file).unwrap();
            if forgets {
                fixture.disk.forget_cached(caller(&fixture), file).unwrap();
            }
            fixture.disk.read(caller(&fixture), file, 0, 1).result.unwrap();
            assert_eq!(fixture.disk.reads_back(), count);
        }
    }

    #[test]
    fn a_removal_waits_for_a_sync_of_its_directory() {
        let (mut fixture, _) = with_a_log();
        fixture.disk.remove(caller(&fixture), "wal/1.wal").result.unwrap();
        assert_eq!(fixture.disk.unsynced_removals(fixture.now, ".wal"), 1);
        fixture.sync_dir("wal");
        assert_eq!(fixture.disk.unsynced_removals(fixture.now, ".wal"), 0);
    }

    #[test]
    fn unsynced_bytes_count_unless_a_sync_has_lied() {
        let mut fixture = Fixture::new(1);
        let file = fixture.open("state");
        fixture.write(file, 0, b"u").unwrap();
        fixture.disk.opens_for_jobs(fixture.now, "state", file);
        assert!(fixture.disk.builds_on_cache("state"));
        fixture.disk.inject(fixture.now, FAULT, DiskFault::LyingSync { class: FileClass::Any });
        fixture.sync(file).unwrap();
        assert!(!fixture.disk.builds_on_cache("state"));
    }
}
