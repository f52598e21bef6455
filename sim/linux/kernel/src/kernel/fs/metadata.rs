//! Reports and changes the metadata of files. No mode keeps any user from reading or writing.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use mettle_world::disk::{Access, FileId, Metadata, PAGE, SECTOR};

use super::mount::{CAPACITY_BYTES, DISK, Node};
use super::outside::Outside;
use super::path::{At, NAME_MAX, Place};
use crate::kernel::guest::Provided;
use crate::kernel::{Outcome, Sys, errno};
use crate::raw::{Arg, zeroed};

const SECOND: i128 = 1_000_000_000;
/// The flags of `stat` that matter only for remote and automatic mounts.
const IGNORED: i32 = libc::AT_NO_AUTOMOUNT | libc::AT_STATX_SYNC_TYPE;

pub(super) fn inode_number(file: FileId) -> u64 {
    u64::from(file.0) + 1
}

/// Returns the major device number and the inode number.
pub(super) fn identity(place: &Place) -> (u32, u64) {
    match place {
        Place::Inside(node) => (node.mount as u32 + 1, inode_number(node.file)),
        Place::Outside(path) => (0, BuildHasherDefault::<DefaultHasher>::new().hash_one(path)),
        Place::Anonymous(_) => (0, 1),
    }
}

/// The disk stores the name of a socket or a pipe as a file whose mode has that type.
pub(super) fn with_special_kind(mut metadata: Metadata) -> Metadata {
    if let kind @ (libc::S_IFSOCK | libc::S_IFIFO) = metadata.access.mode & libc::S_IFMT {
        metadata.kind = kind;
    }
    metadata
}

fn seconds_and_nanoseconds(ns: i128) -> (i64, i64) {
    (ns.div_euclid(SECOND) as i64, ns.rem_euclid(SECOND) as i64)
}

