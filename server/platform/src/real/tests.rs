//! Tests of the real platform, using a temporary directory and loopback sockets.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{Open, Platform, blocking, reading, timeout};

fn platform_in(dir: &TempDir) -> Platform {
    super::platform(dir.path()).unwrap()
}

#[tokio::test]
async fn a_synced_write_is_read_back_whether_or_not_it_is_whole_pages() {
    let dir = TempDir::new().unwrap();
    let file = platform_in(&dir).disk.open("f", Open::Create).await.unwrap();
    let mut wanted = Vec::new();
    // Each write overwrites bytes that the previous read left in the page cache.
    for (offset, len) in [(0, 8192), (4096, (2 << 20) + 4096), (8192, 100), (1, 4096), (0, 4096)] {
        let bytes: Vec<u8> = (0..len).map(|at| ((at + offset + len) % 251) as u8).collect();
        wanted.resize(wanted.len().max(offset + len), 0);
        wanted[offset..offset + len].copy_from_slice(&bytes);
        file.write_and_sync(offset as u64, bytes.into(), || ()).await.unwrap().unwrap();
        assert!(file.read_at(0, usize::MAX).await.unwrap() == wanted, "{len} bytes at {offset}");
    }
}

#[tokio::test]
async fn files_are_written_read_cut_renamed_and_listed() {
    let dir = TempDir::new().unwrap();
    let disk = platform_in(&dir).disk;
    assert_eq!(disk.list("a").await.err().unwrap().kind(), io::ErrorKind::NotFound);
    disk.create_dir("a/b").await.unwrap();
    disk.create_dir("a/b").await.unwrap();
    let absent = disk.open("a/b/f", Open::Existing).await;
    assert_eq!(absent.err().unwrap().kind(), io::ErrorKind::NotFound);
    let file = disk.open("a/b/f", Open::Create).await.unwrap();
    file.write_at(3, Bytes::from_static(b"hello")).await.unwrap();
    file.sync_data().await.unwrap();
    file.forget_cached().await.unwrap();
    assert_eq!(file.len().await.unwrap(), 8);
    assert_eq!(file.read_at(0, 5).await.unwrap(), b"\0\0\0he");
    assert_eq!(file.read_at(6, usize::MAX).await.unwrap(), b"lo");
    assert_eq!(file.read_at(9, 4).await.unwrap(), b"");
    file.set_len(5).await.unwrap();
    disk.rename("a/b/f", "a/g").await.unwrap();
    disk.sync_dir("a").await.unwrap();
    assert_eq!(disk.list("a").await.unwrap(), ["b", "g"]);
    let again = disk.open("a/g", Open::Existing).await.unwrap();
    assert_eq!(again.read_at(3, 9).await.unwrap(), b"he");
    disk.open("a/g", Open::Truncate).await.unwrap();
    assert_eq!(again.len().await.unwrap(), 0);
    disk.remove("a/g").await.unwrap();
    disk.sync_dir("").await.unwrap();
    assert_eq!(disk.list("").await.unwrap(), ["a"]);
}

#[tokio::test]
async fn paths_out_of_the_directory_are_refused() {
    let dir = TempDir::new().unwrap();
    let disk = platform_in(&dir).disk;
    for path in ["../x", "/etc/passwd", "a/../../x", "./x"] {
        let refused = disk.open(path, Open::Create).await.err().unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidInput, "{path}");
    }
}

#[tokio::test]
async fn a_second_server_does_not_get_the_lock() {
    let dir = TempDir::new().unwrap();
    let (first, second) = (platform_in(&dir).disk, platform_in(&dir).disk);
    first.lock().await.unwrap();
    first.lock().await.unwrap();
    let refused = second.lock().await.err().unwrap();
    assert_eq!(refused.kind(), io::ErrorKind::WouldBlock);
    assert!(refused.to_string().contains("another server uses this directory"), "{refused}");
    drop(first);
    second.lock().await.unwrap();
}

