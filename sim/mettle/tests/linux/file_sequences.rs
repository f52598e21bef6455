//! Compares seeded random sequences of file calls with the real kernel.

use std::fmt::Debug;
use std::fs::{self, File};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{Read, Write};
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::Path;

use libc::{AT_FDCWD, O_APPEND, O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_TRUNC};
use mettle_world::stream::{Stream, Streams};

use crate::driver::{checked, scratch};
use crate::file_locks::lock;
use crate::files::{PUNCH, c_path, fallocate, is_ext4};
use crate::world::{M1, config, in_children, note, run};

const CALLS: usize = 400;

struct Sequence {
    stream: Stream,
    files: [File; 3],
    /// Whether to include what other file systems do differently.
    is_ext4: bool,
}

pub(crate) fn pick<T: Copy>(stream: &mut Stream, among: &[T]) -> T {
    among[stream.below(among.len() as u64) as usize]
}

fn show(call: &str, result: impl Debug) -> String {
    format!("{call} {result:?}")
}

fn digest(bytes: &[u8]) -> (usize, u64) {
    (bytes.len(), BuildHasherDefault::<DefaultHasher>::new().hash_one(bytes))
}

impl Sequence {
    /// Links lead only downwards, and `..` follows a name. So no path leaves the directory.
    fn path(&mut self) -> String {
        let parent = pick(
            &mut self.stream,
            &["", "", "", "", "", "a/", "a/", "b/", "c//", "a/b/", "b/../", "./"],
        );
        let end = if self.stream.below(8) == 0 {
            pick(&mut self.stream, &["/", "/", "/.", "/.."])
        } else {
            ""
        };
        [parent, pick(&mut self.stream, &["a", "b", "c", "d"]), end].concat()
    }

    fn describe(&self, it: fs::Metadata) -> impl Debug {
        let open = self.files.each_ref().map(|file| file.metadata().unwrap().ino() == it.ino());
        (
            it.mode() & !libc::S_ISGID,
            open,
            (!it.is_dir()).then_some(it.len()),
            (!it.is_dir() || self.is_ext4).then(|| it.nlink()),
        )
    }

    fn open(&mut self, path: &str) -> String {
        let flags =
            pick(&mut self.stream, &[libc::O_RDONLY, libc::O_WRONLY, libc::O_RDWR, libc::O_RDWR])
                | pick(&mut self.stream, &[0, 0, O_CREAT, O_CREAT, O_CREAT | O_EXCL, O_DIRECTORY])
                | pick(&mut self.stream, &[0, 0, 0, O_APPEND, O_TRUNC, O_NOFOLLOW]);
        // SAFETY: the path outlives the call, and a new descriptor has no other owner.
        let opened = unsafe {
            checked(libc::open(c_path(path).as_ptr(), flags, 0o676)).map(|fd| File::from_raw_fd(fd))
        };
        let result = opened.map(|file| {
            if file.metadata().unwrap().is_file() {
                self.files[0] = file;
            }
        });
        show("open", (flags, result))
    }

    fn name_call(&mut self) -> String {
        let (a, b, flags) = (self.path(), self.path(), self.stream.below(3) as u32);
        let (c_a, c_b) = (c_path(&a), c_path(&b));
        let result = match self.stream.below(20) {
            0..=2 => show("mkdir", fs::create_dir(&a)),
            3 => show("rmdir", fs::remove_dir(&a)),
            4 | 5 => show("unlink", fs::remove_file(&a)),
            6 => show("symlink", symlink(pick(&mut self.stream, &["a", "b", "c/", "a/d"]), &a)),
            7 => show("link", fs::hard_link(&a, &b)),
            8..=10 => {
                // SAFETY: the paths outlive the call.
                let result = checked(unsafe {
                    libc::renameat2(AT_FDCWD, c_a.as_ptr(), AT_FDCWD, c_b.as_ptr(), flags)
                });
                // If a file has a trailing slash and the other path is its ancestor, kernels differ in which they report.
                let has_slash = a.ends_with('/') || b.ends_with('/');
                let is_either = has_slash && matches!(result, Err(libc::ENOTEMPTY | libc::EINVAL));
                show("rename", (flags, if is_either { Err(libc::ENOTDIR) } else { result }))
            }
            11 => show(
                "stat",
                [fs::metadata(&a), fs::symlink_metadata(&a)]
                    .map(|it| it.map(|it| self.describe(it))),
            ),
            12 => show("read", (fs::read_link(&a), fs::read(&a).map(|it| digest(&it)))),
            13 => show("chmod", fs::set_permissions(&a, PermissionsExt::from_mode(0o700 + flags))),
            14 => show(
                "list",
                fs::read_dir(&a).map(|entries| {
                    let typed = entries
                        .map(Result::unwrap)
                        .map(|it| (it.file_name(), it.file_type().unwrap()));
                    typed.collect::<std::collections::BTreeMap<_, _>>()
                }),
            ),
            // SAFETY: the path outlives the call.
            15 => show(
                "truncate",
                checked(unsafe { libc::truncate(c_a.as_ptr(), i64::from(flags) * 3000) }),
            ),
            _ => self.open(&a),
        };
        format!("{a} {b}: {result}")
    }

