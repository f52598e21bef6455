//! Names, metadata and contents of files. No result depends on the user or on the real file system.

use std::ffi::{CString, OsStr};
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{
    DirEntryExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink,
};
use std::path::Path;
use std::ptr::null_mut;
use std::time::{Duration, UNIX_EPOCH};

use libc::{AT_FDCWD, FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, O_CREAT};
use mettle_world::host::{ClientNumber, Host};

use crate::driver::{checked, snippets};
use crate::world::{M1, config, expect, in_children, note, run, sleep_ms, start};

pub(crate) const PUNCH: i32 = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;

pub(crate) fn open(path: impl AsRef<Path>, flags: i32) -> io::Result<File> {
    File::options().read(true).write(true).custom_flags(flags).open(path)
}

pub(crate) fn errno<T>(result: io::Result<T>) -> Option<i32> {
    result.err()?.raw_os_error()
}

pub(crate) fn c_path(path: impl AsRef<OsStr>) -> CString {
    CString::new(path.as_ref().as_bytes()).unwrap()
}

pub(crate) fn fallocate(file: &File, mode: i32, at: i64, len: i64) -> Result<i32, i32> {
    // SAFETY: the call takes no pointer.
    checked(unsafe { libc::fallocate(file.as_raw_fd(), mode, at, len) })
}

pub(crate) fn is_ext4(path: &Path) -> bool {
    // SAFETY: both pointers are valid.
    unsafe {
        let mut stat = std::mem::zeroed();
        assert_eq!(libc::statfs(c_path(path).as_ptr(), &raw mut stat), 0);
        stat.f_type == libc::EXT4_SUPER_MAGIC && stat.f_bsize == 4096
    }
}

/// Returns which of a file's modification and change times `work` advances.
fn advances(file: &File, work: &dyn Fn() -> io::Result<()>) -> io::Result<[bool; 2]> {
    let times =
        || file.metadata().map(|it| [(it.mtime(), it.mtime_nsec()), (it.ctime(), it.ctime_nsec())]);
    let before = times()?;
    sleep_ms(25);
    work()?;
    times().map(|after| [after[0] > before[0], after[1] > before[1]])
}

#[repr(align(4096))]
struct Aligned([u8; 8192]);

snippets! { names:
    limits |d| {
        let paths = ["x".repeat(255), "x".repeat(256), "x".repeat(256) + "/y", "./".repeat(2048)];
        paths.map(|path| errno(File::create(d.join(path))))
    }
    any_bytes |d| {
        fs::write(d.join(OsStr::from_bytes(b"\xff\n\xc3\xa9")), "")?;
        fs::read_dir(d)?.next().unwrap()?.file_name()
    }
    chain_of_links |d| {
        let d = d.canonicalize()?;
        fs::write(d.join("0"), "")?;
        (0..41).try_for_each(|n| symlink(n.to_string(), d.join((n + 1).to_string())))?;
        symlink(d.join("2"), d.join("absolute"))?;
        (["40", "41"].map(|it| errno(File::open(d.join(it)))), d.join("absolute").canonicalize()? == d.join("0"))
    }
    working_directory_follows_a_rename |d| {
        let before = File::open(".")?;
        fs::create_dir(d.join("old"))?;
        std::env::set_current_dir(d.join("old"))?;
        fs::rename("../old", "../new")?;
        let has_moved = std::env::current_dir()?.ends_with("new");
        fs::remove_dir("../new")?;
        (has_moved, errno(File::create("x")), errno(std::env::current_dir()), libc::fchdir(before.as_raw_fd()))
    }
    removal_during_a_long_listing |d| {
        (0..200).try_for_each(|n| fs::write(d.join(format!("{n:0200}")), ""))?;
        for entry in fs::read_dir(d)? {
            let entry = entry?;
            assert_eq!(entry.ino(), entry.metadata()?.ino());
            fs::remove_file(entry.path())?;
        }
        fs::read_dir(d)?.count()
    }
    path_descriptor |d| {
        fs::write(d.join("x"), "12")?;
        let file = open(d.join("x"), libc::O_PATH)?;
        (file.metadata()?.len(), errno(file.read_at(&mut [0], 0)), errno(file.sync_all()), errno(file.lock()))
    }
}

