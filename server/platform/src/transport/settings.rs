//! Connection settings for servers and client channels.

use std::time::Duration;

use super::SlowClients;

/// Keepalive, flow control, limits and timeouts of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Idle time before an HTTP/2 ping is sent; `None` disables pings.
    pub keepalive_interval: Option<Duration>,
    /// Time to wait for a ping's acknowledgement before closing the connection.
    pub keepalive_timeout: Duration,
    /// Maximum concurrent connections per listener. Further connections wait in the accept queue.
    pub max_connections: usize,
    /// Maximum concurrent streams per connection, on a server.
    pub max_concurrent_streams: u32,
    /// The HTTP/2 flow control window of each stream, in bytes.
    pub stream_window_bytes: u32,
    /// The HTTP/2 flow control window of the connection, in bytes.
    pub connection_window_bytes: u32,
    /// A channel's connect timeout.
    pub connect_timeout: Duration,
    /// Interval between additional connection attempts while the first is pending; `None` disables them.
    pub redial_after: Option<Duration>,
    /// Time that a stopping server gives calls in flight to finish.
    pub drain_timeout: Duration,
    /// Timeouts for clients that send too slowly; `None` disables them.
    pub slow_clients: Option<SlowClients>,
}

impl Settings {
    /// Returns settings with the given keepalive, and windows sized for 1 Gbit/s at a round-trip time of 10 ms.
    pub const fn new(keepalive_interval: Option<Duration>, keepalive_timeout: Duration) -> Self {
        Settings {
            keepalive_interval,
            keepalive_timeout,
            max_connections: usize::MAX,
            max_concurrent_streams: u32::MAX,
            stream_window_bytes: 1 << 20,
            connection_window_bytes: 2 << 20,
            connect_timeout: Duration::from_secs(5),
            redial_after: None,
            drain_timeout: Duration::from_secs(1),
            slow_clients: None,
        }
    }

    /// Returns the settings for client listeners.
    ///
    /// # Source
    /// etcd's defaults of `--grpc-keepalive-interval` and `--grpc-keepalive-timeout`.
    pub const fn client_api() -> Self {
        Settings::new(Some(Duration::from_hours(2)), Duration::from_secs(20))
    }

    /// Returns the settings for peer connections, on which a dead peer must be detected within seconds.
    pub const fn peer() -> Self {
        Settings::new(Some(Duration::from_secs(2)), Duration::from_secs(3))
    }
}
