//! Fuzzes the parsers of on-disk formats, command-line flags and the configuration file.

use std::path::PathBuf;
use std::sync::LazyLock;

use mettle_server::bolt::ReadError;
use mettle_server::command::Command;
use mettle_server::etcd_file::{Reader, SkippedChecks, last_request};
use mettle_server::identity::Identity;
use mettle_server::limits::StoreLimits;
use mettle_server::mvcc::{SnapshotBuilder, Import, Revision, Store};
use mettle_server::platform::real::platform;
use mettle_server::wal::{Options, Scan, Wal, damage_in};
use tokio::runtime::Runtime;

use crate::support::{MemoryFile, directory, expect_caught_panics, pieces};

const OWNER: Identity = Identity { cluster_id: 1, member_id: 1 };

/// Decodes the input as a command with a valid version and checksum. A decoded command must round-trip.
pub fn command(bytes: &[u8]) {
    let mut image = vec![2, 0, 0, 0, 0];
    image.extend(bytes);
    let crc = crc32c::crc32c_append(crc32c::crc32c(&[2]), bytes);
    image[1..5].copy_from_slice(&crc.to_le_bytes());
    let _ = (Command::id(&image), Command::member_change(&image), Command::decode(bytes));
    if let Ok(command) = Command::decode(&image) {
        assert_eq!(
            Command::decode(&command.encode()),
            Ok(command),
            "the command does not round-trip"
        );
    }
}

/// Builds a WAL segment whose batch bodies are the input's chunks. A read-only scan must agree with recovery.
pub fn log(bytes: &[u8]) {
    static RUNTIME: LazyLock<(Runtime, PathBuf)> = LazyLock::new(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        (runtime.expect("create the runtime"), directory("log"))
    });
    let segment = segment(bytes);
    let mut scan = Scan::default();
    scan.read(1, &segment);
    let damage = |bytes: &[u8]| damage_in("wal/0000000000000001.wal", bytes, OWNER);
    let _ = (scan.is_damaged(1, &segment), damage(&segment), damage(bytes));
    Scan::default().read(1, bytes);

    let (runtime, directory) = &*RUNTIME;
    let wal = directory.join("wal");
    let _ = std::fs::remove_dir_all(&wal);
    std::fs::create_dir_all(&wal).expect("create the WAL directory");
    std::fs::write(wal.join("0000000000000001.wal"), &segment).expect("write the WAL segment");
    let disk = platform(directory).expect("create the platform").disk;
    let opened = runtime.block_on(Wal::open(disk, "wal", OWNER, Options::default()));
    if let Ok((_, recovered)) = opened {
        assert_eq!(
            recovered.last_index(),
            scan.last(),
            "recovery and scan disagree on the last index"
        );
        assert_eq!(recovered.digest(), scan.digest(), "recovery and scan disagree on the entries");
    }
}

/// Builds a WAL segment with valid headers and checksums. Must match `server/core/src/wal/layout.rs`.
fn segment(bytes: &[u8]) -> Vec<u8> {
    let mut segment = b"METTLELG".to_vec();
    segment.extend(2_u32.to_le_bytes());
    for number in [OWNER.cluster_id, OWNER.member_id, 1, 1, 1] {
        segment.extend(number.to_le_bytes());
    }
    segment.extend(0_u32.to_le_bytes());
    segment.extend(crc32c::crc32c(&segment).to_le_bytes());
    let mut before = 0_u32;
    for (sequence, body) in (1_u64..).zip(pieces(bytes)) {
        let mut head = b"MBAT".to_vec();
        head.extend((body.len() as u32).to_le_bytes());
        for number in [1, sequence, sequence - 1] {
            head.extend(number.to_le_bytes());
        }
        head.extend(before.to_le_bytes());
        let owner = [OWNER.cluster_id.to_le_bytes(), OWNER.member_id.to_le_bytes()].concat();
        before = crc32c::crc32c(&[&owner, &head, body].concat());
        segment.extend([&head, &before.to_le_bytes()[..], body].concat());
    }
    segment
}

