//! The system calls on files. `mettle_world::disk` stores the files, and decides what is durable.
//!
//! A call takes its whole effect first, and then waits for the disk. So other threads see it as atomic.
//!
//! | module | purpose |
//! |---|---|
//! | `mount`, `path` | the file systems of a host, and path resolution |
//! | `outside`, `generated` | the read-only files around those, and among them `/proc`, `/sys` and `/dev` |
//! | `root`, `overlay`, `container` | changes to those files, where the root is writable |
//! | `initial`, `executable` | the first files of a disk, and the programs that `exec` finds |
//! | `open`, `directory`, `metadata` | open files, names, and `stat` |
//! | `file`, `growth`, `resize`, `copy`, `mapping`, `mirror` | the contents of files |
//! | `sync`, `lock`, `inotify` | durability, advisory locks, and notices of changes |
#![allow(
    clippy::many_single_char_names,
    reason = "the six arguments mean something else in each call"
)]

mod container;
mod copy;
mod directory;
mod executable;
mod file;
mod generated;
mod growth;
mod initial;
mod inotify;
mod lock;
mod mapping;
mod metadata;
mod mirror;
mod mount;
mod open;
mod outside;
mod overlay;
mod path;
mod resize;
mod root;
mod sync;

use std::collections::{BTreeMap, BTreeSet};

use super::descriptor::ObjectId;
use super::process::ThreadId;
use super::{Outcome, Sys};
use crate::raw::Call;
pub use executable::Executable;
pub use initial::InitialFile;
pub(super) use inotify::Inotify;
pub(super) use mapping::real;
pub use mount::{DATA_DIR, ETC_DIR};
pub(super) use mount::{Mounts, Node};
pub(super) use open::File;
pub use root::{Prepared, Root};

/// The same on all architectures, but `libc` does not have it for each.
const SYS_FCHMODAT2: libc::c_long = 452;

/// What a process holds besides its descriptors.
#[derive(Clone, Default)]
pub(super) struct ProcessFiles {
    /// The working directory, if it was changed.
    directory: Option<path::Place>,
    /// The root directory, if it was changed.
    root: Option<path::Place>,
}

impl ProcessFiles {
    /// Returns the state of a process that starts in the root directory.
    pub(super) fn in_root() -> ProcessFiles {
        ProcessFiles { directory: Some(path::Place::Outside(String::new())), root: None }
    }

    /// Returns the directories that it keeps open.
    fn held(&self) -> impl Iterator<Item = Node> {
        self.directory.iter().chain(&self.root).filter_map(path::Place::node)
    }
}

/// What the processes of a host hold together.
#[derive(Default)]
pub(super) struct HostFiles {
    locks: Vec<lock::Lock>,
    /// The record lock that each thread waits for.
    awaited_locks: BTreeMap<ThreadId, lock::Lock>,
    inotifies: BTreeSet<ObjectId>,
    /// The last name of each removed file that is still open.
    unlinked: BTreeMap<Node, mettle_world::disk::Name>,
    /// The number of renames, which pairs the two events of each.
    renames: u32,
    growth: growth::Growth,
    /// `None` if the root is read-only.
    overlay: Option<Box<overlay::Overlay>>,
    mirrors: BTreeMap<Node, mapping::MappedFile>,
}

