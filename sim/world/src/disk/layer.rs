//! Changes that belong to a container's runtime, and not to its programs. They are durable at once, and meet no fault.

use super::contents::FileContents;
use super::file::{FileClass, FileId};
use super::image::{Image, Stored};
use super::inode::Access;
use super::name::{Name, decode};
use super::namespace::NewFile;
use super::tree::split;
use super::volume::{Flavor, Volume};

/// Returns the rest of `path`, with its leading slash, if it is `directory` or lies in it.
fn rest<'p>(path: &'p str, directory: &str) -> Option<&'p str> {
    path.strip_prefix(directory).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Volume {
    /// Adds a file under a name that no program has used, in a directory that is durable.
    pub fn add_durable(
        &mut self,
        name: &Name,
        new: NewFile<'_>,
        access: Access,
        bytes: &[u8],
    ) -> FileId {
        let file = self.next_id(new == NewFile::Directory);
        let contents = self.add_file(file, FileClass::State, access);
        if let NewFile::Symlink(target) = new {
            contents.inode.target = Some(target.to_vec());
        }
        if !bytes.is_empty() {
            contents.cached.write(0, bytes);
            contents.durable = contents.cached.clone();
        }
        self.names.insert(name, file);
        if self.flavor != Flavor::Memory {
            self.durable_names.insert(name, file);
        }
        self.relabel(file);
        self.changes += 1;
        file
    }

    /// Returns the entries of a directory.
    pub fn entries(&self, directory: FileId) -> Vec<(Vec<u8>, FileId)> {
        self.names.children(directory).map(|(name, file)| (decode(name), file)).collect()
    }

    /// Copies the directory `from` of another disk over the directory `to` of this volume, which is in memory.
    pub fn copy_directory(&mut self, other: &Image, from: &str, to: &str) -> std::io::Result<()> {
        let files =
            other.files.iter().filter_map(|(path, id)| Some((path, other.contents.get(id)?)));
        let directories = other.directories.iter().map(|it| (it, true));
        for ((path, stored), is_directory) in directories.chain(files.map(|it| (it, false))) {
            let Some(path) = rest(path, from).map(|rest| format!("{to}{rest}")) else { continue };
            let file = if is_directory {
                self.make_directories(0, &path)?
            } else {
                let (parent, text) = split(&path);
                let name = Name { directory: self.make_directories(0, parent)?, text: text.into() };
                self.add_durable(&name, NewFile::Regular, Access::default(), &[])
            };
            let Stored { data, inode } = stored.clone();
            self.files
                .insert(file, FileContents { inode, ..FileContents::new(FileClass::State, data) });
        }
        Ok(())
    }

    /// Deletes all but these directories and their parents, for a process that has not used the disk yet.
    pub fn keep_only(&mut self, now_ns: u64, directories: &[&str]) {
        let is_kept = |path: &str| {
            directories.iter().any(|kept| rest(path, kept).or(rest(kept, path)).is_some())
        };
        let mut image = self.flushed_image(now_ns);
        image.files.retain(|path, _| is_kept(path));
        image.directories.retain(|path, _| is_kept(path));
        let is_running = std::mem::take(&mut self.running);
        self.roll_back(now_ns, &image);
        self.running = is_running;
    }
}
