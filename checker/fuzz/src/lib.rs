//! Fuzz targets for the importers. No input may cause a panic, either while it is read or while it is checked. An etcd
//! history that was read must also survive a round trip through both of Mettle's formats.

mod seeds;

use std::io::Cursor;

use mettle_check::import::{Format, Input, read_from, read_report};
use mettle_check::judge;
use mettle_checker::history::binary::MAGIC;
use mettle_checker::history::{History, Limits, read_stream};
use mettle_checker::{Options, check};

pub use seeds::seeds;

/// Limits the steps so that a check takes milliseconds. The verdict may then be `unknown`.
fn options() -> Options {
    Options { steps: 2_000, ..Options::default() }
}

/// Fuzzes Mettle's NDJSON format.
pub fn lines(bytes: &[u8]) {
    read(bytes, Format::named("v1"));
}

/// Fuzzes the binary format. Wraps the input in blocks with valid checksums, which a fuzzer cannot guess.
pub fn binary(content: &[u8]) {
    let count = content.first().copied().unwrap_or(0);
    let mut file = MAGIC.to_vec();
    let rest = content.get(1..).unwrap_or_default();
    for content in [b"\0{\"version\":1}", &[&[1], rest].concat()[..], &[2, count]] {
        file.extend((content.len() as u32).to_le_bytes());
        file.extend(crc32c::crc32c(content).to_le_bytes());
        file.extend(content);
    }
    read(&file, Format::named("binary"));
    read(content, Format::named("binary"));
}

/// Fuzzes etcd robustness reports. The input is `operations.json`, a zero byte, and `watch.json`.
pub fn etcd(bytes: &[u8]) {
    let mut files = bytes.splitn(2, |byte| *byte == 0);
    let (operations, watches) = (files.next().unwrap_or(&[]), files.next().unwrap_or(&[]));
    if let Ok(input) = read_report(operations, watches) {
        done(&input);
    }
}

/// Fuzzes Jepsen logs.
pub fn jepsen(bytes: &[u8]) {
    read(bytes, Format::named("jepsen"));
}

/// Fuzzes Knossos histories.
pub fn knossos(bytes: &[u8]) {
    read(bytes, Format::named("knossos"));
}

/// Fuzzes Porcupine key-value histories.
pub fn porcupine(bytes: &[u8]) {
    read(bytes, Format::named("porcupine"));
}

/// Fuzzes all formats. The first byte selects the format by its index in `Format::all`.
pub fn named(bytes: &[u8]) {
    let Some((place, content)) = bytes.split_first() else { return };
    let formats: Vec<Format> = Format::all().collect();
    read(content, Some(formats[usize::from(*place) % formats.len()]));
}

/// Fuzzes format detection.
pub fn any(bytes: &[u8]) {
    read(bytes, None);
}

fn read(bytes: &[u8], format: Option<Format>) {
    let from = Box::new(Cursor::new(bytes.to_vec()));
    match read_from("fuzz", from, format, Limits::default()) {
        Ok(input) => done(&input),
        Err(error) => assert!(error.to_string().starts_with("fuzz")),
    }
}

fn done(input: &Input) {
    if let Input::KeySpace(history) = input {
        let lines = history.write_to(Vec::new()).expect("writing to memory cannot fail");
        assert_eq!(&again(&lines), history, "NDJSON round trip");
        let binary = history.write_binary_to(Vec::new()).expect("writing to memory cannot fail");
        assert_eq!(&again(&binary), history, "binary round trip");
        check(history, &options());
    } else {
        judge(input, &options());
    }
}

fn again(bytes: &[u8]) -> History {
    let read = read_stream("again".to_owned(), bytes, Limits::default());
    read.unwrap_or_else(|error| panic!("cannot read back the written history: {error}")).0
}