impl Sys<'_> {
    /// Serves the file calls that take no time.
    pub(super) fn cached_file_call(
        &mut self,
        Call { number, args: [a, b, c, d, e, _] }: Call,
    ) -> Option<Outcome> {
        let (fd, at) = (a.int(), (a.int(), b));
        Some(match number {
            libc::SYS_fstat => self.fstat(fd, b),
            libc::SYS_newfstatat => self.fstatat(at, c, d.int()),
            libc::SYS_statx => self.statx(at, c.int(), d.int() as u32, e),
            libc::SYS_statfs => {
                self.find((libc::AT_FDCWD, a), 0).and_then(|it| self.statfs(&it, b))
            }
            libc::SYS_fstatfs => self.place_of(fd).and_then(|it| self.statfs(&it, b)),
            libc::SYS_faccessat => self.access(at, c.int(), 0),
            libc::SYS_faccessat2 => self.access(at, c.int(), d.int()),
            libc::SYS_readlinkat => self.readlink(at, c, d.int()),
            libc::SYS_utimensat => self.utimensat(at, c, d.int()),
            libc::SYS_getcwd => self.getcwd(a, b.size()),
            libc::SYS_chdir => self.find((libc::AT_FDCWD, a), 0).and_then(|it| self.chdir(it)),
            libc::SYS_chroot if self.is_isolated() => {
                self.find((libc::AT_FDCWD, a), 0).and_then(|it| self.chroot(it))
            }
            libc::SYS_fchdir => self.place_of(fd).and_then(|it| self.chdir(it)),
            libc::SYS_lseek => self.lseek(fd, b.long(), c.int()),
            libc::SYS_flock => self.flock(fd, b.int()),
            libc::SYS_readahead => self.readahead(fd),
            libc::SYS_fadvise64 => self.fadvise(fd, c.long(), d.int()),
            _ => return None,
        })
    }

    pub(super) fn file_call(&mut self, call: Call) -> Option<Outcome> {
        let [a, b, c, d, e, f] = call.args;
        let (fd, at) = (a.int(), (a.int(), b));
        Some(match call.number {
            libc::SYS_openat => self.open(at, c.int(), d),
            libc::SYS_memfd_create => self.memfd_create(b.int() as u32),
            libc::SYS_fsync | libc::SYS_fdatasync => self.fsync(fd),
            libc::SYS_sync => self.sync_disk(false),
            libc::SYS_syncfs => self.syncfs(fd),
            libc::SYS_sync_file_range => self.sync_file_range(fd, b.long(), c.long(), d.int()),
            libc::SYS_truncate => self.truncate(a, b.long()),
            libc::SYS_ftruncate => self.ftruncate(fd, b.long()),
            libc::SYS_fallocate => self.fallocate(fd, b.int(), c.long(), d.long()),
            libc::SYS_mmap => self.mmap(call),
            libc::SYS_msync => self.msync(call),
            libc::SYS_mkdirat => self.mkdir(at, c),
            libc::SYS_mknodat => self.mknod(at, c.int()),
            libc::SYS_inotify_init1 => self.inotify_init(a.int()),
            libc::SYS_inotify_add_watch => self.add_watch(fd, b, c.int() as u32),
            libc::SYS_inotify_rm_watch => self.remove_watch(fd, b.int()),
            libc::SYS_symlinkat => self.symlink(a, (b.int(), c)),
            libc::SYS_linkat => self.link(at, (c.int(), d), e.int()),
            libc::SYS_unlinkat => self.unlink(at, c.int()),
            libc::SYS_renameat => self.rename(at, (c.int(), d), 0),
            libc::SYS_renameat2 => self.rename(at, (c.int(), d), e.int() as u32),
            libc::SYS_getdents64 => self.getdents(fd, b, c.int() as u32 as usize),
            libc::SYS_fchmod => self.opened(fd).and_then(|it| self.chmod(&it.place, b)),
            libc::SYS_fchmodat => self.find(at, 0).and_then(|it| self.chmod(&it, c)),
            SYS_FCHMODAT2 => self.find(at, d.int()).and_then(|it| self.chmod(&it, c)),
            libc::SYS_fchown => self.opened(fd).and_then(|it| self.chown(&it.place, [b, c])),
            libc::SYS_fchownat => self.find(at, e.int()).and_then(|it| self.chown(&it, [c, d])),
            libc::SYS_copy_file_range => {
                self.copy_file_range((fd, b), (c.int(), d), e.size(), f.int())
            }
            libc::SYS_sendfile => self.sendfile(fd, (b.int(), c), d.size()),
            _ => return None,
        })
    }

    /// Serves the older calls that only x86-64 has.
    #[cfg(target_arch = "x86_64")]
    pub(super) fn legacy_file_call(
        &mut self,
        Call { number, args: [a, b, c, ..] }: Call,
    ) -> Option<Outcome> {
        use libc::{AT_FDCWD, AT_SYMLINK_NOFOLLOW};
        let (first, second) = ((AT_FDCWD, a), (AT_FDCWD, b));
        Some(match number {
            libc::SYS_open => self.open(first, b.int(), c),
            libc::SYS_creat => self.open(first, libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, b),
            libc::SYS_stat => self.fstatat(first, b, 0),
            libc::SYS_lstat => self.fstatat(first, b, AT_SYMLINK_NOFOLLOW),
            libc::SYS_access => self.access(first, b.int(), 0),
            libc::SYS_chmod => self.find(first, 0).and_then(|it| self.chmod(&it, b)),
            libc::SYS_chown => self.find(first, 0).and_then(|it| self.chown(&it, [b, c])),
            libc::SYS_lchown => {
                self.find(first, AT_SYMLINK_NOFOLLOW).and_then(|it| self.chown(&it, [b, c]))
            }
            libc::SYS_readlink => self.readlink(first, b, c.int()),
            libc::SYS_mkdir => self.mkdir(first, b),
            libc::SYS_mknod => self.mknod(first, b.int()),
            libc::SYS_inotify_init => self.inotify_init(0),
            libc::SYS_symlink => self.symlink(a, second),
            libc::SYS_link => self.link(first, second, 0),
            libc::SYS_rmdir => self.unlink(first, libc::AT_REMOVEDIR),
            libc::SYS_unlink => self.unlink(first, 0),
            libc::SYS_rename => self.rename(first, second, 0),
            _ => return None,
        })
    }
}
