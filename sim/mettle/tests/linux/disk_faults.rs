//! How disk faults show in file calls, and how file calls show in the trace.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use mettle_libc::World;
use mettle_world::disk::{DiskFault, FailedSync, FileClass, Keep, PowerLoss};
use mettle_world::stream::FaultId;
use mettle_world::trace::Kind;

use crate::files::{PUNCH, errno, fallocate, open};
use crate::power_loss::{FAULT, NODE, execute, results, sync_disk};
use crate::world::{config, in_children, note, run};

fn notes(main: impl AsyncFnOnce(&World) + Send + 'static) -> Vec<String> {
    let [notes] = in_children(|_| run(config(0), main));
    results(notes)
}

/// Returns the distinct ways in which writes of 10,000 bytes end: their counts, and then the errno.
fn ends_of_writes(fault: DiskFault) -> Vec<String> {
    let all = notes(async move |world| {
        for id in (0..30).map(FaultId) {
            execute(world, || fs::write("x", "")).await;
            world.disk.inject(id, NODE, fault);
            execute(world, || {
                let (mut file, mut counts) = (open("x", 0)?, Vec::new());
                let error = (0..5)
                    .find_map(|_| errno(file.write(&[1; 10_000]).map(|it| counts.push(it as u64))));
                assert_eq!(
                    [file.metadata()?.len(), file.stream_position()?],
                    [counts.iter().sum::<u64>(); 2]
                );
                note(format!("{counts:?} {}", error.unwrap()));
                Ok(())
            })
            .await;
            world.disk.heal(id);
        }
    });
    BTreeSet::from_iter(all).into_iter().collect()
}

#[test]
fn a_full_disk_shortens_a_write() {
    assert_eq!(
        ends_of_writes(DiskFault::Full { quota_bytes: 5000 }),
        ["[4096, 904] 28", "[5000] 28"]
    );
}

#[test]
fn a_write_error_may_follow_a_short_count() {
    let fault = DiskFault::WriteError { class: FileClass::Any, sticky: false };
    assert_eq!(ends_of_writes(fault), ["[4096] 5", "[8192] 5", "[] 5"]);
}

#[test]
fn holes_need_space_and_reserved_ranges_do_not() {
    let notes = notes(async |world| {
        world.disk.inject(FAULT, NODE, DiskFault::Full { quota_bytes: 8192 });
        execute(world, || {
            let file = File::create("x")?;
            let write = |at| note(errno(file.write_at(b"1", at)).unwrap_or(0));
            file.set_len(1 << 36)?;
            assert_eq!(
                [9000, 8192].map(|len| fallocate(&file, 0, 0, len)),
                [Err(libc::ENOSPC), Ok(0)]
            );
            fs::remove_file("x")?;
            write(5000);
            write(1 << 20);
            fallocate(&file, PUNCH, 0, 4096).unwrap();
            write(1 << 20);
            Ok(())
        })
        .await;
    });
    assert_eq!(notes, ["0", "28", "0"]);
}

#[test]
fn each_open_file_reports_a_failed_sync_once() {
    let notes = notes(async |world| {
        world.disk.inject(
            FAULT,
            NODE,
            DiskFault::SyncError { class: FileClass::Any, sticky: false, cache: FailedSync::Kept },
        );
        execute(world, || {
            let (a, b) = (File::create("x")?, File::open("x")?);
            for file in [&a, &a, &b, &b] {
                note(errno(file.sync_data()).unwrap_or(0));
            }
            Ok(())
        })
        .await;
    });
    assert_eq!(notes, ["5", "0", "5", "0"]);
}

#[test]
fn bit_rot_avoids_holes_and_outlasts_a_lost_overwrite() {
    let notes = notes(async |world| {
        execute(world, || File::create("x")?.write_all_at(&[1; 512], 1 << 36).and(sync_disk()))
            .await;
        world.disk.rot(FAULT, NODE, FileClass::Any, 1);
        execute(world, || open("x", 0)?.write_all_at(&[1; 512], 1 << 36)).await;
        note(world.disk.is_damaged(NODE, FAULT));
        world.power_loss(FaultId(2), NODE, PowerLoss::clean(Keep::Nothing));
        execute(world, || {
            let file = File::open("x")?;
            // SAFETY: the mapping stays within the file, and is never unmapped.
            let bytes = unsafe {
                libc::mmap(
                    std::ptr::null_mut(),
                    512,
                    libc::PROT_READ,
                    libc::MAP_SHARED,
                    file.as_raw_fd(),
                    1 << 36,
                )
                .cast::<[u8; 512]>()
                .read()
            };
            note(bytes.iter().filter(|byte| **byte != 1).count());
            Ok(())
        })
        .await;
        note(world.disk.effect(FAULT).damaged_reads);
    });
    assert_eq!(notes, ["false", "1", "1"]);
}

#[test]
fn each_change_is_a_crash_point_and_is_traced_with_its_path() {
    let notes = notes(async |world| {
        world.disk.with(NODE, |volume, _| volume.count_operations(FAULT, 0));
        execute(world, || {
            let mut file = fs::create_dir("a").and(File::create("a/x"))?;
            fs::remove_dir("a").unwrap_err();
            fs::rename("a", "b").and(file.write_all(b"12")).and(fs::hard_link("b/x", "y"))
        })
        .await;
        for line in world.trace.recent().iter().filter(|line| line.kind == Kind::Disk) {
            note(line.detail.to_string().split(" #").next().unwrap());
        }
        note(world.disk.with(NODE, |volume, _| volume.stop_counting(FAULT)));
    });
    assert_eq!(
        notes,
        ["create_dir a", "create a/x", "rename a to b", "write b/x: 2 B at 0", "link y", "5"]
    );
}
