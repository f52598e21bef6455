//! A proxy's settings.

use std::time::Duration;

use bytes::Bytes;
use mettle_client::CacheOptions;

/// A proxy's settings.
#[derive(Clone, Debug)]
pub struct ProxyConfig {
    /// A prefix that is added to every key of a request, and removed from every key of a response.
    pub namespace: Bytes,
    /// The prefix, within the namespace, of the keys to cache.
    pub cache_prefix: Bytes,
    /// The cache's limits and timeouts.
    pub cache: CacheOptions,
    /// The URL that `MemberList` returns instead of the cluster's members.
    pub advertise_client_url: Option<String>,
    /// Whether the proxy presents a client certificate, whose user the callers must not inherit.
    pub has_certificate: bool,
    /// Maximum size of a request, in bytes.
    pub request_bytes: usize,
    /// Interval between progress notifications to idle watchers that request them.
    pub progress_interval: Duration,
}

impl Default for ProxyConfig {
    fn default() -> ProxyConfig {
        ProxyConfig {
            namespace: Bytes::new(),
            cache_prefix: Bytes::new(),
            cache: CacheOptions::default(),
            advertise_client_url: None,
            has_certificate: false,
            request_bytes: 1_572_864,
            progress_interval: Duration::from_mins(10),
        }
    }
}
