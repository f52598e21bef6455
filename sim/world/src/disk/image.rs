//! Disk images, and whole-disk operations: wipe, swap and roll back.

use std::collections::BTreeMap;

use super::contents::FileContents;
use super::data::Data;
use super::file::{FileClass, FileId};
use super::inode::Inode;
use super::name::Name;
use super::tree::{Tree, split};
use super::volume::{Flavor, Volume};
use crate::clock::WALL_START_NS;
use crate::stream::FaultId;
use crate::trace::Kind;

/// A point-in-time copy of a disk's contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    pub(super) files: BTreeMap<String, FileId>,
    pub(super) directories: BTreeMap<String, Stored>,
    pub(super) contents: BTreeMap<FileId, Stored>,
    /// Corrupted sectors, each with the fault that corrupted it.
    damaged: BTreeMap<FileId, BTreeMap<u64, FaultId>>,
    /// The class of each path in `files`.
    classes: BTreeMap<String, FileClass>,
}

/// A file or a directory in an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) data: Data,
    pub(super) inode: Inode,
}

impl Image {
    /// Returns the path and contents of each regular file. Holes take memory here.
    pub fn files(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let files = self
            .files
            .iter()
            .filter_map(|(path, id)| Some((path.as_str(), self.contents.get(id)?)));
        files
            .filter(|(_, it)| it.inode.target.is_none())
            .map(|(path, it)| (path, it.data.as_slice()))
    }

    /// Replaces the files in `class` with those from `other`, another image of the same disk.
    #[must_use]
    pub fn with_files_of(mut self, class: FileClass, other: &Image) -> Image {
        self.classes.retain(|_, own| !class.covers(*own));
        self.files.retain(|path, _| self.classes.contains_key(path));
        self.directories.extend(other.directories.clone());
        let mut linked = BTreeMap::new();
        for (path, id) in other.files.iter().filter(|(path, _)| class.covers(other.classes[*path]))
        {
            // A file may have moved to another class between the two images.
            let is_taken = self.files.values().any(|taken| taken == id);
            let ids = self.contents.keys().chain(other.contents.keys());
            let new =
                if is_taken { FileId(ids.map(|id| id.0).max().unwrap_or(0) + 1) } else { *id };
            let new = *linked.entry(id).or_insert(new);
            self.files.insert(path.clone(), new);
            self.classes.insert(path.clone(), other.classes[path]);
            self.contents.insert(new, other.contents.get(id).cloned().unwrap_or_default());
            self.damaged.remove(&new);
            self.damaged.extend(other.damaged.get(id).map(|sectors| (new, sectors.clone())));
        }
        self
    }

    /// Returns what `cp -a` makes of it at a simulated time: files that were created then.
    #[must_use]
    pub fn copied_at(mut self, now_ns: u64) -> Image {
        for stored in self.contents.values_mut() {
            stored.inode.times.created = (WALL_START_NS + now_ns).into();
        }
        self
    }

    /// Deletes a file.
    #[must_use]
    pub fn without(mut self, path: &str) -> Image {
        self.files.remove(path);
        self.classes.remove(path);
        self.contents.retain(|id, _| self.files.values().any(|named| named == id));
        self
    }

    /// Returns the total size of all files, in bytes.
    pub fn bytes(&self) -> u64 {
        self.contents.values().map(|stored| stored.data.len()).sum()
    }
}

impl Volume {
    /// Returns the files with a durable entry in a directory, with their durable bytes, sorted by name.
    pub fn durable_files(&mut self, now_ns: u64, directory: &str) -> Vec<(&str, FileId, &[u8])> {
        self.settle(now_ns);
        self.files_in(&self.durable_names, directory, |contents| &contents.durable)
    }

    /// Returns the files in a directory as a process would read them, sorted by name.
    pub fn readable_files(&mut self, now_ns: u64, directory: &str) -> Vec<(&str, FileId, &[u8])> {
        self.settle(now_ns);
        self.files_in(&self.names, directory, |contents| &contents.cached)
    }

