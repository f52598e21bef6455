//! Tests that pin the on-disk format, and that a WAL of another format version or member is rejected.

use super::*;

fn hex(bytes: &[u8]) -> String {
    let lines: Vec<String> = bytes
        .chunks(20)
        .filter(|line| line.iter().any(|byte| *byte != 0))
        .map(|line| line.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" "))
        .collect();
    lines.join("\n")
}

#[test]
fn the_layout_is_pinned() {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open(&disk).unwrap();
    now(wal.append(&batch(Some(hard(5, 2, 1)), vec![entry(1, 5, "hi")]))).unwrap();
    now(wal.sync()).unwrap();
    expect![[r"
        4d 45 54 54 4c 45 4c 47 02 00 00 00 c1 00 00 00 00 00 00 00
        3e 00 00 00 00 00 00 00 01 00 00 00 00 00 00 00 01 00 00 00
        00 00 00 00 01 00 00 00 00 00 00 00 00 00 00 00 9c 99 ee 09
        4d 42 41 54 0d 00 00 00 01 00 00 00 00 00 00 00 01 00 00 00
        00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 13 b7 96 91
        01 00 00 00 00 01 00 00 00 00 00 00 00 00 00 00 00 00 00 00
        00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 00 4d 42 41 54
        0e 00 00 00 01 00 00 00 00 00 00 00 02 00 00 00 00 00 00 00
        01 00 00 00 00 00 00 00 13 b7 96 91 51 c1 19 ca 01 05 02 01
        00 00 00 01 05 01 01 02 68 69 00 00 00 00 00 00 00 00 00 00"]]
    .assert_eq(&hex(&disk.bytes(FIRST)));
}

#[test]
fn an_unconverted_log_of_version_1_is_refused_by_name() {
    // A segment header in format version 1.
    let old = "4d455454 4c454c47 01000000 c1000000 00000000 3e000000 00000000 01000000 00000000 \
               01000000 00000000 01000000 00000000 00000000 90be952d";
    let digits: String = old.split_whitespace().collect();
    let bytes = (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16));
    let disk = MemoryDisk::default();
    drop(open(&disk).unwrap());
    disk.set_bytes(FIRST, bytes.collect::<Result<_, _>>().unwrap());
    let text = open(&disk).map(|_| ()).unwrap_err().to_string();
    let expected = "WAL: wal/0000000000000001.wal has format version 1, but this binary supports \
        versions 2 to 3; run the release that wrote it (mettled converts version 1 at startup)";
    assert_eq!(text, expected);
}

#[test]
fn the_log_of_another_member_is_refused() {
    let (disk, _) = small_log();
    let other = Identity { member_id: 0x77, ..IDENTITY };
    let opened = now(Wal::open(Arc::new(disk), "wal", other, Options::default()));
    let message = opened.err().unwrap().to_string();
    let finding = "WAL: wal/0000000000000001.wal belongs to member 3e of cluster c1, but this is member 77 of cluster c1.";
    assert!(message.starts_with(finding), "{message}");
}

#[test]
fn a_segment_of_another_version_is_refused() {
    let (disk, _) = small_log();
    let mut bytes = disk.bytes(FIRST);
    bytes[8] = 4;
    disk.set_bytes(FIRST, bytes.clone());
    let rotten = open(&disk).err().unwrap();
    assert!(matches!(rotten, WalError::Corrupt { .. }), "{rotten}");
    let crc = crc32c::crc32c(&bytes[..56]);
    bytes[56..60].copy_from_slice(&crc.to_le_bytes());
    disk.set_bytes(FIRST, bytes);
    let expected = expect![
        "WAL: wal/0000000000000001.wal has format version 4, but this binary supports versions 2 \
         to 3; run the release that wrote it (mettled converts version 1 at startup)"
    ];
    expected.assert_eq(&open(&disk).err().unwrap().to_string());
}
