//! What survives a power loss or a process kill, and the order in which operations take effect.

use std::io::ErrorKind;

use super::*;

#[test]
fn what_was_not_synced_is_lost_and_what_was_stays() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    fixture.write(file, 0, b"durable").unwrap();
    fixture.sync(file).unwrap();
    assert!(!fixture.disk.has_unsynced(fixture.now));
    fixture.write(file, 0, b"volatil").unwrap();
    assert!(fixture.disk.has_unsynced(fixture.now));
    let effect = fixture.lose_power(PowerLoss::clean(Keep::Nothing));
    assert_eq!(fixture.content("state").unwrap(), b"durable");
    assert_eq!((effect.unsynced_sectors, effect.sectors_lost), (1, 1));
}

#[test]
fn a_sync_under_way_counts_for_nothing() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    fixture.write(file, 0, b"bytes").unwrap();
    let done = fixture.disk.sync(fixture.caller(), file);
    fixture.now = done.due_ns - 1;
    fixture.lose_power(PowerLoss::clean(Keep::Nothing));
    assert_eq!(fixture.content("state").unwrap(), b"");
}

#[test]
fn a_sync_covers_only_what_was_written_before_it_was_called() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    fixture.write(file, 0, b"before").unwrap();
    let done = fixture.disk.sync(fixture.caller(), file);
    fixture.write(file, 0, b"after!").unwrap();
    fixture.now = done.due_ns;
    fixture.lose_power(PowerLoss::clean(Keep::Nothing));
    assert_eq!(fixture.content("state").unwrap(), b"before");
}

#[test]
fn names_are_durable_only_after_their_directory() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("unsynced");
    fixture.write(file, 0, b"bytes").unwrap();
    fixture.sync(file).unwrap();
    assert_eq!(fixture.lose_power(PowerLoss::clean(Keep::Nothing)).names_lost, 1);
    assert_eq!(fixture.content("unsynced"), None);

    let file = fixture.open("old");
    fixture.write(file, 0, b"bytes").unwrap();
    fixture.sync(file).unwrap();
    fixture.sync_dir("");
    fixture.disk.rename(fixture.caller(), "old", "new").result.unwrap();
    assert_eq!(fixture.content("new").unwrap(), b"bytes");
    fixture.lose_power(PowerLoss::clean(Keep::Nothing));
    assert_eq!(fixture.content("new"), None);
    assert_eq!(fixture.content("old").unwrap(), b"bytes");

    fixture.disk.remove(fixture.caller(), "old").result.unwrap();
    fixture.lose_power(PowerLoss::clean(Keep::Nothing));
    assert_eq!(fixture.content("old").unwrap(), b"bytes", "a removal is undone too");
    fixture.disk.remove(fixture.caller(), "old").result.unwrap();
    fixture.sync_dir("");
    fixture.lose_power(PowerLoss::clean(Keep::Everything));
    assert_eq!(fixture.content("old"), None);
}

#[test]
fn a_file_in_a_directory_that_was_not_synced_is_lost_with_it() {
    let mut fixture = Fixture::new(1);
    fixture.disk.create_dir(fixture.caller(), "wal/deep").result.unwrap();
    let file = fixture.open("wal/deep/1");
    fixture.sync(file).unwrap();
    fixture.sync_dir("wal/deep");
    assert_eq!(
        fixture.disk.list(fixture.caller(), "wal").result.unwrap(),
        ["deep"],
        "list must return entry names, not paths"
    );
    fixture.lose_power(PowerLoss::clean(Keep::Nothing));
    assert_eq!(
        fixture.disk.list(fixture.caller(), "wal").result.unwrap_err().kind(),
        ErrorKind::NotFound
    );
}

#[test]
fn a_killed_process_leaves_its_page_cache_and_its_lock_behind() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.write(file, 0, b"cached").unwrap();
    fixture.disk.lock(fixture.caller()).result.unwrap();
    let again = fixture.disk.lock(fixture.caller()).result;
    assert_eq!(again.unwrap_err().kind(), ErrorKind::WouldBlock);
    let ghost = fixture.caller();
    fixture.disk.kill(fixture.now);
    let write = fixture.disk.write(ghost, file, 0, Bytes::from_static(b"ghost!"));
    assert_eq!(errno(write.result), Some(libc::EIO));
    fixture.process = fixture.disk.boot(fixture.now);
    let write = fixture.disk.write(ghost, file, 0, Bytes::from_static(b"ghost!"));
    assert_eq!(errno(write.result), Some(libc::EIO));
    assert_eq!(errno(fixture.disk.sync(ghost, file).result), Some(libc::EIO));
    assert_eq!(fixture.content("state").unwrap(), b"cached");
    fixture.disk.lock(fixture.caller()).result.unwrap();
    fixture.lose_power(PowerLoss::clean(Keep::Nothing));
    assert_eq!(fixture.content("state"), None);
}

