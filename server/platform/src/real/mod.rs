//! The production platform: a data directory, TCP, system clocks and OS randomness.
//!
//! Disk work runs on threads outside the async executor. One thread serves the async file API, so that `fdatasync`
//! never blocks the event loop; the others run the store's synchronous work. All threads exit when the last handle to
//! the disk is dropped.

mod clock;
#[cfg(target_os = "linux")]
mod direct_io;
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
pub use tls::{ClientAuth, Credentials, ExternalNet, Files, Security, TlsPolicy, Trust, Version};

/// Returns the system clock.
pub fn clock() -> Arc<dyn crate::Clock> {
    Arc::new(clock::RealClock)
}

/// Returns the production network, for a process without a data directory.
///
/// # Errors
/// Fails if a certificate cannot be loaded.
pub fn net(security: Security) -> io::Result<Arc<dyn crate::Net>> {
    Ok(Arc::new(net::RealNet::new(tls::Tls::new(security)?)))
}

/// Builds the production platform on `data_dir`, creating the directory if it is missing.
///
/// # Errors
/// Fails if the directory cannot be created or a thread cannot be started.
pub fn platform(data_dir: &Path) -> io::Result<Platform> {
    secure_platform(data_dir, Security::default(), Syncs::Real)
}

/// Like [`platform`], with TLS settings and the option to skip fsync.
///
/// # Errors
/// Fails like [`platform`], or if a certificate cannot be loaded.
pub fn secure_platform(data_dir: &Path, security: Security, syncs: Syncs) -> io::Result<Platform> {
    Ok(Platform {
        disk: Arc::new(disk::RealDisk::open(data_dir, syncs).map_err(|error| {
            let what = format!("data directory {}: {error}", data_dir.display());
            io::Error::new(error.kind(), what)
        })?),
        net: net(security)?,
        clock: Arc::new(clock::RealClock),
        entropy: Arc::new(entropy::RealEntropy),
    })
}
