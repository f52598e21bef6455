//! What a disk notices of the care that its process takes. No power loss has to strike for that.

use super::file::{FileClass, FileId};
use super::names::NameChange;
use super::volume::Volume;

impl Volume {
    /// Notes whether the cache is ahead of the medium, the first time that a process opens `path` for storage jobs.
    pub(super) fn opens_for_jobs(&mut self, now_ns: u64, path: &str, file: FileId) {
        self.settle(now_ns);
        let contents = self.files.get(&file);
        let is_ahead = contents.is_some_and(|file| file.diverged || !file.unsynced.is_empty());
        self.opened_ahead.entry(path.to_owned()).or_insert(is_ahead);
    }

    /// Counts a read that goes past the cache to the medium of a log.
    pub(super) fn count_read_back(&mut self, file: FileId) {
        let contents = self.files.get(&file);
        let is_back = contents.is_some_and(|file| file.class == FileClass::Wal && file.forgotten);
        self.reads_back += u64::from(is_back);
    }

    /// How often a file of the log was read after the cache had given up that file.
    pub fn reads_back(&self) -> u64 {
        self.reads_back
    }

    /// Whether this process began its storage jobs on bytes of `path` that only the cache had.
    pub fn builds_on_cache(&self, path: &str) -> bool {
        !self.has_ever_lied() && self.opened_ahead.get(path) == Some(&true)
    }

    /// How many removals of files whose paths end in `suffix` wait for a sync of their directory. A rename counts.
    pub fn unsynced_removals(&mut self, now_ns: u64, suffix: &str) -> usize {
        self.settle(now_ns);
        if self.has_ever_lied() {
            return 0;
        }
        let changes = self.unsynced_names.iter().map(|op| &op.change);
        let is_removal = |change: &&NameChange| match change {
            NameChange::Remove { path } | NameChange::Rename { from: path, .. } => {
                path.ends_with(suffix)
            }
            NameChange::Create { .. } | NameChange::Directory { .. } => false,
        };
        changes.filter(is_removal).count()
    }

    /// A process is not to blame for what a sync has left undone.
    fn has_ever_lied(&self) -> bool {
        self.effects.values().any(|effect| effect.syncs_ignored > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{FAULT, Story};
    use super::super::{Caller, DiskFault, IoMode};
    use super::*;

    fn caller(story: &Story) -> Caller {
        Caller { now_ns: story.now, incarnation: story.disk.incarnation, mode: IoMode::Waiting }
    }

    fn with_a_log() -> (Story, FileId) {
        let mut story = Story::new(1);
        story.disk.create_dir(caller(&story), "wal").result.unwrap();
        let file = story.open("wal/1.wal");
        (story, file)
    }

    #[test]
    fn only_a_read_past_the_cache_is_a_read_back() {
        let (mut story, file) = with_a_log();
        for (forgets, count) in [(false, 0), (true, 1), (false, 1)] {
            story.write(file, 0, b"v").unwrap();
            story.sync(file).unwrap();
            if forgets {
                story.disk.forget_cached(caller(&story), file).unwrap();
            }
            story.disk.read(caller(&story), file, 0, 1).result.unwrap();
            assert_eq!(story.disk.reads_back(), count);
        }
    }

    #[test]
    fn a_removal_waits_for_a_sync_of_its_directory() {
        let (mut story, _) = with_a_log();
        story.disk.remove(caller(&story), "wal/1.wal").result.unwrap();
        assert_eq!(story.disk.unsynced_removals(story.now, ".wal"), 1);
        story.sync_dir("wal");
        assert_eq!(story.disk.unsynced_removals(story.now, ".wal"), 0);
    }

    #[test]
    fn unsynced_bytes_count_unless_a_sync_has_lied() {
        let mut story = Story::new(1);
        let file = story.open("state");
        story.write(file, 0, b"u").unwrap();
        story.disk.opens_for_jobs(story.now, "state", file);
        assert!(story.disk.builds_on_cache("state"));
        story.disk.inject(story.now, FAULT, DiskFault::LyingSync { class: FileClass::Any });
        story.sync(file).unwrap();
        assert!(!story.disk.builds_on_cache("state"));
    }
}