    fn files_in<'a>(
        &'a self,
        tree: &'a Tree,
        path: &str,
        version: fn(&FileContents) -> &Data,
    ) -> Vec<(&'a str, FileId, &'a [u8])> {
        // The directory's own name need not be durable.
        let Some(directory) = tree.find(path).or_else(|| self.names.find(path)) else {
            return Vec::new();
        };
        let files = tree.children(directory).filter(|(_, id)| !id.is_directory());
        files
            .filter_map(|(name, id)| Some((name, id, version(self.files.get(&id)?).as_slice())))
            .collect()
    }

    /// Returns the durable contents: what would remain after a power loss that drops all unsynced data.
    pub fn image(&mut self, now_ns: u64) -> Image {
        self.settle(now_ns);
        self.image_of(&self.durable_names, |contents| &contents.durable)
    }

    fn image_of(&self, tree: &Tree, version: fn(&FileContents) -> &Data) -> Image {
        let mut image = Image { damaged: self.damaged(), ..Image::default() };
        for (path, id) in tree.paths() {
            let Some(contents) = self.files.get(&id) else { continue };
            let stored = Stored { data: version(contents).clone(), inode: contents.inode.clone() };
            if !contents.overwritten.is_empty() && stored.data != contents.cached {
                image.damaged.entry(id).or_default().extend(&contents.overwritten);
            }
            if id.is_directory() {
                image.directories.insert(path, stored);
            } else {
                image.classes.insert(path.clone(), (self.classify)(&path));
                image.files.insert(path, id);
                image.contents.insert(id, stored);
            }
        }
        image
    }

    /// Replaces the disk's contents with `image` and makes them durable.
    pub fn roll_back(&mut self, now_ns: u64, image: &Image) {
        assert!(!self.running, "cannot roll back a disk while its process is running");
        let member = self.member;
        let line = format_args!("{member} disk set to {} files", image.contents.len());
        self.trace.record(now_ns, Some(member), Kind::Fault, line);
        self.changes += 1;
        self.barriers.clear();
        // Rebuilding the tree is no operation, and previews key their draws by the count of those.
        let last_ordinal = self.last_ordinal;
        self.names = Tree::default();
        self.files.clear();
        self.add_root(0o755);
        let classify = self.classify;
        let restored = |path, Stored { data, inode }| FileContents {
            inode,
            ..FileContents::new(classify(path), data)
        };
        // Children come first, because creating them changes the timestamps of their parent.
        for (path, stored) in image.directories.iter().rev() {
            let id = self.make_directories(now_ns, path).expect("there is no file yet");
            self.files.insert(id, restored(path, stored.clone()));
        }
        for (path, id) in
            image.files.iter().filter(|(path, _)| !image.directories.contains_key(*path))
        {
            let (parent, text) = split(path);
            let directory =
                self.make_directories(now_ns, parent).expect("no file has the path of a directory");
            let mut contents = restored(path, image.contents.get(id).cloned().unwrap_or_default());
            contents.damaged = image.damaged.get(id).cloned().unwrap_or_default();
            self.names.insert(&Name { directory, text: text.to_owned() }, *id);
            self.files.insert(*id, contents);
        }
        self.last_ordinal = last_ordinal;
        self.unsynced_names.clear();
        self.durable_names = self.names.clone();
        if self.flavor != Flavor::Server {
            self.relabel(FileId::ROOT);
        }
        // An image of another disk may use file ids that this disk has not assigned yet.
        let highest = image.files.values().max().map_or(0, |id| id.0);
        self.next_file = self.next_file.max(highest + 1);
    }

    /// Replaces the disk's contents with a durable copy of `source`, for a process that has not used the disk yet. The
    /// root directory becomes private to `user`, unless that is root.
    pub fn install(&mut self, now_ns: u64, source: &Volume, user: u32) {
        let is_running = std::mem::take(&mut self.running);
        self.owner = (user != 0).then_some(user);
        self.roll_back(now_ns, &source.snapshot());
        self.running = is_running;
    }

    /// Deletes the files and directories in `class`.
    pub fn lose(&mut self, now_ns: u64, class: FileClass) {
        assert!(!self.running, "cannot delete files from a disk while its process is running");
        self.settle(now_ns);
        let line = format_args!("{} disk loses {class:?}", self.member);
        self.trace.record(now_ns, Some(self.member), Kind::Fault, line);
        let mut image = self.flushed_image(now_ns);
        image.files.retain(|path, _| !class.covers((self.classify)(path)));
        image.directories.retain(|path, _| !class.covers(self.class_within(path)));
        image.contents.retain(|id, _| image.files.values().any(|named| named == id));
        self.roll_back(now_ns, &image);
    }

    /// Records that fault `id` replaced the disk's contents.
    pub(super) fn replaced(&mut self, id: FaultId) {
        self.effects.entry(id).or_default().disks_replaced += 1;
    }

    /// Returns whether this disk still has sectors that fault `id` corrupted, in a file that is not set aside.
    pub(super) fn is_damaged(&self, id: FaultId) -> bool {
        self.files.iter().any(|(file, contents)| {
            contents.damaged.values().any(|fault| *fault == id) && !self.is_set_aside(*file)
        })
    }

    /// Erases the disk.
    pub fn wipe(&mut self, now_ns: u64) {
        self.roll_back(now_ns, &Image::default());
    }

    /// Flushes both page caches, then swaps the contents of the two disks.
    pub(crate) fn swap_contents(&mut self, now_ns: u64, other: &mut Volume) {
        let (mine, theirs) = (self.flushed_image(now_ns), other.flushed_image(now_ns));
        self.roll_back(now_ns, &theirs);
        other.roll_back(now_ns, &mine);
    }

    /// Returns the contents that the disk would have after flushing all unsynced changes.
    pub(super) fn flushed_image(&mut self, now_ns: u64) -> Image {
        self.settle(now_ns);
        self.snapshot()
    }

    pub(super) fn snapshot(&self) -> Image {
        self.image_of(&self.names, |contents| &contents.cached)
    }

    fn damaged(&self) -> BTreeMap<FileId, BTreeMap<u64, FaultId>> {
        let damaged = self.files.iter().filter(|(_, contents)| !contents.damaged.is_empty());
        damaged.map(|(id, contents)| (*id, contents.damaged.clone())).collect()
    }
}
