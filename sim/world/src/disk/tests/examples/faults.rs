//! Injected disk faults: I/O errors, full and slow disks, lying syncs, corruption and lost files.

use std::task::Waker;

use super::*;

#[test]
fn a_failed_sync_counts_its_pages_as_clean() {
    for (cache, seen) in [(FailedSync::Kept, &b"new"[..]), (FailedSync::Dropped, b"old")] {
        let mut fixture = Fixture::new(1);
        let file = fixture.open("log");
        fixture.sync_dir("");
        fixture.write(file, 0, b"old").unwrap();
        fixture.sync(file).unwrap();
        fixture.write(file, 0, b"new").unwrap();
        let class = FileClass::State;
        fixture.disk.inject(
            fixture.now,
            FAULT,
            DiskFault::SyncError { class, sticky: false, cache },
        );
        assert_eq!(errno(fixture.sync(file)), Some(libc::EIO));
        assert_eq!(fixture.read(file), seen);
        fixture.sync(file).unwrap();
        assert_eq!(fixture.read(file), seen, "{cache:?}");
        fixture.lose_power(PowerLoss::clean(Keep::Everything));
        assert_eq!(
            fixture.content("log").unwrap(),
            b"old",
            "a retried sync must not write the failed pages"
        );
        assert_eq!(fixture.disk.effect(FAULT).errors, 1);
    }
}

#[test]
fn errors_affect_only_their_class_once_or_persistently() {
    let mut fixture = Fixture::new(1);
    fixture.disk.create_dir(fixture.caller(), "wal").result.unwrap();
    let (wal, state) = (fixture.open("wal/1"), fixture.open("state"));
    let class = FileClass::Wal;
    fixture.disk.inject(0, FaultId(1), DiskFault::WriteError { class, sticky: false });
    assert_eq!(errno(fixture.write(wal, 0, b"x")), Some(libc::EIO));
    fixture.write(wal, 0, b"x").unwrap();
    fixture.disk.inject(0, FaultId(2), DiskFault::ReadError { class, sticky: true });
    for _ in 0..3 {
        let read = fixture.disk.read(fixture.caller(), wal, 0, 1).result;
        assert_eq!(read.unwrap_err().raw_os_error(), Some(libc::EIO));
    }
    assert_eq!(fixture.read(state), b"");
    fixture.disk.heal(0, FaultId(2));
    assert_eq!(fixture.read(wal), b"x");
    assert_eq!(
        (fixture.disk.effect(FaultId(1)).errors, fixture.disk.effect(FaultId(2)).errors),
        (1, 3)
    );
}

#[test]
fn a_full_disk_refuses_growth_and_nothing_else() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.write(file, 0, &[1; 100]).unwrap();
    fixture.disk.inject(0, FAULT, DiskFault::Full { quota_bytes: 150 });
    assert_eq!(errno(fixture.write(file, 100, &[3; 51])), Some(libc::ENOSPC));
    assert_eq!(fixture.read(file)[100..], [3; 50], "the prefix that fits must be written");
    let grow = fixture.disk.set_len(fixture.caller(), file, 151).result;
    assert_eq!(errno(grow), Some(libc::ENOSPC));
    fixture.write(file, 50, &[2; 50]).unwrap();
    fixture.write(file, 100, &[1; 50]).unwrap();
    fixture.disk.heal(0, FAULT);
    fixture.write(file, 150, &[1; 1000]).unwrap();
    assert_eq!(fixture.disk.effect(FAULT).errors, 2);
}

#[test]
fn a_new_disk_full_period_starts_after_two_seconds() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.disk.inject(0, FAULT, DiskFault::Full { quota_bytes: 0 });
    for at_ms in [3_000, 4_000, 5_500, 8_000] {
        fixture.now = at_ms * MS;
        assert_eq!(errno(fixture.write(file, 0, &[1])), Some(libc::ENOSPC));
    }
    assert_eq!(fixture.disk.filled(), [3_000 * MS, 8_000 * MS]);
}

