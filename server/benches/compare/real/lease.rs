//! A client that keeps a lease alive.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_server::transport::Channel;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

use crate::members::calls::{TTL, grant};

/// A lease, and the stream on which its owner keeps it alive.
pub(crate) struct Owned {
    id: i64,
    renewals: mpsc::UnboundedSender<pb::LeaseKeepAliveRequest>,
    answers: Streaming<pb::LeaseKeepAliveResponse>,
}

impl Owned {
    pub(crate) async fn begin(client: &mut LeaseClient<Channel>) -> Owned {
        let id = grant(client).await;
        let (renewals, sent) = mpsc::unbounded_channel();
        // etcd answers nothing at all before the first renewal.
        renewals.send(pb::LeaseKeepAliveRequest { id }).unwrap();
        let answers = client.lease_keep_alive(UnboundedReceiverStream::new(sent)).await;
        let mut owned = Owned { id, renewals, answers: answers.unwrap().into_inner() };
        owned.answered().await;
        owned
    }

    pub(crate) async fn renew(&mut self) {
        self.renewals.send(pb::LeaseKeepAliveRequest { id: self.id }).unwrap();
        self.answered().await;
    }

    async fn answered(&mut self) {
        let answer = self.answers.message().await.unwrap().unwrap();
        assert_eq!((answer.id, answer.ttl), (self.id, TTL));
    }
}
