//! A client that keeps a lease alive.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::transport::Channel;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

use crate::members::calls::{TTL, grant};

/// A lease and its keep-alive stream.
pub(crate) struct KeptLease {
    id: i64,
    renewals: mpsc::UnboundedSender<pb::LeaseKeepAliveRequest>,
    responses: Streaming<pb::LeaseKeepAliveResponse>,
}

impl KeptLease {
    pub(crate) async fn begin(client: &mut LeaseClient<Channel>) -> KeptLease {
        let id = grant(client).await;
        let (renewals, sent) = mpsc::unbounded_channel();
        // etcd sends no response headers until it has received the first keep-alive request.
        renewals.send(pb::LeaseKeepAliveRequest { id }).unwrap();
        let responses = client.lease_keep_alive(UnboundedReceiverStream::new(sent)).await;
        let mut owned = KeptLease { id, renewals, responses: responses.unwrap().into_inner() };
        owned.read_response().await;
        owned
    }

    pub(crate) async fn renew(&mut self) {
        self.renewals.send(pb::LeaseKeepAliveRequest { id: self.id }).unwrap();
        self.read_response().await;
    }

    async fn read_response(&mut self) {
        let response = self.responses.message().await.unwrap().unwrap();
        assert_eq!((response.id, response.ttl), (self.id, TTL));
    }
}
