//! Calls that the history does not record: keep-alive and require-leader calls, and those to the members of a drill.

use std::net::SocketAddr;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_platform::transport::{Channel, Settings};
use mettle_world::host::{CLIENT_PORT, Host};
use mettle_world::member::Member;
use tonic::{Status, Streaming};

use super::{Client, ClientEnv, timed, with_leader};
use crate::transcript::{Connection, Writer};

impl Client {
    /// Opens a new channel to a member outside the run's cluster. Its calls go into the transcript.
    pub(crate) fn connect(&mut self, member: Member, writer: Writer) {
        self.add_channel(member);
        let to = Host::Member(member);
        self.transcribed.insert(member, Connection { writer, from: "operator".to_owned(), to });
    }

    /// Like [`Client::connect`], without a transcript.
    pub(crate) fn add_channel(&mut self, member: Member) {
        let ClientEnv { net, clock, .. } = self.place.clone();
        let address = SocketAddr::new(Host::Member(member).ip(), CLIENT_PORT);
        self.channels.insert(member, Channel::new(net, clock, address, Settings::peer()));
    }

    pub(crate) fn disconnect(&mut self, member: Member) {
        self.channels.remove(&member);
    }

    /// Renews all `ids` on one stream. Returns the lease id and TTL of each response until the stream ends.
    pub(crate) async fn renew_each(
        &self,
        member: Member,
        ids: &[i64],
        deadline_ns: u64,
    ) -> Result<Vec<(i64, i64)>, Status> {
        let asked: Vec<_> = ids.iter().map(|id| pb::LeaseKeepAliveRequest { id: *id }).collect();
        let mut leases = LeaseClient::new(self.channel(member));
        let renewing = async {
            let answers = leases.lease_keep_alive(tokio_stream::iter(asked)).await?;
            let (mut answers, mut told) = (answers.into_inner(), Vec::new());
            while let Some(answer) = answers.message().await? {
                told.push((answer.id, answer.ttl));
            }
            Ok(told)
        };
        let late =
            || Status::deadline_exceeded("timed out waiting for the keep-alive stream to end");
        self.within(deadline_ns, renewing).await.ok_or_else(late)?
    }

    /// Opens a keep-alive stream with `hasleader` set, and sends no requests on it.
    pub(crate) async fn idle_renewals(
        &self,
        member: Member,
        deadline_ns: u64,
    ) -> Option<Streaming<pb::LeaseKeepAliveResponse>> {
        let asked = tonic::Request::new(tokio_stream::pending::<pb::LeaseKeepAliveRequest>());
        let mut leases = LeaseClient::new(self.channel(member));
        let opened = self.within(deadline_ns, leases.lease_keep_alive(with_leader(asked))).await?;
        Some(opened.ok()?.into_inner())
    }

    /// Returns whether `member` serves a serializable read with `hasleader` set.
    pub(crate) async fn reads_with_leader(&self, member: Member, deadline_ns: u64) -> bool {
        let get =
            pb::RangeRequest { key: "converge".into(), serializable: true, ..Default::default() };
        let asked = with_leader(timed(get, deadline_ns));
        KvClient::new(self.channel(member)).range(asked).await.is_ok()
    }
}
