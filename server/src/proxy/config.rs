//! A proxy's settings.

use std::time::Duration;

use bytes::Bytes;
use mettle_client::CacheOptions;
use mettle_core::limits::Limits;
use mettle_core::transport::Drain;
use tonic::Status;

use crate::api::{OVERHEAD_BYTES, is_endless};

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

/// All settings of a proxy, including those that only the command line sets.
pub(super) struct Setup {
    pub(super) config: ProxyConfig,
    /// Maximum size of a message from the cluster, in bytes.
    pub(super) response_bytes: usize,
    /// Memory for responses that clients have not read yet, in bytes.
    pub(super) budget_bytes: usize,
    pub(super) has_cache_user: bool,
    /// Whether `MemberList` prefers the address by which the caller reached the proxy.
    pub(super) advertises_authority: bool,
    /// Returns whether the proxy's certificate, which can be replaced at any time, is known to have no common name.
    pub(super) names_no_user: Box<dyn Fn() -> bool + Send + Sync>,
    pub(super) drain: Drain,
}

impl Setup {
    pub(super) fn new(config: ProxyConfig) -> Setup {
        Setup {
            config,
            response_bytes: usize::MAX,
            budget_bytes: Limits::default().answers_bytes,
            has_cache_user: false,
            advertises_authority: false,
            names_no_user: Box::new(|| false),
            drain: Drain::new(is_endless),
        }
    }

    /// Returns the maximum size of a client's message.
    pub(super) fn message_bytes(&self) -> usize {
        self.config.request_bytes.saturating_add(OVERHEAD_BYTES)
    }

    /// Rejects an oversized response, with the status of grpc-go.
    pub(super) fn check_response(&self, bytes: usize) -> Result<(), Status> {
        let max = self.response_bytes;
        if bytes <= max {
            return Ok(());
        }
        Err(Status::resource_exhausted(format!(
            "grpc: received message larger than max ({bytes} vs. {max})"
        )))
    }
}