#[tokio::test]
async fn blocking_work_runs_in_order_and_returns_its_value() {
    let dir = TempDir::new().unwrap();
    let disk = platform_in(&dir).disk;
    let order = Arc::new(std::sync::Mutex::new(Vec::new()));
    let jobs = (0..10).map(|number| {
        let order = Arc::clone(&order);
        blocking(&disk, move || {
            order.lock().unwrap().push(number);
            number * 2
        })
    });
    let values = futures_util::future::join_all(jobs).await;
    assert_eq!(values, (0..10).map(|number| number * 2).collect::<Vec<_>>());
    assert_eq!(*order.lock().unwrap(), (0..10).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_panic_in_blocking_work_reaches_the_caller() {
    let dir = TempDir::new().unwrap();
    let disk = platform_in(&dir).disk;
    let task = tokio::spawn(disk.run(Box::new(|| panic!("halt"))));
    assert!(task.await.unwrap_err().is_panic());
    assert_eq!(blocking(&disk, || 7).await, 7, "the worker thread must survive a panic");
}

#[tokio::test]
async fn the_state_file_keeps_what_the_store_writes() {
    let dir = TempDir::new().unwrap();
    let disk = platform_in(&dir).disk;
    let file = disk.state_file("store").unwrap();
    assert_eq!(file.size().unwrap(), 0);
    file.set_len(8192).unwrap();
    file.write(4096, b"page").unwrap();
    file.sync_data().unwrap();
    drop(file);
    let again = disk.state_file("store").unwrap();
    let mut bytes = [0; 5];
    again.read(4096, &mut bytes).unwrap();
    assert_eq!((again.size().unwrap(), &bytes), (8192, b"page\0"));
}

#[tokio::test]
async fn a_full_disk_is_reported_as_such() {
    let dir = TempDir::new().unwrap();
    let disk = platform_in(&dir).disk;
    // `/dev/full` emulates a full disk.
    std::os::unix::fs::symlink("/dev/full", dir.path().join("file")).unwrap();
    let file = disk.open("file", Open::Existing).await.unwrap();
    let error = file.write_at(0, Bytes::from_static(b"x")).await.err().unwrap();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
}

#[tokio::test]
async fn streams_carry_bytes_and_a_taken_port_is_named() {
    let dir = TempDir::new().unwrap();
    let net = platform_in(&dir).net;
    let mut listener = net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let addr = listener.local_addr().unwrap();
    let taken = net.listen(addr).await.err().unwrap();
    assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);
    assert!(taken.to_string().contains(&addr.to_string()), "{taken}");
    let mut client = net.connect(addr).await.unwrap();
    let (mut server, _) = listener.accept().await.unwrap();
    client.write_all(b"ping").await.unwrap();
    let mut bytes = [0; 4];
    server.read_exact(&mut bytes).await.unwrap();
    assert_eq!(&bytes, b"ping");
    drop(listener);
    assert!(net.connect(addr).await.is_err());
}

#[tokio::test]
async fn timers_fire_move_and_bound_other_work() {
    let dir = TempDir::new().unwrap();
    let clock = platform_in(&dir).clock;
    let before = clock.now();
    clock.sleep(Duration::from_millis(2)).await;
    assert!(clock.now() - before >= Duration::from_millis(2));
    let mut timer = clock.sleep(Duration::from_hours(1));
    timer.as_mut().reset(before);
    timer.await;
    let never = timeout(&*clock, Duration::from_millis(1), std::future::pending::<()>());
    assert!(never.await.is_err());
}

#[test]
fn entropy_does_not_repeat() {
    let dir = TempDir::new().unwrap();
    let entropy = platform_in(&dir).entropy;
    assert_ne!(entropy.next_u64(), entropy.next_u64());
}

#[tokio::test]
async fn a_cancelled_read_is_skipped() {
    let dir = TempDir::new().unwrap();
    let disk = platform_in(&dir).disk;
    let readers = super::disk::readers();
    let gate = Arc::new(std::sync::Barrier::new(readers + 1));
    for _ in 0..readers {
        let gate = Arc::clone(&gate);
        drop(disk.read(Box::new(move || {
            gate.wait();
        })));
    }
    let (works, worked) = tokio::sync::oneshot::channel();
    // Submit a read while every reader thread is busy, then cancel it.
    assert!(reading(&disk, move || works.send(()).is_ok()).now_or_never().is_none());
    gate.wait();
    assert!(worked.await.is_err(), "a cancelled read must be dropped without running");
    assert_eq!(reading(&disk, || 7).await, 7);
}

#[tokio::test]
async fn a_read_from_disk_returns_any_range() {
    let dir = TempDir::new().unwrap();
    let file = platform_in(&dir).disk.open("f", Open::Truncate).await.unwrap();
    let bytes: Bytes = (0..(1 << 20) + 9000).map(|at: usize| (at % 251) as u8).collect();
    file.write_at(0, bytes.clone()).await.unwrap();
    for (offset, len) in [(0, 4096), (4000, 200), (7, bytes.len()), (bytes.len() + 1, 5)] {
        let expected = &bytes[offset.min(bytes.len())..(offset + len).min(bytes.len())];
        assert!(file.read_from_disk(offset as u64, len).await.unwrap() == expected, "{offset}");
    }
}
