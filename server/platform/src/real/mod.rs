//! The real world: files below a data directory, TCP, the system's clocks and its randomness.
//!
//! A member has threads beside its executor. The *file* thread runs the async face of the disk,
//! so that no `fdatasync` ever stops the event loop; the others run the synchronous work of
//! the store. All end when the last handle to the disk is gone.

mod clock;
#[cfg(target_os = "linux")]
mod direct;
mod directory;
mod disk;
mod entropy;
mod net;
mod state_file;
#[cfg(test)]
mod tests;
mod tls;
mod worker;

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::Platform;
pub use directory::create_dir_durably;
pub use disk::Syncs;
pub use tls::{Credentials, Dialect, Files, Guests, Outward, Security, Trust, Version};

/// This machine's clocks.
pub fn clock() -> Arc<dyn crate::Clock> {
    Arc::new(clock::RealClock)
}

/// The real platform, rooted at `data_dir`, which is created when absent.
///
/// # Errors
/// When the directory cannot be created, or a thread cannot be started.
pub fn platform(data_dir: &Path) -> io::Result<Platform> {
    secure_platform(data_dir, Security::default(), Syncs::Real)
}

/// The same, with some addresses encrypted, and without syncs where nothing is to last.
///
/// # Errors
/// Also when a certificate cannot be used.
pub fn secure_platform(data_dir: &Path, security: Security, syncs: Syncs) -> io::Result<Platform> {
    Ok(Platform {
        disk: Arc::new(disk::RealDisk::open(data_dir, syncs).map_err(|error| {
            let what = format!("data directory {}: {error}", data_dir.display());
            io::Error::new(error.kind(), what)
        })?),
        net: Arc::new(net::RealNet::new(tls::Tls::new(security)?)),
        clock: Arc::new(clock::RealClock),
        entropy: Arc::new(entropy::RealEntropy),
    })
}
