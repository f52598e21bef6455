//! Writes the seed corpus of the other fuzz targets. Run it with `-runs=1`.
#![no_main]

libfuzzer_sys::fuzz_target!(|_bytes: &[u8]| targets::seeds());
