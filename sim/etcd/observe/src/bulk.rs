//! The harness's loops over megabytes. They are in this crate because `cargo sim` optimises it.

use std::fs::File;
use std::hash::Hasher as _;
use std::io::{self, BufWriter, Write as _};

use mettle_world::trace::Line;
use siphasher::sip128::{Hasher128 as _, SipHasher13};
use twox_hash::XxHash3_128;

/// Returns the hash of `bytes` as 32 hex digits.
#[inline(never)]
pub fn hash(bytes: &[u8]) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(bytes);
    format!("{:032x}", hasher.finish128().as_u128())
}

/// Returns the XXH3-128 hash of `bytes` as 32 hex digits.
pub fn xxh3(bytes: &[u8]) -> String {
    format!("{:032x}", XxHash3_128::oneshot(bytes))
}

/// Writes a trace with one JSON object on each line.
pub fn write_trace(lines: &[Line], out: &mut BufWriter<File>) -> io::Result<()> {
    for line in lines {
        serde_json::to_writer(&mut *out, line)?;
        out.write_all(b"\n")?;
    }
    Ok(())
}
