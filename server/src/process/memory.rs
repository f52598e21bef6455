//! The process's memory settings.

/// Disables transparent huge pages. The allocator would otherwise request 2 MiB pages, which the kernel zeroes and
/// counts as resident in full, however little of them is used.
pub fn take_small_pages() {
    // A failure only costs memory, so ignore it.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