#[test]
fn a_wal_write_ends_a_disk_full_period() {
    let mut fixture = Fixture::new(1);
    fixture.disk.create_dir(fixture.caller(), "wal").result.unwrap();
    let (wal, state) = (fixture.open("wal/1"), fixture.open("state"));
    fixture.disk.inject(fixture.now, FAULT, DiskFault::Full { quota_bytes: 150 });
    for (at_ms, written) in [(3_000, state), (4_000, wal), (5_000, state), (6_000, state)] {
        fixture.now = at_ms * MS;
        assert_eq!(errno(fixture.write(wal, 0, &[1; 200])), Some(libc::ENOSPC));
        fixture.disk.set_len(fixture.caller(), wal, 0).result.unwrap();
        fixture.write(written, 0, &[1]).unwrap();
    }
    assert_eq!(fixture.disk.filled(), [3_000 * MS, 5_000 * MS]);
}

#[test]
fn a_stalled_disk_completes_nothing_until_it_is_healed() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    fixture.write(file, 0, b"bytes").unwrap();
    let done = fixture.disk.sync(fixture.caller(), file);
    fixture.disk.inject(fixture.now, FAULT, DiskFault::Stall);
    let due = &mut Due::from(done.due_ns);
    assert_eq!(fixture.disk.wait(fixture.now, due, Waker::noop()), Wait::Until(done.due_ns));
    fixture.now = done.due_ns + 1_000 * MS;
    assert_eq!(fixture.disk.wait(fixture.now, due, Waker::noop()), Wait::Stalled);
    assert_eq!(
        fixture.disk.image(fixture.now).bytes(),
        0,
        "an in-flight sync must not complete during a stall"
    );
    fixture.disk.heal(fixture.now, FAULT);
    assert_eq!(fixture.disk.take_wakes().len(), 1);
    assert_eq!(fixture.disk.wait(fixture.now, due, Waker::noop()), Wait::Over);
    assert_eq!(fixture.disk.image(fixture.now).bytes(), 5);
    assert_eq!(fixture.disk.effect(FAULT).stalled, 1);
}

#[test]
fn a_spinning_disk_syncs_no_sooner_and_writes_as_fast() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    let write = |fixture: &mut Fixture| {
        let bytes = bytes::Bytes::from_static(b"w");
        fixture.disk.write(fixture.caller(), file, 0, bytes).due_ns
    };
    fixture.disk.inject(0, FAULT, DiskFault::SyncsAtLeast { least_ns: 50 * MS });
    assert!(write(&mut fixture) < MS);
    assert!(fixture.disk.sync(fixture.caller(), file).due_ns >= 50 * MS);
}

#[test]
fn a_slow_disk_that_heals_finishes_what_it_has_begun_at_its_own_speed() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    fixture.write(file, 0, b"bytes").unwrap();
    let start = fixture.now;
    fixture.disk.inject(start, FaultId(1), DiskFault::SlowSync { factor: 1_000 });
    fixture.disk.inject(start, FaultId(2), DiskFault::Slow { factor: 10 });
    let done = fixture.disk.sync(fixture.caller(), file);
    let due = &mut Due::from(done.due_ns);
    let mut wait = |disk: &mut Volume, now| disk.wait(now, due, Waker::noop());
    assert_eq!(wait(&mut fixture.disk, start), Wait::Until(start + 1_000 * MS));
    let healed = start + 200 * MS;
    fixture.disk.heal(healed, FaultId(1));
    assert_eq!(fixture.disk.take_wakes().len(), 1, "healing must wake the waiting task");
    assert_eq!(wait(&mut fixture.disk, healed), Wait::Until(healed + 8 * MS), "ten times as slow");
    fixture.disk.heal(healed, FaultId(2));
    let done = healed + 800_000;
    assert_eq!(fixture.disk.effect(FaultId(1)).slow_until_ns, done);
    assert_eq!(wait(&mut fixture.disk, healed), Wait::Until(done));
    assert_eq!(fixture.disk.image(done - 1).bytes(), 0);
    assert_eq!(wait(&mut fixture.disk, done), Wait::Over);
    assert_eq!(fixture.disk.image(done).bytes(), 5);
}