    fn data_call(&mut self) -> String {
        self.files.swap(0, self.stream.below(3) as usize);
        let (stream, mut file) = (&mut self.stream, &self.files[0]);
        let [mut at, len] =
            [(); 2].map(|()| pick(stream, &[0, 1, 700, 4095, 4096, 4096, 8192, 13_000i64]));
        let (fd, mut bytes) = (file.as_raw_fd(), vec![stream.below(256) as u8; len as usize]);
        let result = match stream.below(13) {
            0 => show("write", file.write(&bytes)),
            1 => show("pwrite", file.write_at(&bytes, at as u64)),
            2 => show("read", file.read(&mut bytes).map(|len| digest(&bytes[..len]))),
            3 => {
                show("pread", file.read_at(&mut bytes, at as u64).map(|len| digest(&bytes[..len])))
            }
            4 => show("ftruncate", file.set_len(at as u64)),
            // SAFETY: the call takes no pointer.
            5 => {
                show("lseek", checked(unsafe { libc::lseek(fd, at - len, stream.below(3) as i32) }))
            }
            6 | 7 => {
                let modes = [
                    0,
                    libc::FALLOC_FL_KEEP_SIZE,
                    PUNCH,
                    libc::FALLOC_FL_ZERO_RANGE,
                    libc::FALLOC_FL_COLLAPSE_RANGE,
                    libc::FALLOC_FL_INSERT_RANGE,
                ];
                let mode = pick(stream, if self.is_ext4 { &modes } else { &modes[..3] });
                show("fallocate", (mode, fallocate(file, mode, at, len)))
            }
            // SAFETY: the offset outlives the call.
            8 => show(
                "copy",
                checked(unsafe {
                    libc::copy_file_range(
                        fd,
                        &raw mut at,
                        self.files[1].as_raw_fd(),
                        std::ptr::null_mut(),
                        len as usize,
                        0,
                    )
                }),
            ),
            9 => show("flock", pick(stream, &[File::try_lock, File::try_lock_shared])(file)),
            10 => {
                let command = pick(stream, &[libc::F_SETLK, libc::F_OFD_SETLK]);
                show(
                    "lock",
                    lock(
                        file,
                        command,
                        pick(stream, &[libc::F_RDLCK, libc::F_WRLCK, libc::F_UNLCK]),
                        [at, len],
                    ),
                )
            }
            11 if at == 0 => show("dup", file.try_clone().map(|file| self.files[1] = file)),
            _ => show("fstat", self.describe(file.metadata().unwrap())),
        };
        format!("{at} {len}: {result}")
    }
}

fn run_all(root: &Path, seeds: Range<u64>, is_ext4: bool) {
    // SAFETY: the call takes no pointer.
    unsafe { libc::umask(0o023) };
    for seed in seeds {
        let directory = root.join(seed.to_string());
        fs::create_dir_all(directory.join("a/b")).unwrap();
        std::env::set_current_dir(directory).unwrap();
        let files = ["d", "d", "a/c"].map(|path| crate::files::open(path, O_CREAT).unwrap());
        let mut sequence =
            Sequence { stream: Streams::new(seed).open("file calls", 0, 0), files, is_ext4 };
        for _ in 0..CALLS / 2 {
            note(sequence.name_call());
            note(sequence.data_call());
        }
    }
}

fn compare(seeds: Range<u64>) {
    let parent = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let (is_ext4, first, count) = (is_ext4(parent), seeds.start as usize, seeds.clone().count());
    let [real, simulated @ ..] = in_children::<3>(|variant| {
        if variant == 0 {
            let root = scratch("sequences");
            run_all(&root, seeds, is_ext4);
            return fs::remove_dir_all(root).unwrap();
        }
        run(config(0), async move |world| {
            world.start(M1, move || {
                run_all(
                    Path::new([mettle_libc::DATA_DIR, "/tmp/sequences"][variant - 1]),
                    seeds,
                    is_ext4,
                );
                String::new()
            });
            world.wait(3_600_000_000_000, |_| !world.is_running(M1)).await;
            world.disk.with(M1.member().unwrap(), |volume, _| volume.check_invariants());
        });
    });
    assert_eq!(real.len(), count * CALLS);
    for simulated in simulated {
        for (index, line) in real.iter().enumerate() {
            let earlier = &real[index.saturating_sub(10)..index];
            assert_eq!(
                Some(line),
                simulated.get(index),
                "Linux (left) differs at seed {}, after {earlier:#?}",
                first + index / CALLS
            );
        }
    }
}

#[test]
fn a_few() {
    compare(0..8);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn many() {
    compare(8..208);
}