snippets! { metadata:
    mask_and_modes |d| {
        let before = libc::umask(0o027);
        let file = File::create(d.join("x"))?;
        fs::create_dir(d.join("y"))?;
        libc::umask(before);
        let runs = || checked(libc::access(c_path(d.join("x")).as_ptr(), libc::X_OK));
        (file.metadata()?.mode(), d.join("y").metadata()?.mode() & 0o777, runs())
    }
    which_times_change |d| {
        let (file, directory) = (open(d.join("x"), O_CREAT)?, File::open(d)?);
        [
            advances(&file, &|| file.set_len(3))?,
            advances(&file, &|| file.write_all_at(b"1", 1))?,
            advances(&file, &|| file.read_exact_at(&mut [0], 0))?,
            advances(&file, &|| file.set_permissions(PermissionsExt::from_mode(0o640)))?,
            advances(&file, &|| fs::hard_link(d.join("x"), d.join("y")))?,
            advances(&directory, &|| fs::remove_file(d.join("y")))?,
        ]
    }
    given_times |d| {
        let file = File::create(d.join("x"))?;
        file.set_times(fs::FileTimes::new().set_accessed(UNIX_EPOCH - Duration::new(5, 6)))?;
        file.set_modified(UNIX_EPOCH + Duration::new(7, 8))?;
        let invalid = [libc::timespec { tv_sec: 0, tv_nsec: -7 }; 2];
        (file.metadata()?.accessed()?, file.metadata()?.modified()?, checked(libc::futimens(file.as_raw_fd(), invalid.as_ptr())))
    }
    status_flags |d| { libc::fcntl(open(d.join("x"), O_CREAT | libc::O_SYNC)?.as_raw_fd(), libc::F_GETFL) }
}

snippets! { contents:
    holes |d| {
        let file = open(d.join("x"), O_CREAT)?;
        file.set_len(64 << 30)?;
        file.write_all_at(&vec![1; 3 << 16], 8 << 30)?;
        fallocate(&file, PUNCH, (8 << 30) + (1 << 16), 1 << 16).unwrap();
        let seek = |from| [libc::SEEK_DATA, libc::SEEK_HOLE].map(|to| checked(libc::lseek(file.as_raw_fd(), from, to)));
        ([-1, 7, 8 << 30, (8 << 30) + 70_000, 9 << 30, 64 << 30].map(seek), file.metadata()?.blocks() < 1000)
    }
    a_mapping_sees_a_hole |d| {
        let file = open(d.join("x"), O_CREAT)?;
        file.write_all_at(&[7; 9000], 0)?;
        let map = libc::mmap(null_mut(), 9000, libc::PROT_READ, libc::MAP_SHARED, file.as_raw_fd(), 0);
        fallocate(&file, PUNCH, 10, 8500).unwrap();
        ([9, 10, 5000, 8509, 8510].map(|at| map.cast::<u8>().add(at).read_volatile()), libc::msync(map, 1, libc::MS_SYNC))
    }
    each_byte_goes_to_one_thread |d| {
        fs::write(d.join("x"), [1, 2, 4, 8, 16, 32])?;
        let file = File::open(d.join("x"))?;
        let read = || { let mut byte = [0]; (&file).read_exact(&mut byte).unwrap(); byte[0] };
        std::thread::scope(|scope| [read; 6].map(|it| scope.spawn(it)).into_iter().fold(0, |all, it| all | it.join().unwrap()))
    }
    send_a_file |d| {
        fs::write(d.join("x"), "abcdef")?;
        let (mut file, (reader, writer), mut at) = (File::open(d.join("x"))?, io::pipe()?, 4);
        let counts = [&raw mut at, null_mut()].map(|at| libc::sendfile(writer.as_raw_fd(), file.as_raw_fd(), at, 3));
        drop(writer);
        (counts, at, file.stream_position()?, io::read_to_string(reader)?)
    }
    flags_of_one_write |d| {
        let mut file = open(d.join("x"), O_CREAT)?;
        file.write_all(b"ab")?;
        let part = libc::iovec { iov_base: c"c".as_ptr().cast_mut().cast(), iov_len: 1 };
        let counts = [libc::RWF_APPEND, libc::RWF_DSYNC].map(|flags| libc::pwritev2(file.as_raw_fd(), &raw const part, 1, 0, flags));
        (counts, fs::read(d.join("x"))?, [2, 8].map(|flags| checked(libc::sync_file_range(file.as_raw_fd(), 0, 0, flags))))
    }
}

