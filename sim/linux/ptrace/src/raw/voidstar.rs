//! The library through which the SDKs of Antithesis report assertions and draw random numbers.

/// Where every SDK looks for it.
pub const PATH: &str = "/usr/lib/libvoidstar.so";
/// The call by which it passes the address and the length of a JSON text. Linux does not use this number.
pub const REPORT_CALL: i64 = 0x00c1_0c01;

const LEN: usize = 2048;

std::arch::global_asm!(include_str!("voidstar.s"), report_call = const REPORT_CALL, len = const LEN);

// SAFETY: `voidstar.s` defines the symbol as `LEN` bytes of constant data.
unsafe extern "C" {
    safe static mettle_ptrace_voidstar: [u8; LEN];
}

/// Returns the library's file.
pub fn image() -> &'static [u8] {
    &mettle_ptrace_voidstar
}
