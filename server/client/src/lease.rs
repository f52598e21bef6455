//! A lease that a background task keeps alive.

use std::time::{Duration, Instant};

use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest};
use mettle_platform::timeout;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tonic::{Code, Response, Status};

use crate::client::Resend;
use crate::{Client, Endpoint, Error};

/// Number of renewals per TTL.
const RENEWALS: u32 = 3;

/// A lease. It is renewed until it is dropped, and then expires.
pub(crate) struct Lease {
    pub(crate) id: i64,
    /// Closed when the renewals have stopped.
    alive: watch::Receiver<()>,
    renewals: JoinHandle<()>,
}

impl Lease {
    pub(crate) async fn grant(client: &Client, ttl: Duration) -> Result<Lease, Error> {
        let request = LeaseGrantRequest { ttl: ttl.as_secs_f64().ceil() as i64, id: 0 };
        // A duplicate grant leaves only an empty lease, which expires.
        let grant = |endpoint, request| async move {
            LeaseClient::new(endpoint).lease_grant(request).await
        };
        let granted = client.call(Resend::Safe, request, grant).await?;
        let (id, ttl) = (granted.id, Duration::from_secs(granted.ttl.max(1) as u64));
        let (client, (sender, alive)) = (client.with_timeout(ttl / RENEWALS), watch::channel(()));
        // The time of the grant is unknown after retries, so the first renewal sets the deadline.
        let expires_at = renew(&client, id, ttl).await?.ok_or(Error::NotLeader)?;
        let renewals = tokio::spawn(async move {
            keep_alive(&client, id, ttl, expires_at).await;
            drop(sender);
        });
        Ok(Lease { id, alive, renewals })
    }

    /// Completes when the lease has expired, or may have.
    pub(crate) async fn lost(&self) {
        let _ = self.alive.clone().changed().await;
    }

    pub(crate) async fn revoke(self, client: &Client) -> Result<(), Error> {
        let revoke = |endpoint, request| async move {
            LeaseClient::new(endpoint).lease_revoke(request).await
        };
        match client.call(Resend::Safe, LeaseRevokeRequest { id: self.id }, revoke).await {
            Err(Error::Failed(status)) if status.code() == Code::NotFound => Ok(()),
            revoked => revoked.map(drop),
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.renewals.abort();
    }
}

/// Renews the lease until the server no longer has it, or no renewal succeeds within its TTL.
async fn keep_alive(client: &Client, id: i64, ttl: Duration, mut expires_at: Instant) {
    loop {
        let next = async {
            client.clock.sleep(ttl / RENEWALS).await;
            renew(client, id, ttl).await
        };
        let left = expires_at.saturating_duration_since(client.clock.now());
        match timeout(&*client.clock, left, next).await {
            Ok(Ok(Some(later))) => expires_at = later,
            Ok(Err(error)) => tracing::debug!(%error, "failed to renew a lease"),
            Ok(Ok(None)) | Err(_) => return,
        }
    }
}

/// Renews the lease once. Returns the earliest time at which it can then expire, or `None` if it has ended.
async fn renew(client: &Client, id: i64, ttl: Duration) -> Result<Option<Instant>, Error> {
    let send = |endpoint: Endpoint, request| async move {
        let sent_at = client.clock.now();
        let responses =
            LeaseClient::new(endpoint).lease_keep_alive(tokio_stream::once(request)).await?;
        let response = responses.into_inner().message().await?;
        let response =
            response.ok_or_else(|| Status::unavailable("the renewal got no response"))?;
        let sent_at =
            if planted!("lease_trusted_from_response") { client.clock.now() } else { sent_at };
        Ok(Response::new((response.ttl > 0).then_some(sent_at + ttl)))
    };
    client.call(Resend::Safe, LeaseKeepAliveRequest { id }, send).await
}
