//! Keeps a child process from outliving its parent, however the parent ends.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// Makes the kernel send `signal` to the command's process when the spawning thread exits. Linux only.
#[allow(unsafe_code, reason = "std does not expose PR_SET_PDEATHSIG")]
pub fn end_with_parent(command: &mut Command, signal: libc::c_int) {
    let parent = std::process::id();
    #[cfg(not(target_os = "linux"))]
    let _ = signal;
    // SAFETY: both calls are safe between fork and exec, and nothing is allocated.
    unsafe {
        command.pre_exec(move || {
            #[cfg(target_os = "linux")]
            if libc::prctl(libc::PR_SET_PDEATHSIG, signal) != 0 {
                return Err(io::Error::last_os_error());
            }
            // The parent may have exited before the `prctl` call.
            if libc::getppid() as u32 == parent { Ok(()) } else { Err(io::ErrorKind::Other.into()) }
        });
    }
}
