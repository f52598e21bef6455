//! Decides what a path refers to, and reports the metadata of files.

use mettle_world::clock::WALL_START_NS;
use mettle_world::disk::Entry;

use super::descriptor::Kind;
use super::file::Content;
use super::{Outcome, Sys, errno, escape};
use crate::raw::{Arg, zeroed};

/// Where each machine's simulated disk is mounted. It is also the working directory.
pub const DATA_DIR: &str = "/data";

/// Paths that describe the real machine. They do not exist in the simulation, and libraries then use their defaults.
const HIDDEN: [&str; 7] = [
    "/proc",
    "/sys",
    "/etc",
    "/usr/share/zoneinfo",
    "/usr/share/locale",
    "/usr/lib/locale",
    "/usr/lib/debug",
];
/// The libraries whose symbols a program reads to print a backtrace. They are hidden too.
const LIBRARIES: [&str; 3] = ["/libc.so.6", "/libgcc_s.so.1", "/libstdc++.so.6"];

const BLOCK_BYTES: u64 = 4096;
/// The capacity that every disk reports, in blocks.
const BLOCKS: u64 = (1 << 40) / BLOCK_BYTES;

/// What a path refers to.
pub(super) enum Place {
    /// A path on the simulated disk, relative to its root.
    Disk(String),
    /// A real path that the test has allowed for reading.
    Readable(String),
    /// `/`.
    Root,
    Null,
    Random,
}

/// The part of a file's metadata that varies.
#[derive(Clone, Copy)]
struct Metadata {
    mode: u32,
    inode: u64,
    size: u64,
}

const DEVICE: Metadata = Metadata { mode: libc::S_IFCHR | 0o666, inode: 1, size: 0 };
const DIRECTORY: Metadata = Metadata { mode: libc::S_IFDIR | 0o755, inode: 1, size: BLOCK_BYTES };

/// Returns `path` as an absolute path without `.`, `..` or repeated slashes. The root is the empty string.
pub(super) fn normal(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            name => parts.push(name),
        }
    }
    parts.iter().flat_map(|part| ["/", part]).collect()
}

/// Returns the rest of `path` if it is `directory` or lies in it.
fn within<'p>(path: &'p str, directory: &str) -> Option<&'p str> {
    let rest = path.strip_prefix(directory)?;
    if rest.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

fn is_hidden(path: &str) -> bool {
    HIDDEN.iter().any(|hidden| within(path, hidden).is_some())
        || LIBRARIES.iter().any(|name| path.ends_with(name))
}

pub(super) fn getcwd(buffer: Arg, len: usize) -> Outcome {
    if len <= DATA_DIR.len() {
        return errno(libc::ERANGE);
    }
    buffer.write_bytes(&[DATA_DIR.as_bytes(), &[0]].concat())?;
    Ok(DATA_DIR.len() + 1)
}

impl Sys {
    /// Resolves the path argument of `call`, which is relative to the descriptor `directory`.
    pub(super) fn place(&mut self, call: &str, directory: i32, path: Arg) -> Outcome<Place> {
        let path = match path.string()? {
            path if path.is_empty() => {
                // A backtrace tries this path if /proc does not name the program.
                self.is_free = true;
                return errno(libc::ENOENT);
            }
            path if path.starts_with('/') => normal(&path),
            path if directory == libc::AT_FDCWD => normal(&format!("{DATA_DIR}/{path}")),
            path => match self.kind(directory)? {
                Kind::Directory(directory) => {
                    normal(&format!("{DATA_DIR}/{}/{path}", directory.path))
                }
                _ => return errno(libc::ENOTDIR),
            },
        };
        match (path.as_str(), within(&path, DATA_DIR)) {
            _ if self.readable.iter().any(|it| within(&path, it).is_some()) => {
                Ok(Place::Readable(path))
            }
            (_, Some(_)) if self.host().member().is_none() => {
                escape(format!("{call}: {path}: a client has no disk"))
            }
            (_, Some(inside)) => Ok(Place::Disk(inside.to_owned())),
            ("", _) => Ok(Place::Root),
            ("/dev/null", _) => Ok(Place::Null),
            ("/dev/urandom" | "/dev/random", _) => Ok(Place::Random),
            _ if is_hidden(&path) => {
                // A thread that prints a backtrace holds a lock that the simulator needs for its own.
                self.is_free = true;
                errno(libc::ENOENT)
            }
            _ => escape(format!(
                "{call}: {path} is a real file: use a path in {DATA_DIR}, or allow the test to read this one"
            )),
        }
    }

    /// Resolves a path that `call` changes. Only the simulated disk can be changed.
    pub(super) fn disk_path(&mut self, call: &str, directory: i32, path: Arg) -> Outcome<String> {
        match self.place(call, directory, path)? {
            Place::Disk(path) => Ok(path),
            Place::Readable(path) => {
                escape(format!("{call}: {path} is a real file, which may only be read"))
            }
            Place::Root | Place::Null | Place::Random => errno(libc::EROFS),
        }
    }

