//! Disk images, and whole-disk operations: wipe, swap and roll back.

use std::collections::BTreeMap;

use super::contents::FileContents;
use super::file::{FileClass, FileId};
use super::tree::Tree;
use super::volume::Volume;
use crate::stream::FaultId;
use crate::trace::Kind;

/// A point-in-time copy of a disk's contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    names: Tree,
    contents: BTreeMap<FileId, Vec<u8>>,
    /// Corrupted sectors, each with the fault that corrupted it.
    damaged: BTreeMap<FileId, BTreeMap<u64, FaultId>>,
}

impl Image {
    /// Returns the path and contents of each file.
    pub fn files(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let files = self.names.files.iter();
        files.filter_map(|(path, id)| Some((path.as_str(), self.contents.get(id)?.as_slice())))
    }

    /// Replaces the files in `class` with those from `other`, another image of the same disk.
    #[must_use]
    pub fn with_files_of(mut self, class: FileClass, other: &Image) -> Image {
        self.names.files.retain(|path, _| !class.covers(FileClass::of(path)));
        self.names.directories.extend(other.names.directories.iter().cloned());
        for (path, id) in
            other.names.files.iter().filter(|(path, _)| class.covers(FileClass::of(path)))
        {
            // A file may have moved to another class between the two images.
            let is_taken = self.names.files.values().any(|taken| taken == id);
            let ids = self.contents.keys().chain(other.contents.keys());
            let new =
                if is_taken { FileId(ids.map(|id| id.0).max().unwrap_or(0) + 1) } else { *id };
            self.names.files.insert(path.clone(), new);
            self.contents.insert(new, other.contents.get(id).cloned().unwrap_or_default());
        }
        self
    }

    /// Returns the total size of all files, in bytes.
    pub fn bytes(&self) -> u64 {
        self.contents.values().map(|bytes| bytes.len() as u64).sum()
    }
}

impl Volume {
    /// Returns the files with a durable entry in a directory, with their durable bytes, sorted by name.
    pub fn durable_files(&mut self, now_ns: u64, directory: &str) -> Vec<(&str, FileId, &[u8])> {
        self.settle(now_ns);
        let files = self.durable_names.files_in(directory);
        files.filter_map(|(name, id)| Some((name, id, &*self.files.get(&id)?.durable))).collect()
    }

    /// Returns the files in a directory as a process would read them, sorted by name.
    pub fn readable_files(&mut self, now_ns: u64, directory: &str) -> Vec<(&str, FileId, &[u8])> {
        self.settle(now_ns);
        let files = self.names.files_in(directory);
        files.filter_map(|(name, id)| Some((name, id, &*self.files.get(&id)?.cached))).collect()
    }

    /// Returns the durable contents: what would remain after a power loss that drops all unsynced data.
    pub fn image(&mut self, now_ns: u64) -> Image {
        self.settle(now_ns);
        let mut names = self.durable_names.clone();
        names.prune();
        let files = names.files.values();
        let contents = files
            .filter_map(|id| self.files.get(id).map(|contents| (*id, contents.durable.clone())))
            .collect();
        Image { names, contents, damaged: self.damaged() }
    }

    /// Replaces the disk's contents with `image` and makes them durable.
    pub fn roll_back(&mut self, now_ns: u64, image: &Image) {
        assert!(!self.running, "cannot roll back a disk while its process is running");
        let member = self.member;
        let line = format_args!("{member} disk set to {} files", image.contents.len());
        self.trace.record(now_ns, Some(member), Kind::Fault, line);
        self.changes += 1;
        self.barriers.clear();
        self.unsynced_names.clear();
        self.names = image.names.clone();
        self.durable_names = image.names.clone();
        self.files.clear();
        for (path, id) in &image.names.files {
            let mut contents = FileContents::new(FileClass::of(path));
            contents.durable = image.contents.get(id).cloned().unwrap_or_default();
            contents.cached.clone_from(&contents.durable);
            contents.damaged = image.damaged.get(id).cloned().unwrap_or_default();
            self.files.insert(*id, contents);
        }
        // An image of another disk may use file ids that this disk has not assigned yet.
        let highest = self.files.keys().next_back().map_or(0, |id| id.0);
        self.next_file = self.next_file.max(highest + 1);
    }

    /// Deletes the files and directories in `class`.
    pub fn lose(&mut self, now_ns: u64, class: FileClass) {
        assert!(!self.running, "cannot delete files from a disk while its process is running");
        self.settle(now_ns);
        let line = format_args!("{} disk loses {class:?}", self.member);
        self.trace.record(now_ns, Some(self.member), Kind::Fault, line);
        let mut image = self.flushed_image(now_ns);
        image.names.files.retain(|path, _| !class.covers(FileClass::of(path)));
        let directories = &mut image.names.directories;
        directories.retain(|path| !class.covers(FileClass::of(&format!("{path}/"))));
        let names = &image.names;
        image.contents.retain(|id, _| names.files.values().any(|named| named == id));
        self.roll_back(now_ns, &image);
    }

    /// Records that fault `id` replaced the disk's contents.
    pub(super) fn replaced(&mut self, id: FaultId) {
        self.effects.entry(id).or_default().disks_replaced += 1;
    }

    /// Returns whether this disk still has sectors that fault `id` corrupted.
    pub(super) fn is_damaged(&self, id: FaultId) -> bool {
        self.files.values().any(|contents| contents.damaged.values().any(|fault| *fault == id))
    }

    /// Erases the disk.
    pub fn wipe(&mut self, now_ns: u64) {
        self.roll_back(now_ns, &Image::default());
    }

    /// Flushes both page caches, then swaps the contents of the two disks.
    pub fn swap_contents(&mut self, now_ns: u64, other: &mut Volume) {
        let (mine, theirs) = (self.flushed_image(now_ns), other.flushed_image(now_ns));
        self.roll_back(now_ns, &theirs);
        other.roll_back(now_ns, &mine);
    }

    /// Returns the contents that the disk would have after flushing all unsynced changes.
    pub(super) fn flushed_image(&mut self, now_ns: u64) -> Image {
        self.settle(now_ns);
        let names = self.names.clone();
        let files = names.files.values();
        let contents = files
            .filter_map(|id| self.files.get(id).map(|contents| (*id, contents.cached.clone())))
            .collect();
        Image { names, contents, damaged: self.damaged() }
    }

    fn damaged(&self) -> BTreeMap<FileId, BTreeMap<u64, FaultId>> {
        let damaged = self.files.iter().filter(|(_, contents)| !contents.damaged.is_empty());
        damaged.map(|(id, contents)| (*id, contents.damaged.clone())).collect()
    }
}