#[test]
fn a_file_takes_the_operations_of_two_threads_in_the_order_of_their_calls() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    let metered = Caller { mode: IoMode::Metered, ..fixture.caller() };
    let write = |disk: &mut Volume, at, bytes| {
        disk.write(metered, file, at, Bytes::from_static(bytes)).result.unwrap();
    };
    fixture.disk.begin_job();
    fixture.disk.sync(metered, file).result.unwrap();
    write(&mut fixture.disk, 0, b"writer");
    assert_eq!(fixture.disk.end_job(), MS);
    // The second thread's job starts while the first thread's job is still in flight.
    fixture.disk.begin_job();
    write(&mut fixture.disk, 6, b"reader");
    fixture.disk.end_job();
    fixture.disk.check_invariants();
}

#[test]
fn a_write_does_not_overtake_the_sync_of_an_earlier_job() {
    let mut fixture = Fixture::new(1);
    let file = fixture.open("state");
    fixture.sync_dir("");
    let metered = Caller { mode: IoMode::Metered, ..fixture.caller() };
    for bytes in [b"commit", b"reused"] {
        fixture.disk.begin_job();
        fixture.disk.write(metered, file, 0, Bytes::from_static(bytes)).result.unwrap();
        fixture.disk.sync(metered, file).result.unwrap();
        fixture.disk.end_job();
    }
    fixture.lose_power(PowerLoss::clean(Keep::Everything));
    assert_eq!(fixture.content("state").unwrap(), b"commit");
}

#[test]
fn operations_after_the_crash_point_are_undone() {
    for (power, stalls) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut fixture = Fixture::new(1);
        let file = fixture.open("state");
        fixture.sync_dir("");
        let metered = Caller { mode: IoMode::Metered, ..fixture.caller() };
        if stalls {
            fixture.disk.inject(fixture.now, FAULT, DiskFault::Stall);
        }
        fixture.disk.begin_job();
        let write = |disk: &mut Volume, at, bytes| {
            disk.write(metered, file, at, Bytes::from_static(bytes)).result.unwrap();
        };
        write(&mut fixture.disk, 0, b"page");
        fixture.disk.sync(metered, file).result.unwrap();
        write(&mut fixture.disk, 4, b"header");
        assert_eq!(fixture.disk.end_job(), MS);
        assert_eq!(fixture.read(file), b"pageheader");
        // The header write follows a sync that has not completed at the crash, so it must be undone.
        fixture.now += if stalls { 1_000 * MS } else { 0 };
        if power {
            fixture.lose_power(PowerLoss::clean(Keep::Everything));
        } else {
            fixture.disk.kill(fixture.now);
            fixture.process = fixture.disk.boot(fixture.now);
        }
        assert_eq!(fixture.content("state").unwrap(), b"page");
    }
}

#[test]
fn garbage_reaches_what_was_synced_beside_a_write_but_not_the_header() {
    let policy = PowerLoss {
        garbage_ppm: crate::stream::MILLION,
        region: 4096,
        spares_header: true,
        ..PowerLoss::clean(Keep::Nothing)
    };
    let damaged = |path: &str, at: usize| -> Vec<usize> {
        let mut fixture = Fixture::new(1);
        fixture.disk.create_dir(fixture.caller(), "wal").result.unwrap();
        fixture.sync_dir("");
        let file = fixture.open(path);
        fixture.sync_dir("wal");
        fixture.sync_dir("");
        fixture.write(file, 0, &[7; 12288]).unwrap();
        fixture.sync(file).unwrap();
        fixture.write(file, at as u64, &[8; 512]).unwrap();
        fixture.lose_power(policy);
        let content = fixture.content(path).unwrap();
        (0..3).filter(|page| content[page * 4096..][..4096].iter().any(|b| *b != 7)).collect()
    };
    assert_eq!(damaged("wal/1", 5120), [1], "only the written page may be corrupted");
    assert_eq!(damaged("wal/1", 512), [0]);
    assert_eq!(damaged("state", 512), [0; 0], "the header page must stay intact");
    assert_eq!(damaged("state", 4096), [1]);
}