#[test]
fn slow_syncs_are_delayed_and_lying_syncs_are_ignored() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    let start = fixture.now;
    fixture.disk.inject(start, FaultId(1), DiskFault::SlowSync { factor: 20 });
    fixture.sync(file).unwrap();
    assert_eq!(fixture.now - start, 20 * MS);
    assert_eq!(fixture.disk.effect(FaultId(1)).slowed_ns, 19 * MS);
    let lying = DiskFault::LyingSync { class: FileClass::Any };
    fixture.disk.inject(fixture.now, FaultId(2), lying);
    fixture.write(file, 0, b"bytes").unwrap();
    fixture.sync(file).unwrap();
    assert_eq!(fixture.disk.image(fixture.now).bytes(), 0);
    fixture.disk.heal(fixture.now, FaultId(2));
    fixture.sync(file).unwrap();
    assert_eq!(
        fixture.disk.image(fixture.now).bytes(),
        5,
        "a later real sync must make the bytes durable"
    );
    assert!(!fixture.disk.has_lied(fixture.now), "has_lied must ignore the state file");
}

#[test]
fn a_lying_sync_of_the_state_spares_a_new_wal() {
    for (class, bytes) in [(FileClass::State, 5), (FileClass::Any, 0)] {
        let mut fixture = Fixture::new(1);
        fixture.disk.inject(fixture.now, FaultId(1), DiskFault::LyingSync { class });
        fixture.disk.create_dir(fixture.caller(), "wal").result.unwrap();
        fixture.sync_dir("");
        let file = fixture.open("wal/1");
        fixture.write(file, 0, b"entry").unwrap();
        fixture.sync(file).unwrap();
        fixture.sync_dir("wal");
        assert_eq!(fixture.disk.image(fixture.now).bytes(), bytes, "{class:?}");
    }
}

#[test]
fn wal_bytes_are_at_risk_from_a_lying_sync_until_a_real_one() {
    let mut fixture = Fixture::new(1);
    fixture.disk.create_dir(fixture.caller(), "wal").result.unwrap();
    let file = fixture.open("wal/1");
    fixture.write(file, 0, b"synced").unwrap();
    fixture.sync(file).unwrap();
    fixture.disk.inject(fixture.now, FaultId(1), DiskFault::LyingSync { class: FileClass::Wal });
    fixture.write(file, 6, b"promised").unwrap();
    assert!(!fixture.disk.has_lied(fixture.now), "no sync has been ignored yet");
    fixture.sync(file).unwrap();
    assert!(fixture.disk.has_lied(fixture.now));
    fixture.disk.heal(fixture.now, FaultId(1));
    assert!(fixture.disk.has_lied(fixture.now));
    fixture.sync(file).unwrap();
    fixture.write(file, 14, b"more").unwrap();
    assert!(!fixture.disk.has_lied(fixture.now));
}

#[test]
fn a_failed_sync_keeps_the_wal_bytes_that_a_lying_sync_acknowledged() {
    for cache in [FailedSync::Kept, FailedSync::Dropped] {
        let (mut fixture, class) = (Fixture::new(1), FileClass::Wal);
        fixture.disk.create_dir(fixture.caller(), "wal").result.unwrap();
        let file = fixture.open("wal/1");
        fixture.sync_dir("");
        fixture.sync_dir("wal");
        fixture.disk.inject(fixture.now, FaultId(1), DiskFault::LyingSync { class });
        fixture.write(file, 0, b"promised").unwrap();
        fixture.sync(file).unwrap();
        fixture.disk.heal(fixture.now, FaultId(1));
        let failing = DiskFault::SyncError { class, sticky: false, cache };
        fixture.disk.inject(fixture.now, FaultId(2), failing);
        fixture.write(file, 8, b"lost").unwrap();
        fixture.sync(file).unwrap_err();
        assert!(fixture.disk.has_lied(fixture.now), "a power loss could still take them");
        fixture.sync(file).unwrap();
        assert_eq!(fixture.disk.image(fixture.now).bytes(), 8, "{cache:?}");
    }
}

