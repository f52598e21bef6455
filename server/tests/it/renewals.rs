//! Tests that a successful keep-alive response never has the revision at which its lease was revoked.

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::transport::Channel;

use super::ranges::serve;

/// Renews a lease until it no longer exists. Returns the highest revision in a successful response.
async fn renew(channel: Channel, id: i64) -> i64 {
    let (mut client, mut newest) = (LeaseClient::new(channel), 0);
    loop {
        let requests = tokio_stream::iter([pb::LeaseKeepAliveRequest { id }; 8]);
        let mut responses = client.lease_keep_alive(requests).await.unwrap().into_inner();
        while let Some(response) = responses.message().await.unwrap() {
            if response.ttl == 0 {
                return newest;
            }
            newest = newest.max(response.header.unwrap().revision);
        }
    }
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_renewal_that_races_a_revocation_has_an_older_header() {
    serve("renewal-header", async |channel| {
        let (mut kv, mut leases) =
            (KvClient::new(channel.clone()), LeaseClient::new(channel.clone()));
        for id in 1..=20 {
            leases.lease_grant(pb::LeaseGrantRequest { id, ttl: 600 }).await.unwrap();
            let put = pb::PutRequest { key: "lock".into(), lease: id, ..Default::default() };
            kv.put(put).await.unwrap();
            let renewals = join_all((0..4).map(|_| renew(channel.clone(), id)));
            let revocation = leases.lease_revoke(pb::LeaseRevokeRequest { id });
            let (renewed, revoked) = tokio::join!(renewals, revocation);
            let ended = revoked.unwrap().into_inner().header.unwrap().revision;
            assert!(renewed.iter().all(|revision| *revision < ended), "{renewed:?}, {ended}");
        }
    })
    .await;
}
