//! How the process takes memory from the system.

/// Asks for pages of the usual size only (docs/decisions/0033). The allocator would ask for pages of 2 MiB, of which the
/// system clears and counts all, however little is used.
pub fn take_small_pages() {
    // A system that refuses costs memory, and nothing else.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
