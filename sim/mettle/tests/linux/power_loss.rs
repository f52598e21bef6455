//! What a power loss takes from a program under each profile, how that is described, and the export of the rest.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::sync::OnceLock;

use mettle_libc::World;
use mettle_world::disk::{Image, Keep, PowerLoss, Profile};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::driver::scratch;
use crate::files::{PUNCH, errno, fallocate, open};
use crate::world::{M1, config, in_children, note, run, sleep_ms};

pub(crate) const NODE: Member = Member::new(1);
pub(crate) const FAULT: FaultId = FaultId(1);
const CLEAN: PowerLoss = PowerLoss::clean(Keep::Nothing);
const NOTHING: &str = "nothing was lost";

type Program = fn() -> io::Result<()>;

/// Runs a program to its end.
pub(crate) async fn execute(world: &World, program: Program) {
    world.start(M1, move || program().map(|()| String::new()).unwrap());
    assert!(world.wait(world.now_ns() + 100_000_000_000, |_| !world.is_running(M1)).await);
}

/// Returns the notes other than the exits of programs that succeeded.
pub(crate) fn results(mut notes: Vec<String>) -> Vec<String> {
    notes.retain(|note| note != "m1 Returned: ");
    notes
}

pub(crate) fn sync_disk() -> io::Result<()> {
    // SAFETY: the call takes no pointer.
    assert_eq!(unsafe { libc::syncfs(File::open(".")?.as_raw_fd()) }, 0);
    Ok(())
}

fn sync(path: &str) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn write(at: u64) -> io::Result<()> {
    open("d/log", 0)?.write_all_at(&[2; 512], at)
}

/// Runs a program on a disk with two synced files, and asserts what it loses under POSIX and with a journal.
#[track_caller]
fn loses(policy: PowerLoss, program: Program, expected: [&str; 2]) {
    let [posix, journalled] = in_children(|variant| {
        run(config(0), async move |world| {
            world.set_file_system([Profile::Posix, Profile::Journalled][variant]);
            execute(world, || {
                fs::create_dir("d")?;
                ["d/log", "other"].iter().try_for_each(|path| fs::write(path, [1; 8192]))?;
                sync_disk()
            })
            .await;
            execute(world, program).await;
            note(format!("{} {}", world.trace.hash(), world.disk.has_unsynced(NODE)));
            world.power_loss(FAULT, NODE, policy);
            note(world.disk.last_loss(NODE));
        });
    })
    .map(results);
    assert_eq!(posix[0], journalled[0]);
    assert_eq!([posix[1..].concat(), journalled[1..].concat()], expected);
}

#[test]
fn any_sync_commits_names_but_not_the_data_of_other_files() {
    let tail = "`d/log` lost its last 512 bytes";
    let program = || write(8192).and(fs::create_dir_all("d/1/2")).and(sync("other"));
    loses(CLEAN, program, [&format!("{tail}; `d/1` is gone, because `d` was not synced"), tail]);
}

#[test]
fn a_synchronous_write_saves_only_its_own_page() {
    let program = || {
        write(0).and(write(8192))?;
        open("d/log", libc::O_DSYNC)?.write_all_at(&[3; 512], 1024)
    };
    loses(CLEAN, program, ["`d/log` lost its last 512 bytes"; 2]);
}

#[test]
fn a_replacement_is_written_before_its_rename() {
    let program = || fs::write("d/new", "abc").and(fs::rename("d/new", "d/log")).and(sync("d"));
    loses(CLEAN, program, ["`d/log` is empty: it lost 3 bytes", NOTHING]);
}

#[test]
fn a_rename_to_a_new_name_writes_no_data() {
    let program = || fs::write("d/new", "abc").and(fs::rename("d/new", "d/2")).and(sync("d"));
    loses(CLEAN, program, ["`d/2` is empty: it lost 3 bytes"; 2]);
}

#[test]
fn an_emptied_file_is_written_when_it_is_closed() {
    loses(
        CLEAN,
        || fs::write("d/log", [1]).and(sync("other")),
        ["`d/log` has 8192 bytes again, instead of 1", NOTHING],
    );
}

#[test]
fn names_commit_after_5_s_and_data_after_30_s() {
    let program = || {
        write(0).map(|()| sleep_ms(2000))?;
        write(1024).map(|()| sleep_ms(23_000))?;
        fs::remove_file("other").map(|()| sleep_ms(2000))?;
        fs::hard_link("d/log", "d/x").map(|()| sleep_ms(4000))
    };
    loses(
        CLEAN,
        program,
        [
            "`d/log` lost changes to 2 sectors, from byte 0; `d/x` is gone, because `d` was not synced; \
         `other` is back, because the data directory was not synced",
            "`d/log` lost changes to 1 sector, from byte 1024; `d/x` is gone, because `d` was not synced",
        ],
    );
}