    fn metadata_at(&mut self, directory: i32, path: Arg, flags: i32) -> Outcome<Metadata> {
        if flags & libc::AT_EMPTY_PATH != 0 && (path == Arg::NULL || path.string()?.is_empty()) {
            return self.metadata_of(directory);
        }
        match self.place("stat", directory, path)? {
            Place::Disk(path) => match self.entry(&path) {
                Some(Entry::File(file)) => self.file_metadata(&Content::Disk(file)),
                Some(Entry::Directory) => Ok(DIRECTORY),
                None => errno(libc::ENOENT),
            },
            Place::Readable(path) => match std::fs::metadata(path)? {
                real if real.is_dir() => Ok(DIRECTORY),
                real => Ok(Metadata { mode: libc::S_IFREG | 0o444, inode: 1, size: real.len() }),
            },
            Place::Root => Ok(DIRECTORY),
            Place::Null | Place::Random => Ok(DEVICE),
        }
    }

    fn metadata_of(&mut self, fd: i32) -> Outcome<Metadata> {
        match self.kind(fd)? {
            Kind::File(file) => {
                let content = file.content.clone();
                self.file_metadata(&content)
            }
            Kind::Directory(_) => Ok(DIRECTORY),
            Kind::Tcp(_) | Kind::Udp(_) | Kind::Pipe(_) => {
                Ok(Metadata { mode: libc::S_IFSOCK | 0o666, ..DEVICE })
            }
            Kind::Null | Kind::Random | Kind::Epoll(_) | Kind::Counter(_) => Ok(DEVICE),
        }
    }

    fn file_metadata(&mut self, content: &Content) -> Outcome<Metadata> {
        let inode = match content {
            Content::Disk(file) => u64::from(file.0) + 1,
            Content::Real(_) => 1,
        };
        Ok(Metadata { mode: libc::S_IFREG | 0o644, inode, size: self.len(content)? })
    }

    /// Each process sees another device, because libraries keep statics that are keyed by device and inode.
    fn device(&self) -> u32 {
        self.process_id() as u32
    }

    fn write_stat(&self, Metadata { mode, inode, size }: Metadata, buffer: Arg) -> Outcome {
        let mut stat: libc::stat = zeroed();
        (stat.st_dev, stat.st_ino, stat.st_mode, stat.st_nlink) =
            (libc::makedev(0, self.device()), inode, mode, 1);
        (stat.st_size, stat.st_blocks, stat.st_blksize) =
            (size as i64, size.div_ceil(512) as i64, BLOCK_BYTES as _);
        stat.st_mtime = (WALL_START_NS / 1_000_000_000) as i64;
        buffer.write(stat)?;
        Ok(0)
    }

    pub(super) fn fstat(&mut self, fd: i32, buffer: Arg) -> Outcome {
        let metadata = self.metadata_of(fd)?;
        self.write_stat(metadata, buffer)
    }

    pub(super) fn fstatat(
        &mut self,
        directory: i32,
        path: Arg,
        buffer: Arg,
        flags: i32,
    ) -> Outcome {
        let metadata = self.metadata_at(directory, path, flags)?;
        self.write_stat(metadata, buffer)
    }

    pub(super) fn statx(&mut self, directory: i32, path: Arg, flags: i32, buffer: Arg) -> Outcome {
        let Metadata { mode, inode, size } = self.metadata_at(directory, path, flags)?;
        let mut stat: libc::statx = zeroed();
        (stat.stx_mask, stat.stx_dev_minor, stat.stx_ino) =
            (libc::STATX_BASIC_STATS, self.device(), inode);
        (stat.stx_mode, stat.stx_nlink, stat.stx_size) = (mode as u16, 1, size);
        (stat.stx_blocks, stat.stx_blksize) = (size.div_ceil(512), BLOCK_BYTES as u32);
        stat.stx_mtime.tv_sec = (WALL_START_NS / 1_000_000_000) as i64;
        buffer.write(stat)?;
        Ok(0)
    }

    pub(super) fn access(&mut self, directory: i32, path: Arg) -> Outcome {
        self.metadata_at(directory, path, 0).map(|_| 0)
    }

    pub(super) fn statfs(&mut self, path: Arg, buffer: Arg) -> Outcome {
        self.access(libc::AT_FDCWD, path).and_then(|_| write_statfs(buffer))
    }

    pub(super) fn fstatfs(&mut self, fd: i32, buffer: Arg) -> Outcome {
        self.object(fd).and_then(|_| write_statfs(buffer))
    }
}

fn write_statfs(buffer: Arg) -> Outcome {
    let mut stat: libc::statfs = zeroed();
    (stat.f_type, stat.f_namelen) = (libc::EXT4_SUPER_MAGIC, 255);
    (stat.f_bsize, stat.f_frsize) = (BLOCK_BYTES as i64, BLOCK_BYTES as i64);
    (stat.f_blocks, stat.f_bfree, stat.f_bavail) = (BLOCKS, BLOCKS, BLOCKS);
    buffer.write(stat)?;
    Ok(0)
}
