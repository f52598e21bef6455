//! See [`targets::changes`].
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| targets::changes(bytes));