// These assert their results, so that the simulator is checked even where the real file system is another.
snippets! { as_on_ext4:
    the_disk_is_ext4 |d| { is_ext4(d) || d.starts_with(env!("CARGO_TARGET_TMPDIR")) }
    direct |d| { if is_ext4(d) {
        let (file, mut buffer) = (open(d.join("x"), O_CREAT | libc::O_DIRECT)?, Aligned([1; 8192]));
        let errors = [(0..4096, 0), (0..100, 0), (0..4096, 100), (1..4097, 0)].map(|(part, at)| errno(file.write_at(&buffer.0[part], at)));
        assert_eq!(errors.map(Option::unwrap_or_default), [0, libc::EINVAL, libc::EINVAL, libc::EINVAL]);
        file.set_len(100)?;
        assert_eq!([0, 100].map(|at| file.read_at(&mut buffer.0, at).unwrap()), [100, 0]);
    } }
    space_and_limits |d| { if is_ext4(d) {
        let file = open(d.join("x"), O_CREAT)?;
        fallocate(&file, FALLOC_FL_KEEP_SIZE, 100, 9000).unwrap();
        assert_eq!((file.metadata()?.len(), file.metadata()?.blocks()), (0, 24));
        assert_eq!([errno(file.set_len(1 << 44)), errno(file.write_at(b"1", 1 << 44))], [Some(libc::EFBIG); 2]);
    } }
    unnamed |d| { if is_ext4(d) {
        for (flags, result, links) in [(libc::O_EXCL, Err(libc::ENOENT), 0), (0, Ok(0), 1)] {
            let file = open(d, libc::O_TMPFILE | flags)?;
            let (from, to) = (c_path(format!("/proc/self/fd/{}", file.as_raw_fd())), c_path(d.join("x")));
            let linked = checked(libc::linkat(AT_FDCWD, from.as_ptr(), AT_FDCWD, to.as_ptr(), libc::AT_SYMLINK_FOLLOW));
            assert_eq!((linked, file.metadata()?.nlink()), (result, links));
        }
    } }
}

#[test]
fn the_seed_orders_a_listing() {
    let [first, second, again] = in_children(|variant| {
        run(config(variant as u64 % 2), async |world| {
            start(world, M1, || {
                (0..10).for_each(|n| fs::write(n.to_string(), "").unwrap());
                for it in fs::read_dir(".").unwrap() {
                    note(it.unwrap().path().display());
                }
            })
            .await;
        });
    });
    assert!(first == again && first != second && !first.is_sorted(), "{first:?} {second:?}");
}

#[test]
fn a_client_has_temporary_files_but_no_disk() {
    expect(&["1", "escape: openat: a client has no disk"], async |world| {
        start(world, Host::Client(ClientNumber::traffic(1)), || {
            note(open(std::env::temp_dir(), libc::O_TMPFILE).unwrap().write(b"x").unwrap());
            File::create("x").unwrap();
        })
        .await;
    });
}

#[test]
fn a_link_does_not_lead_to_a_real_file() {
    const REAL: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/linked");
    expect(&[&format!("escape: openat: {REAL} is a real file")], async |world| {
        start(world, M1, || symlink(REAL, "x").and_then(|()| fs::write("x", "")).unwrap()).await;
    });
    assert!(!fs::exists(REAL).unwrap());
}