#[test]
fn a_sync_in_a_renamed_directory_does_not_save_the_rename() {
    let program = || fs::rename("d", "e").and(symlink("log", "e/link")).and(sync("e"));
    loses(
        CLEAN,
        program,
        ["the rename of `d` to `e` is undone, because the data directory was not synced", NOTHING],
    );
}

#[test]
fn holes_and_modes_are_metadata() {
    let program = || {
        fallocate(&open("d/log", 0)?, PUNCH, 4096, 4096).unwrap();
        fs::set_permissions("d", PermissionsExt::from_mode(0o700)).and(sync("other"))
    };
    loses(
        CLEAN,
        program,
        [
            "`d/log` lost changes to 8 sectors, from byte 4096; `d` has an earlier mode or owner again",
            NOTHING,
        ],
    );
}

#[test]
fn a_journal_exposes_no_garbage_in_an_append() {
    loses(
        PowerLoss { garbage_ppm: 1_000_000, ..CLEAN },
        || write(512).and(write(8192)),
        [
            "`d/log` has garbage in 2 sectors, from byte 512",
            "`d/log` lost its last 512 bytes; `d/log` has garbage in 1 sector, from byte 512",
        ],
    );
}

#[test]
fn a_description_is_short_and_plain() {
    let line = |n| format!("`…{}\\n{n}` is gone, because `d` was not synced; ", "x".repeat(116));
    let expected = (10..30).map(line).collect::<String>() + "and 5 more changes";
    loses(
        CLEAN,
        || (10..35).try_for_each(|n| fs::write(format!("d/{}\n{n}", "x".repeat(200)), "")),
        [&expected; 2],
    );
}

#[test]
fn temporary_files_survive_a_restart_but_no_power_loss() {
    const PATH: &str = "/tmp/left-over";
    let [notes] = in_children(|_| {
        run(config(0), async |world| {
            execute(world, || {
                fs::write(PATH, "")
                    .map(|()| assert_eq!(errno(fs::rename(PATH, "x")), Some(libc::EXDEV)))
            })
            .await;
            execute(world, || fs::exists(PATH).map(note)).await;
            world.power_loss(FAULT, NODE, PowerLoss::clean(Keep::Everything));
            execute(world, || fs::exists(PATH).map(note)).await;
        });
    });
    assert_eq!(results(notes), ["true", "false"]);
}

fn inspect(root: &Path) -> io::Result<()> {
    let (big, mut byte) = (root.join("d/e/link").metadata()?, [0]);
    File::open(root.join("second"))?.read_exact_at(&mut byte, 4 << 30)?;
    note(format!(
        "{byte:?} {} {} {:o} {}",
        big.len(),
        big.nlink(),
        big.mode(),
        big.blocks() < 10_000
    ));
    assert!(root.join("out").is_symlink() && !root.join("later").exists());
    Ok(())
}

#[test]
fn a_snapshot_survives_a_rollback_a_swap_and_an_export() {
    static IMAGE: OnceLock<Image> = OnceLock::new();
    let [notes] = in_children(|_| {
        run(config(0), async |world| {
            execute(world, || {
                fs::create_dir_all("d/e")?;
                File::create("d/big")?.write_all_at(&[9], 4 << 30)?;
                fs::set_permissions("d/big", PermissionsExt::from_mode(0o640))?;
                fs::hard_link("d/big", "second")
                    .and(symlink("/data/d/big", "d/e/link"))
                    .and(symlink("../beside", "out"))
            })
            .await;
            let hash = world.trace.hash();
            let image = IMAGE.get_or_init(|| world.disk.snapshot(NODE));
            assert_eq!(hash, world.trace.hash());
            execute(world, || fs::write("second", "").and(fs::write("later", ""))).await;
            world.disk.roll_back(FAULT, Member::new(2), image);
            world.disk.swap(FAULT, NODE, Member::new(2));
            world.power_loss(FAULT, NODE, CLEAN);
            assert_eq!(world.disk.snapshot(NODE), *image);
            execute(world, || inspect(Path::new("."))).await;
            world.disk.wipe(FAULT, NODE);
            execute(world, || fs::read_dir(".").map(|it| assert_eq!(it.count(), 0))).await;
        });
        let parent = scratch("export");
        let (image, root) = (IMAGE.get().unwrap(), parent.join("disk"));
        image.export(&root).and_then(|()| inspect(&root)).unwrap();
        assert_eq!(image.export(&root).unwrap_err().kind(), io::ErrorKind::DirectoryNotEmpty);
        assert_eq!(fs::read_dir(&parent).unwrap().count(), 1);
        fs::remove_dir_all(parent).unwrap();
    });
    assert_eq!(results(notes), ["[9] 4294967297 2 100640 true"; 2]);
}
