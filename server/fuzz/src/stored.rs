//! What lies on disks, or is given on the command line.

use std::path::PathBuf;
use std::sync::LazyLock;

use mettle_server::bolt::ReadError;
use mettle_server::command::Command;
use mettle_server::etcd_file::{Reader, Waived, last_request};
use mettle_server::identity::Identity;
use mettle_server::limits::StoreLimits;
use mettle_server::mvcc::{Build, Import, Revision, Store};
use mettle_server::platform::real::platform;
use mettle_server::wal::{Options, Scan, Wal, damage_in};
use tokio::runtime::Runtime;

use crate::given::{MemoryFile, expect_caught_panics, folder, pieces};

const OWNER: Identity = Identity { cluster_id: 1, member_id: 1 };

/// A command, behind the right version and checksum: what is read is written as it was.
pub fn command(bytes: &[u8]) {
    let mut image = vec![2, 0, 0, 0, 0];
    image.extend(bytes);
    let crc = crc32c::crc32c_append(crc32c::crc32c(&[2]), bytes);
    image[1..5].copy_from_slice(&crc.to_le_bytes());
    let _ = (Command::id(&image), Command::member_change(&image), Command::decode(bytes));
    if let Ok(command) = Command::decode(&image) {
        assert_eq!(Command::decode(&command.encode()), Ok(command), "as it is read back");
    }
}

/// A log of one segment, whose batches have these bodies. Whoever only reads it finds what a restart finds.
pub fn log(bytes: &[u8]) {
    static RUNTIME: LazyLock<(Runtime, PathBuf)> = LazyLock::new(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        (runtime.expect("a runtime"), folder("log"))
    });
    let segment = segment(bytes);
    let mut scan = Scan::default();
    scan.read(1, &segment);
    let damage = |bytes: &[u8]| damage_in("wal/0000000000000001.wal", bytes, OWNER);
    let _ = (scan.is_damaged(1, &segment), damage(&segment), damage(bytes));
    Scan::default().read(1, bytes);

    let (runtime, folder) = &*RUNTIME;
    let wal = folder.join("wal");
    let _ = std::fs::remove_dir_all(&wal);
    std::fs::create_dir_all(&wal).expect("the folder of the log");
    std::fs::write(wal.join("0000000000000001.wal"), &segment).expect("the segment");
    let disk = platform(folder).expect("a platform").disk;
    let opened = runtime.block_on(Wal::open(disk, "wal", OWNER, Options::default()));
    if let Ok((_, recovered)) = opened {
        assert_eq!(recovered.last_index(), scan.last(), "the last entry");
        assert_eq!(recovered.digest(), scan.digest(), "the entries");
    }
}

/// See `server/src/wal/layout.rs`.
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

/// A snapshot of another member. Each piece is a frame: a section's number, and what is in it; of a record only what
/// is sealed.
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
            content.extend(postcard::to_stdvec(&record).expect("plain bytes"));
        } else {
            content.extend(body);
        }
        frames.extend(frame(&content));
    }
    let mut import = begin_import();
    let _ = import.take(bytes);
    let mut import = begin_import();
    let chunk = postcard::to_stdvec(&(true, &frames[..])).expect("plain bytes");
    if import.take(&sealed(&0_u64.to_le_bytes(), &chunk)).is_ok()
        && let Ok(store) = import.finish(false)
    {
        read_all(&store);
    }
}

fn begin_import() -> Import {
    Import::begin(Box::<MemoryFile>::default(), OWNER, StoreLimits::default())
        .expect("an empty file")
}

fn frame(content: &[u8]) -> Vec<u8> {
    [&(content.len() as u32).to_le_bytes()[..], content].concat()
}

fn sealed(salt: &[u8], body: &[u8]) -> Vec<u8> {
    let crc = crc32c::crc32c_append(crc32c::crc32c(salt), body);
    [&crc.to_le_bytes()[..], body].concat()
}

/// What was taken can be read: a store that opens is whole.
fn read_all(store: &Store) {
    store.state_hash().expect("what was taken can be read");
}

/// A file of etcd, with the right checksums in its two heads. What is read makes a store.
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
    let Ok(reader) = Reader::open(file, length, Waived { hash: true, auth: true }) else { return };
    let leases = reader.leases().iter().map(|(id, lease)| (*id, lease.clone()));
    let mut build = Build::begin(OWNER.cluster_id, reader.standing(), leases);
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

/// A segment of etcd's log.
pub fn etcd_log(bytes: &[u8]) {
    let _ = last_request(bytes, &|lease| lease % 2 == 0);
}

/// A command line: words with a zero byte between them; or a configuration file, when the first byte is one.
pub fn flags(bytes: &[u8]) {
    static FILE: LazyLock<PathBuf> = LazyLock::new(|| folder("flags").join("etcd.yaml"));
    let text = String::from_utf8_lossy(bytes);
    let args = match text.strip_prefix('\0') {
        Some(file) => {
            std::fs::write(&*FILE, file).expect("the configuration file");
            vec![format!("--config-file={}", FILE.display())]
        }
        // A file that the fuzzer names is not its own.
        None if text.contains("config-file") => return,
        None => text.split('\0').map(str::to_owned).collect(),
    };
    if let Ok(started) = mettle_server::flags::read(args, [])
        && started.flags.config().is_ok()
    {
        let _ = started.flags.sockets();
    }
}
