//! What a client needs from its host: sockets, clocks and the trace.

use std::net::SocketAddr;
use std::sync::Arc;

use mettle_platform::transport::Channel;
use mettle_platform::{Clock, Net};
use mettle_world::host::Host;
use mettle_world::trace::Trace;

use super::connection;

/// The environment that a client runs in.
#[derive(Clone)]
pub struct ClientEnv {
    /// The client's sockets.
    pub net: Arc<dyn Net>,
    /// The client's own clock, used for deadlines and sleeps.
    pub clock: Arc<dyn Clock>,
    /// Returns the reference time for history timestamps (ns), which clock faults do not affect.
    pub now_ns: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// The trace in which calls are recorded.
    pub trace: Trace,
    /// The cluster's election timeout (ms).
    pub election_ms: u64,
    /// Whether members serve the JSON gateway on a separate port.
    pub is_http_apart: bool,
}

impl ClientEnv {
    pub(super) fn channel(&self, host: Host, port: u16) -> Channel {
        let ClientEnv { net, clock, election_ms, .. } = self.clone();
        let to = SocketAddr::new(host.ip(), port);
        Channel::new(net, clock, to, connection::settings(election_ms))
    }
}
