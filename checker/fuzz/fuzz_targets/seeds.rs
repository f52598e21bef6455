//! Writes the seed corpus for the other targets. Run it with `-runs=1`.
#![no_main]

libfuzzer_sys::fuzz_target!(|_bytes: &[u8]| targets::seeds());
