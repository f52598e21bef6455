//! Tells systemd that the member is ready, which marks a `Type=notify` unit as started.

use std::io;

/// Sends `READY=1` to `NOTIFY_SOCKET`, if that is set. A failure is logged.
pub fn notify_ready() {
    if let Err(error) = notify() {
        tracing::warn!(%error, "failed to notify systemd of readiness");
    }
}

fn notify() -> io::Result<()> {
    // Handle abstract sockets here, because the library mistakes their names for paths.
    #[cfg(target_os = "linux")]
    if let Some(name) = std::env::var("NOTIFY_SOCKET").unwrap_or_default().strip_prefix('@') {
        use std::os::linux::net::SocketAddrExt as _;
        use std::os::unix::net::{SocketAddr, UnixDatagram};
        let address = SocketAddr::from_abstract_name(name)?;
        return UnixDatagram::unbound()?.send_to_addr(b"READY=1\n", &address).map(drop);
    }
    sd_notify::notify(&[sd_notify::NotifyState::Ready])
}