#[test]
fn rot_stale_and_misdirected_writes_are_read_and_counted() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    fixture.write(file, 0, &[0; 4096]).unwrap();
    fixture.sync(file).unwrap();
    fixture.disk.rot(fixture.now, FaultId(1), FileClass::State, 1);
    assert_eq!(fixture.read(file).iter().map(|byte| byte.count_ones()).sum::<u32>(), 1);
    let effect = fixture.disk.effect(FaultId(1));
    assert_eq!((effect.sectors_damaged, effect.damaged_reads), (1, 1));

    let (class, ppm) = (FileClass::State, crate::stream::MILLION);
    fixture.disk.inject(fixture.now, FaultId(2), DiskFault::StaleWrite { class, ppm });
    fixture.write(file, 0, &[1; 512]).unwrap();
    assert!(!fixture.read(file).contains(&1));
    assert_eq!(fixture.disk.effect(FaultId(2)).damaged_reads, 1);
    fixture.write(file, 4096, &[1; 512]).unwrap();
    assert_eq!(fixture.read(file).len(), 4608, "a lost write must still extend the file");
    assert_eq!(fixture.disk.effect(FaultId(2)).damaged_reads, 3);
    let behind = fixture.disk.read(fixture.caller(), file, 1 << 20, 512).result.unwrap();
    assert!(behind.is_empty(), "a read past the end must return nothing");
    fixture.disk.heal(fixture.now, FaultId(2));
    fixture.disk.inject(fixture.now, FaultId(3), DiskFault::MisdirectedWrite { class, ppm });
    fixture.write(file, 512, &[9; 512]).unwrap();
    let content = fixture.read(file);
    assert_eq!(content.len(), 4608);
    let landed: u32 = content.iter().map(|byte| u32::from(*byte == 9)).sum();
    assert_eq!(landed, 512, "the misdirected write must land inside the file");
    assert!(fixture.disk.effect(FaultId(3)).damaged_reads > 0);
}

#[test]
fn disks_are_wiped_exchanged_and_set_back() {
    let (mut one, mut two) = (Fixture::new(1), Fixture::new(2));
    for (fixture, content) in [(&mut one, b"one"), (&mut two, b"two")] {
        let file = fixture.open("state");
        fixture.sync_dir("");
        fixture.write(file, 0, content).unwrap();
        fixture.sync(file).unwrap();
    }
    let early = one.disk.image(one.now);
    let file = one.open("state");
    one.write(file, 0, b"ONE").unwrap();
    one.disk.kill(one.now);
    two.disk.kill(two.now);
    one.disk.swap_contents(one.now, &mut two.disk);
    one.process = one.disk.boot(one.now);
    two.process = two.disk.boot(two.now);
    assert_eq!(one.content("state").unwrap(), b"two");
    assert_eq!(two.content("state").unwrap(), b"ONE");
    one.disk.kill(one.now);
    one.disk.roll_back(one.now, &early);
    one.process = one.disk.boot(one.now);
    assert_eq!(one.content("state").unwrap(), b"one");
    one.disk.kill(one.now);
    one.disk.wipe(one.now);
    one.process = one.disk.boot(one.now);
    assert_eq!(one.content("state"), None);
    one.open("state");
}

#[test]
fn the_files_of_a_class_are_lost_and_the_others_stay() {
    let mut fixture = Fixture::new(1);
    fixture.disk.create_dir(fixture.caller(), "wal").result.unwrap();
    for path in ["wal/1", "state"] {
        let file = fixture.open(path);
        fixture.write(file, 0, path.as_bytes()).unwrap();
        fixture.sync(file).unwrap();
    }
    fixture.sync_dir("");
    fixture.sync_dir("wal");
    fixture.disk.kill(fixture.now);
    fixture.disk.lose(fixture.now, FileClass::Wal);
    fixture.process = fixture.disk.boot(fixture.now);
    fixture.disk.check_invariants();
    assert_eq!(fixture.content("state").unwrap(), b"state");
    let listed = fixture.disk.list(fixture.caller(), "wal").result;
    assert_eq!(listed.unwrap_err().kind(), std::io::ErrorKind::NotFound);
}

#[test]
fn what_is_damaged_stays_so_when_other_files_are_lost() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.write(file, 0, b"whole").unwrap();
    fixture.sync(file).unwrap();
    fixture.sync_dir("");
    fixture.disk.rot(fixture.now, FaultId(1), FileClass::State, 1);
    fixture.disk.kill(fixture.now);
    fixture.disk.lose(fixture.now, FileClass::Wal);
    assert!(fixture.disk.is_damaged(FaultId(1)));
    fixture.disk.lose(fixture.now, FileClass::State);
    assert!(!fixture.disk.is_damaged(FaultId(1)));
}