impl Sys<'_> {
    pub(super) fn stat(&mut self, place: &Place) -> Outcome<Metadata> {
        if let Place::Outside(path) = place
            && let Some(twin) = self.twin(path).filter(|_| !path.is_empty())
        {
            return self.stat(&Place::Inside(twin));
        }
        let mut metadata = Metadata::default();
        (metadata.kind, metadata.access.mode, metadata.len) = match place {
            Place::Inside(node) => {
                return Ok(with_special_kind(
                    self.volume(node.mount, |volume, _| volume.metadata(node.file))?,
                ));
            }
            Place::Anonymous(kind) => (*kind, 0o666, 0),
            Place::Outside(path) => match self.outside(path)? {
                Outside::Null
                | Outside::Zero
                | Outside::Random
                | Outside::Provided(Provided::Device(_)) => (libc::S_IFCHR, 0o666, 0),
                Outside::Provided(Provided::File { len, is_executable, modified_s }) => {
                    metadata.times.modified =
                        modified_s.map_or(metadata.times.modified, |it| i128::from(it) * SECOND);
                    (libc::S_IFREG, if is_executable { 0o555 } else { 0o444 }, len)
                }
                Outside::Provided(Provided::Link(target)) => {
                    (libc::S_IFLNK, 0o777, target.len() as u64)
                }
                Outside::Generated(_) => (libc::S_IFREG, 0o444, 0),
                Outside::Readable if !path.is_empty() && !std::fs::metadata(path)?.is_dir() => {
                    (libc::S_IFREG, 0o444, std::fs::metadata(path)?.len())
                }
                Outside::Readable | Outside::Provided(Provided::Directory) => {
                    (libc::S_IFDIR, 0o755, PAGE)
                }
            },
        };
        if let Place::Outside(path) = place {
            metadata.access = self.guest.access(path).unwrap_or(metadata.access);
        }
        (metadata.links, metadata.allocated_bytes) = (1, metadata.len.next_multiple_of(PAGE));
        Ok(metadata)
    }

    /// Processes that share statics see different devices, because libraries key statics by device and inode.
    fn minor_device(&self) -> u32 {
        if self.is_isolated() { 0 } else { self.process_id() as u32 }
    }

    #[allow(
        clippy::useless_conversion,
        reason = "the type of `st_nlink` depends on the architecture"
    )]
    fn write_stat(&mut self, place: &Place, buffer: Arg) -> Outcome {
        let Metadata { kind, access, links, len, allocated_bytes, times, .. } = self.stat(place)?;
        let ((major, inode), mut stat) = (identity(place), zeroed::<libc::stat>());
        (stat.st_dev, stat.st_ino, stat.st_nlink) =
            (libc::makedev(major, self.minor_device()), inode, links.into());
        (stat.st_mode, stat.st_uid, stat.st_gid) = (kind | access.mode, access.user, access.group);
        (stat.st_size, stat.st_blocks, stat.st_blksize) =
            (len as i64, (allocated_bytes / SECTOR) as i64, PAGE as _);
        (stat.st_atime, stat.st_atime_nsec) = seconds_and_nanoseconds(times.accessed);
        (stat.st_mtime, stat.st_mtime_nsec) = seconds_and_nanoseconds(times.modified);
        (stat.st_ctime, stat.st_ctime_nsec) = seconds_and_nanoseconds(times.changed);
        buffer.write(stat)?;
        Ok(0)
    }

    pub(super) fn fstat(&mut self, fd: i32, buffer: Arg) -> Outcome {
        self.place_of(fd).and_then(|place| self.write_stat(&place, buffer))
    }

    pub(super) fn fstatat(&mut self, at: At, buffer: Arg, flags: i32) -> Outcome {
        self.find(at, flags & !IGNORED).and_then(|place| self.write_stat(&place, buffer))
    }

    pub(super) fn statx(&mut self, at: At, flags: i32, wanted: u32, buffer: Arg) -> Outcome {
        let place = self.find(at, flags & !IGNORED)?;
        let Metadata { kind, access, links, len, allocated_bytes, times, .. } =
            self.stat(&place)?;
        let mut stat: libc::statx = zeroed();
        stat.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
        (stat.stx_dev_major, stat.stx_ino) = identity(&place);
        (stat.stx_dev_minor, stat.stx_nlink) = (self.minor_device(), links);
        (stat.stx_mode, stat.stx_uid, stat.stx_gid) =
            ((kind | access.mode) as u16, access.user, access.group);
        (stat.stx_size, stat.stx_blocks, stat.stx_blksize) =
            (len, allocated_bytes / SECTOR, PAGE as u32);
        for (field, ns) in [
            (&mut stat.stx_atime, times.accessed),
            (&mut stat.stx_mtime, times.modified),
            (&mut stat.stx_ctime, times.changed),
            (&mut stat.stx_btime, times.created),
        ] {
            let (seconds, ns) = seconds_and_nanoseconds(ns);
            (field.tv_sec, field.tv_nsec) = (seconds, ns as u32);
        }
        if wanted & libc::STATX_DIOALIGN != 0 && kind == libc::S_IFREG {
            stat.stx_mask |= libc::STATX_DIOALIGN;
            [stat.stx_dio_mem_align, stat.stx_dio_offset_align] = [SECTOR as u32; 2];
        }
        buffer.write(stat)?;
        Ok(0)
    }

    pub(super) fn access(&mut self, at: At, mode: i32, flags: i32) -> Outcome {
        if mode & !(libc::R_OK | libc::W_OK | libc::X_OK) != 0 {
            return errno(libc::EINVAL);
        }
        let place = self.find(at, flags & !libc::AT_EACCESS)?;
        let Metadata { kind, access, .. } = self.stat(&place)?;
        if mode & libc::X_OK != 0 && kind != libc::S_IFDIR && access.mode & 0o111 == 0 {
            return errno(libc::EACCES);
        }
        let is_read_only = matches!(&place, Place::Outside(path) if !self.is_overlaid(path))
            && kind != libc::S_IFCHR
            && self.is_isolated();
        if mode & libc::W_OK != 0 && is_read_only { errno(libc::EROFS) } else { Ok(0) }
    }

    pub(super) fn statfs(&mut self, place: &Place, buffer: Arg) -> Outcome {
        self.stat(place)?;
        let mount = match place {
            Place::Outside(path) if self.is_overlaid(path) => self.upper().filter(|it| *it == DISK),
            _ => place.node().map(|node| node.mount),
        };
        let (used, free) = mount.map_or((0, u64::MAX), |it| {
            self.volume(it, |volume, _| (volume.used_bytes(), volume.free_bytes()))
        });
        let mut stat: libc::statfs = zeroed();
        stat.f_type = if mount.is_none_or(|it| it == DISK) {
            libc::EXT4_SUPER_MAGIC
        } else {
            libc::TMPFS_MAGIC
        };
        (stat.f_bsize, stat.f_frsize, stat.f_namelen) = (PAGE as i64, PAGE as i64, NAME_MAX as i64);
        [stat.f_blocks, stat.f_files, stat.f_ffree] = [CAPACITY_BYTES / PAGE; 3];
        [stat.f_bfree, stat.f_bavail] = [free.min(CAPACITY_BYTES.saturating_sub(used)) / PAGE; 2];
        buffer.write(stat)?;
        Ok(0)
    }

    fn set_access(&mut self, place: &Place, access: Access) -> Outcome {
        // No mode or owner restricts an object without a path.
        if let Place::Anonymous(_) = place {
            return Ok(0);
        }
        let node @ Node { mount, file } = self.changeable(place)?;
        let changed = self.issue(mount, |volume, caller| volume.set_access(caller, file, access));
        if changed.result.is_ok() {
            self.announce(node, libc::IN_ATTRIB);
        }
        self.complete(mount, None, changed).and(Ok(0))
    }

    pub(super) fn chmod(&mut self, place: &Place, mode: Arg) -> Outcome {
        let Metadata { kind, mut access, .. } = self.stat(place)?;
        access.mode = access.mode & libc::S_IFMT | mode.int() as u32 & 0o7777;
        if kind == libc::S_IFLNK { errno(libc::EOPNOTSUPP) } else { self.set_access(place, access) }
    }

    pub(super) fn chown(&mut self, place: &Place, owner: [Arg; 2]) -> Outcome {
        let Metadata { kind, mut access, .. } = self.stat(place)?;
        let [user, group] = owner.map(|id| (id.int() != -1).then_some(id.int() as u32));
        (access.user, access.group) = (user.unwrap_or(access.user), group.unwrap_or(access.group));
        if kind != libc::S_IFDIR {
            access.mode &=
                !(libc::S_ISUID | if access.mode & libc::S_IXGRP == 0 { 0 } else { libc::S_ISGID });
        }
        self.set_access(place, access)
    }

    pub(super) fn utimensat(&mut self, (fd, path): At, times: Arg, flags: i32) -> Outcome {
        // ext4 stores the seconds in 34 bits.
        const FIRST: i64 = i32::MIN as i64;
        const LAST: i64 = FIRST + (1 << 34) - 1;
        let now = Some(i128::from(self.reading(true)));
        let [accessed, modified] = [0, 1].map(|index| {
            if times == Arg::NULL {
                return Ok(now);
            }
            let libc::timespec { tv_sec, tv_nsec } = times.at::<libc::timespec>(index).read()?;
            match tv_nsec {
                libc::UTIME_NOW => Ok(now),
                libc::UTIME_OMIT => Ok(None),
                0..1_000_000_000 => {
                    Ok(Some(i128::from(tv_sec.clamp(FIRST, LAST)) * SECOND + i128::from(tv_nsec)))
                }
                _ => errno(libc::EINVAL),
            }
        });
        if let (Ok(None), Ok(None)) = (&accessed, &modified) {
            return Ok(0);
        }
        let place =
            if path == Arg::NULL { self.opened(fd)?.place } else { self.find((fd, path), flags)? };
        let (Node { mount, file }, accessed, modified) =
            (self.changeable(&place)?, accessed?, modified?);
        self.issue(mount, |volume, _| volume.set_times(file, accessed, modified));
        self.announce(Node { mount, file }, libc::IN_ATTRIB);
        Ok(0)
    }
}