/// Imports the input as a peer's snapshot. Each chunk is one frame: a section number and its content. For a record, the
/// chunk supplies only the checksummed body.
pub fn snapshot(bytes: &[u8]) {
    expect_caught_panics();
    let mut frames = frame(&[2, OWNER.cluster_id as u8]);
    for (place, piece) in (2..).zip(pieces(bytes)) {
        let Some((section, body)) = piece.split_first() else { continue };
        let mut content = vec![*section, 1];
        if *section == 4 {
            let revision = Revision { main: place, sub: 0 };
            let salt = [&revision.main.to_le_bytes()[..], &revision.sub.to_le_bytes()].concat();
            let record = (revision, &sealed(&salt, body)[..]);
            content.extend(postcard::to_stdvec(&record).expect("encode with postcard"));
        } else {
            content.extend(body);
        }
        frames.extend(frame(&content));
    }
    let mut import = begin_import();
    let _ = import.take(bytes);
    let mut import = begin_import();
    let chunk = postcard::to_stdvec(&(true, &frames[..])).expect("encode with postcard");
    if import.take(&sealed(&0_u64.to_le_bytes(), &chunk)).is_ok()
        && let Ok(store) = import.finish(false)
    {
        read_all(&store);
    }
}

fn begin_import() -> Import {
    Import::begin(Box::<MemoryFile>::default(), OWNER, StoreLimits::default())
        .expect("start an import into an empty file")
}

fn frame(content: &[u8]) -> Vec<u8> {
    [&(content.len() as u32).to_le_bytes()[..], content].concat()
}

fn sealed(salt: &[u8], body: &[u8]) -> Vec<u8> {
    let crc = crc32c::crc32c_append(crc32c::crc32c(salt), body);
    [&crc.to_le_bytes()[..], body].concat()
}

/// Asserts that a successfully imported store is fully readable.
fn read_all(store: &Store) {
    store.state_hash().expect("an imported store is readable");
}

/// Imports the input as an etcd database file, with valid checksums in both meta pages. The result must be readable.
pub fn etcd_file(bytes: &[u8]) {
    expect_caught_panics();
    let mut file = bytes.to_vec();
    for head in [0, 4096] {
        if let Some(head) = file.get_mut(head + 16..head + 80) {
            let hash = head[..56].iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
                (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
            });
            head[56..].copy_from_slice(&hash.to_le_bytes());
        }
    }
    let length = file.len() as u64;
    let Ok(reader) = Reader::open(file, length, SkippedChecks { hash: true, auth: false }) else { return };
    let leases = reader.leases().iter().map(|(id, lease)| (*id, lease.clone()));
    let mut build = SnapshotBuilder::begin(OWNER.cluster_id, reader.standing(), leases);
    let mut import = begin_import();
    let done = reader.changes(&mut |revision, kv| {
        let mut chunks = build.add(revision, &kv);
        let taken = chunks.try_for_each(|chunk| import.take(&chunk));
        taken.map_err(|error| ReadError::Refused(error.to_string()))
    });
    if done.is_ok()
        && import.take(&build.end()).is_ok()
        && let Ok(store) = import.finish(false)
    {
        read_all(&store);
    }
}

/// Parses the input as an etcd WAL segment.
pub fn etcd_log(bytes: &[u8]) {
    let _ = last_request(bytes, &|lease| lease % 2 == 0);
}

/// Parses the input as NUL-separated arguments or, if its first byte is NUL, as a configuration file.
pub fn flags(bytes: &[u8]) {
    static FILE: LazyLock<PathBuf> = LazyLock::new(|| directory("flags").join("etcd.yaml"));
    let text = String::from_utf8_lossy(bytes);
    let args = match text.strip_prefix('\0') {
        Some(file) => {
            std::fs::write(&*FILE, file).expect("write the configuration file");
            vec![format!("--config-file={}", FILE.display())]
        }
        // Do not let the fuzzer open arbitrary files.
        None if text.contains("config-file") => return,
        None => text.split('\0').map(str::to_owned).collect(),
    };
    if let Ok(started) = mettle_server::flags::read(args, [])
        && started.flags.config().is_ok()
    {
        let _ = started.flags.sockets();
    }
}