#[test]
fn a_file_that_is_set_aside_is_neither_damaged_nor_a_target() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.write(file, 0, b"whole").unwrap();
    fixture.sync(file).unwrap();
    fixture.disk.rot(fixture.now, FaultId(1), FileClass::State, 1);
    assert!(fixture.disk.is_damaged(FaultId(1)));
    for directory in ["set-aside", "set-aside/1"] {
        fixture.disk.create_dir(fixture.caller(), directory).result.unwrap();
    }
    fixture.disk.rename(fixture.caller(), "state", "set-aside/1/state").result.unwrap();
    assert!(fixture.disk.is_damaged(FaultId(1)), "the system has not declared the directory");
    assert_ne!(fixture.disk.sectors_of(FileClass::Any), []);
    fixture.disk.set_aside = Some("set-aside");
    assert!(!fixture.disk.is_damaged(FaultId(1)));
    assert_eq!(fixture.disk.sectors_of(FileClass::Any), []);
}

#[test]
fn a_bad_sector_fails_every_read_until_it_is_overwritten() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.write(file, SECTOR, &[7; 512]).unwrap();
    fixture.sync(file).unwrap();
    fixture.disk.break_sectors(fixture.now, FaultId(1), FileClass::State, 9);
    for _ in 0..3 {
        let read = fixture.disk.read(fixture.caller(), file, 0, 600).result;
        assert_eq!(read.unwrap_err().raw_os_error(), Some(libc::EIO));
    }
    assert!(
        fixture.disk.read(fixture.caller(), file, 0, 512).result.is_ok(),
        "other sectors must stay readable"
    );
    assert_eq!(fixture.disk.effect(FaultId(1)).errors, 3);
    fixture.write(file, SECTOR, &[8; 512]).unwrap();
    assert_eq!(fixture.read(file)[512..], [8; 512]);
    assert!(!fixture.disk.is_damaged(FaultId(1)));
}

#[test]
fn a_lying_sync_leaves_a_trace_until_the_next_real_sync() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    fixture.disk.inject(fixture.now, FaultId(1), DiskFault::LyingSync { class: FileClass::Any });
    fixture.write(file, 0, b"owed").unwrap();
    fixture.sync(file).unwrap();
    fixture.disk.heal(fixture.now, FaultId(1));
    assert!(fixture.disk.has_traces_of(fixture.now, FaultId(1)));
    fixture.sync(file).unwrap();
    fixture.write(file, 0, b"later").unwrap();
    assert!(!fixture.disk.has_traces_of(fixture.now, FaultId(1)));
}

#[test]
fn pending_read_errors_fail_one_read_together() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    for id in 1..=3 {
        let once = DiskFault::ReadError { class: FileClass::Any, sticky: false };
        fixture.disk.inject(fixture.now, FaultId(id), once);
    }
    assert!(fixture.disk.read(fixture.caller(), file, 0, 1).result.is_err());
    assert_eq!(fixture.read(file), b"");
    assert_eq!(fixture.disk.effect(FaultId(3)).errors, 1);
}

#[test]
fn opening_and_changing_names_fail_as_faults_say() {
    let mut fixture = Fixture::new(1);
    fixture.open("state");
    let class = FileClass::State;
    let eio = |error: std::io::Error| error.raw_os_error() == Some(libc::EIO);
    let unreadable = DiskFault::ReadError { class, sticky: true };
    fixture.disk.inject(fixture.now, FaultId(1), unreadable);
    assert!(eio(fixture.disk.open(fixture.caller(), "state", Open::Existing).result.unwrap_err()));
    assert!(eio(fixture.disk.list(fixture.caller(), "").result.unwrap_err()));
    fixture.disk.heal(fixture.now, FaultId(1));
    let unwritable = DiskFault::WriteError { class, sticky: true };
    fixture.disk.inject(fixture.now, FaultId(2), unwritable);
    let (rename, remove, create) = (
        fixture.disk.rename(fixture.caller(), "state", "other").result,
        fixture.disk.remove(fixture.caller(), "state").result,
        fixture.disk.open(fixture.caller(), "new", Open::Create).result.map(|_| ()),
    );
    assert!([rename, remove, create].into_iter().all(|result| eio(result.unwrap_err())));
    assert_eq!(fixture.disk.effect(FaultId(2)).errors, 3);
    fixture.disk.heal(fixture.now, FaultId(2));
    let listed = fixture.disk.list(fixture.caller(), "").result.unwrap();
    assert_eq!(listed, ["state"], "failed operations must not change the directory");
}
