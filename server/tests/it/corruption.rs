//! Corrupts a value on disk while members run. They must fetch that record from a peer and keep their state files.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_api::etcdserverpb::{DefragmentRequest, PutRequest, RangeRequest};

use super::three_members::{ATTEMPTS, Member, PAUSE, declare, start};

const VALUE: &[u8] = b"the value that is going to rot";
const REPAIRED: &str = "mettle_damage_mended_total{what=\"records\",by=\"peer\"} 1";

/// Waits until [`VALUE`] appears in `file`, and returns its offset.
async fn value_offset(member: &Member, file: &Path) -> u64 {
    for _ in 0..ATTEMPTS {
        let bytes = fs::read(file).unwrap();
        if let Some(at) = bytes.windows(VALUE.len()).position(|window| window == VALUE) {
            return at as u64;
        }
        member.clock.sleep(PAUSE).await;
    }
    panic!("the value was not flushed to {}", file.display());
}

fn metrics(client: SocketAddr) -> String {
    let mut connection = TcpStream::connect(client).unwrap();
    connection.write_all(b"GET /metrics HTTP/1.1\r\nhost: m\r\nconnection: close\r\n\r\n").unwrap();
    let mut page = String::new();
    connection.read_to_string(&mut page).unwrap();
    page
}

async fn is_repaired(member: &Member) -> bool {
    let client = member.client;
    for _ in 0..ATTEMPTS {
        assert!(!member.ended.is_finished(), "the member at {client} exited unexpectedly");
        if tokio::task::spawn_blocking(move || metrics(client)).await.unwrap().contains(REPAIRED) {
            return true;
        }
        member.clock.sleep(PAUSE).await;
    }
    false
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_range_that_reads_a_corrupt_record_waits_for_the_repair() {
    let mut declared = declare("rot-read");
    for (_, config) in &mut declared {
        // Disable the value cache, so every read goes to disk. The scrubber stays idle for ten minutes by default.
        config.limits.store.values_bytes = 0;
    }
    let files: Vec<_> = declared.iter().map(|(dir, _)| dir.join("state.redb")).collect();
    let members = start(declared);
    members[0].serves().await;
    let mut kv = KvClient::new(members[0].channel());
    let put = PutRequest { key: "b".into(), value: VALUE.into(), ..PutRequest::default() };
    kv.put(put).await.unwrap();
    // Enough entries to trigger a flush of the store.
    for _ in 0..10 {
        members[0].serves().await;
    }
    let at = value_offset(&members[0], &files[0]).await;
    // Reads go to the file only once the flush has finished. `Defragment` waits for the flush, so use it to wait.
    MaintenanceClient::new(members[0].channel()).defragment(DefragmentRequest {}).await.unwrap();
    File::options().write(true).open(&files[0]).unwrap().write_all_at(b"T", at).unwrap();
    let range = RangeRequest { key: "b".into(), ..RangeRequest::default() };
    assert_eq!(kv.range(range).await.unwrap().into_inner().kvs[0].value, VALUE);
    assert!(is_repaired(&members[0]).await);
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn two_members_with_the_same_corrupt_record_fetch_it_and_stay_up() {
    let mut declared = declare("rot-repaired");
    for (_, config) in &mut declared {
        config.limits.scrub_after = PAUSE;
        // Disable the value cache, so every read goes to disk.
        config.limits.store.values_bytes = 0;
    }
    let files: Vec<_> = declared.iter().map(|(dir, _)| dir.join("state.redb")).collect();
    let members = start(declared);
    members[0].serves().await;
    let put = PutRequest { key: "b".into(), value: VALUE.into(), ..PutRequest::default() };
    KvClient::new(members[0].channel()).put(put).await.unwrap();
    let mut offsets = Vec::new();
    for (member, file) in members.iter().zip(&files) {
        member.serves().await;
        offsets.push(value_offset(member, file).await);
    }
    let inodes = || files.iter().map(|file| fs::metadata(file).unwrap().ino()).collect::<Vec<_>>();
    let before = inodes();
    for (file, at) in files.iter().zip(offsets).take(2) {
        File::options().write(true).open(file).unwrap().write_all_at(b"T", at).unwrap();
    }
    for member in &members[..2] {
        assert!(
            is_repaired(member).await,
            "the member at {} did not repair the record",
            member.client
        );
        let range = RangeRequest { key: "b".into(), ..RangeRequest::default() };
        let read = KvClient::new(member.channel()).range(range).await.unwrap().into_inner();
        assert_eq!(read.kvs[0].value, VALUE);
    }
    for member in &members {
        member.serves().await;
    }
    assert_eq!(inodes(), before, "a snapshot replaced a state file");
}
