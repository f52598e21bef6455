//! A real directory that stands for a root. Its links are followed here, so that none leads out of it.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Component, Path, PathBuf};

/// The most links in one path, as on Linux.
const LINKS_MAX: u32 = 40;

/// Returns a relative path without `.` or `..`. As at a root, a leading `..` has no effect.
pub fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => normal.push(name),
            Component::ParentDir => drop(normal.pop()),
            _ => {}
        }
    }
    normal
}

pub(crate) struct Tree(PathBuf);

impl Tree {
    pub(crate) fn new(root: PathBuf) -> Tree {
        Tree(root)
    }

    /// Returns the relative path without links that `path` leads to. It need not exist.
    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let reversed = |path: &Path| path.iter().rev().map(ToOwned::to_owned).collect::<Vec<_>>();
        let mut pending = reversed(path);
        let mut resolved = PathBuf::new();
        let mut links = 0;
        while let Some(name) = pending.pop() {
            match name.as_encoded_bytes() {
                b"/" => resolved.clear(),
                b"." => {}
                b".." => drop(resolved.pop()),
                _ => match fs::read_link(self.0.join(&resolved).join(&name)) {
                    Ok(_) if links == LINKS_MAX => {
                        return Err(io::Error::other("its links form a loop"));
                    }
                    Ok(target) => {
                        links += 1;
                        pending.extend(reversed(&target));
                    }
                    Err(_) => resolved.push(name),
                },
            }
        }
        Ok(resolved)
    }

    /// Returns the absolute path without links that a program would reach by `path`.
    pub(crate) fn simulated(&self, path: &Path) -> io::Result<String> {
        Ok(format!("/{}", self.resolve(path)?.to_string_lossy()))
    }

    /// Returns the absolute path that stands for a real one in the tree.
    pub(crate) fn simulated_of(&self, real: &Path) -> String {
        format!("/{}", real.strip_prefix(&self.0).unwrap_or(real).to_string_lossy())
    }

    /// Returns the real path of what `path` leads to.
    pub(crate) fn real(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(self.0.join(self.resolve(path)?))
    }

    /// Like [`Tree::real`], but does not follow a link at the end.
    pub(crate) fn real_entry(&self, path: &Path) -> io::Result<PathBuf> {
        let path = normalize(path);
        Ok(self.real(path.parent().unwrap_or(&path))?.join(path.file_name().unwrap_or_default()))
    }

    pub(crate) fn open(&self, path: &Path) -> io::Result<File> {
        let real = self.real(path)?;
        // Opening a named pipe would block.
        if real.is_file() { File::open(real) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    pub(crate) fn read(&self, path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open(path)?.take(bytes_max).read_to_end(&mut bytes).map(|_| bytes)
    }
}
