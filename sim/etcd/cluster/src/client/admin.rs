//! Maintenance, Cluster and Health RPCs. They are not in the history, but the model of membership and alarms sees them.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
#[cfg(madsim)]
use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;
#[cfg(madsim)]
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::health::{HealthCheckRequest, HealthCheckResponse, health_client::HealthClient};
use mettle_world::host::peer_url;
use mettle_world::member::Member;
use tonic::{Status, Streaming};

use super::{Client, timed};
use crate::admin_model::{AdminHistory, Reply, Request};
#[cfg(madsim)]
use crate::target::executable::with_tls;

impl Client {
    /// Undoes `with_tls`, so that the harness knows each member by one URL.
    pub(super) fn without_tls<'a>(&self, members: impl IntoIterator<Item = &'a mut pb::Member>) {
        let urls = members.into_iter().flat_map(|it| &mut it.peer_urls);
        for url in urls.filter(|_| self.server.has_peer_tls) {
            *url = url.replace("https://", "http://");
        }
    }

    /// Awaits a call that the model of membership and alarms follows.
    pub(super) async fn modelled<T>(
        &self,
        (at, request): (Member, Option<Request>),
        call: impl Future<Output = Result<T, Status>>,
        reply: impl FnOnce(&mut T) -> Reply,
    ) -> Result<T, Status> {
        let begin = |(model, request)| AdminHistory::begin(model, at, self.now_ns(), request);
        let pending = self.model.as_ref().zip(request).and_then(begin);
        let mut result = call.await;
        let replied = result.as_mut().map(reply).map_err(|status| &*status);
        if let Some(pending) = pending {
            pending.end(self.now_ns(), replied);
        }
        result
    }

    /// Calls `HashKV` on `member` for `revision`.
    pub async fn hash_kv(
        &self,
        member: Member,
        revision: i64,
        deadline_ns: u64,
    ) -> Result<pb::HashKvResponse, Status> {
        self.rpc(member, pb::HashKvRequest { revision }, deadline_ns).await
    }

    /// Returns the hash of the member's entire state.
    #[cfg(madsim)]
    pub async fn hash(&self, member: Member, deadline_ns: u64) -> Result<pb::HashResponse, Status> {
        self.rpc(member, pb::HashRequest {}, deadline_ns).await
    }

    /// Validates, enables or cancels a downgrade.
    #[cfg(madsim)]
    pub async fn downgrade(
        &self,
        member: Member,
        action: DowngradeAction,
        version: &str,
        deadline_ns: u64,
    ) -> Result<pb::DowngradeResponse, Status> {
        let (action, version) = (action.into(), version.to_owned());
        self.rpc(member, pb::DowngradeRequest { action, version }, deadline_ns).await
    }

    /// Returns the member's status.
    pub async fn status(
        &self,
        member: Member,
        deadline_ns: u64,
    ) -> Result<pb::StatusResponse, Status> {
        self.rpc(member, pb::StatusRequest {}, deadline_ns).await
    }

    /// Lists the cluster's members, with a linearizable read or from the member's local state.
    pub async fn member_list(
        &self,
        member: Member,
        linearizable: bool,
        deadline_ns: u64,
    ) -> Result<pb::MemberListResponse, Status> {
        let call = self.rpc(member, pb::MemberListRequest { linearizable }, deadline_ns);
        self.modelled((member, linearizable.then_some(Request::List)), call, |list| {
            self.without_tls(&mut list.members);
            Reply { members: list.members.clone(), ..Reply::default() }
        })
        .await
    }

    /// Looks up the id of `member` in the member list served by `at`.
    pub(crate) async fn listed_id(
        &self,
        at: Member,
        member: Member,
        deadline_ns: u64,
    ) -> Result<u64, Status> {
        let (url, listed) = (peer_url(member), self.member_list(at, false, deadline_ns).await?);
        let found = listed.members.iter().find(|member| member.peer_urls.contains(&url));
        if let Some(found) = found {
            return Ok(found.id);
        }
        // Members outside the simulation have different URLs, so get the id from the member itself.
        Ok(self.status(member, deadline_ns).await?.header.unwrap_or_default().member_id)
    }

    /// Asks `leader` to transfer leadership to `heir`.
    pub async fn hand_over(
        &self,
        leader: Member,
        heir: Member,
        deadline_ns: u64,
    ) -> Result<(), Status> {
        let id = self.listed_id(leader, heir, deadline_ns).await?;
        self.move_leader(leader, id, deadline_ns).await
    }

    /// Removes the member with this id.
    #[cfg(madsim)]
    pub async fn member_remove(&self, at: Member, id: u64, deadline_ns: u64) -> Result<(), Status> {
        let call = self.rpc(at, pb::MemberRemoveRequest { id }, deadline_ns);
        self.modelled((at, Some(Request::Remove(id))), call, |_| Reply::default()).await.map(drop)
    }

    /// Adds a voter or learner with the peer URL `url`.
    #[cfg(madsim)]
    pub async fn member_add(
        &self,
        at: Member,
        url: &str,
        is_learner: bool,
        deadline_ns: u64,
    ) -> Result<pb::MemberAddResponse, Status> {
        let added = pb::MemberAddRequest {
            peer_urls: vec![with_tls(url, self.server.has_peer_tls)],
            is_learner,
        };
        let request = Request::Add { url: url.to_owned(), is_learner };
        self.modelled((at, Some(request)), self.rpc(at, added, deadline_ns), |it| {
            self.without_tls(it.members.iter_mut().chain(&mut it.member));
            let added = it.member.as_ref().map_or(0, |member| member.id);
            Reply { added, members: it.members.clone(), ..Reply::default() }
        })
        .await
    }

    /// Updates the peer URL of member `id` and returns the member list from the response.
    #[cfg(madsim)]
    pub async fn member_update(
        &self,
        at: Member,
        id: u64,
        url: &str,
        deadline_ns: u64,
    ) -> Result<Vec<pb::Member>, Status> {
        let updated = pb::MemberUpdateRequest {
            id,
            peer_urls: vec![with_tls(url, self.server.has_peer_tls)],
        };
        let (request, call) =
            (Request::Update(id, url.to_owned()), self.rpc(at, updated, deadline_ns));
        let mut list = self.modelled((at, Some(request)), call, |_| Reply::default()).await?;
        self.without_tls(&mut list.members);
        Ok(list.members)
    }

    /// Promotes learner `id` to voter and returns the member list from the response.
    #[cfg(madsim)]
    pub async fn member_promote(
        &self,
        at: Member,
        id: u64,
        deadline_ns: u64,
    ) -> Result<Vec<pb::Member>, Status> {
        let call = self.rpc(at, pb::MemberPromoteRequest { id }, deadline_ns);
        let reply = |response: &mut pb::MemberPromoteResponse| {
            self.without_tls(&mut response.members);
            Reply { members: response.members.clone(), ..Reply::default() }
        };
        Ok(self.modelled((at, Some(Request::Promote(id))), call, reply).await?.members)
    }

    /// Asks `leader` to transfer leadership to member `target_id`.
    pub async fn move_leader(
        &self,
        leader: Member,
        target_id: u64,
        deadline_ns: u64,
    ) -> Result<(), Status> {
        self.rpc(leader, pb::MoveLeaderRequest { target_id }, deadline_ns).await.map(drop)
    }

    /// Defragments the member's backend.
    pub async fn defragment(&self, member: Member, deadline_ns: u64) -> Result<(), Status> {
        self.rpc(member, pb::DefragmentRequest {}, deadline_ns).await.map(drop)
    }

    /// Streams a snapshot of the member's store.
    pub async fn snapshot(
        &self,
        member: Member,
        deadline_ns: u64,
    ) -> Result<Streaming<pb::SnapshotResponse>, Status> {
        self.rpc(member, pb::SnapshotRequest {}, deadline_ns).await
    }

    /// Activates, deactivates or lists alarms of type `kind` for member `member_id`.
    pub async fn alarm(
        &self,
        at: Member,
        action: AlarmAction,
        kind: pb::AlarmType,
        member_id: u64,
        deadline_ns: u64,
    ) -> Result<pb::AlarmResponse, Status> {
        let request = pb::AlarmRequest { action: action.into(), member_id, alarm: kind.into() };
        let modelled = Request::of_alarm(request);
        let reply =
            |it: &mut pb::AlarmResponse| Reply { alarms: it.alarms.clone(), ..Reply::default() };
        self.modelled((at, Some(modelled)), self.rpc(at, request, deadline_ns), reply).await
    }

    /// Sends a transaction with a put in a branch that never runs: it is subject to the quota but changes nothing.
    #[cfg(madsim)]
    pub(crate) async fn put_in_vain(&self, at: Member, deadline_ns: u64) -> Result<(), Status> {
        let put = pb::PutRequest { key: "in vain".into(), ..pb::PutRequest::default() };
        let put = pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) };
        let txn = pb::TxnRequest { failure: vec![put], ..pb::TxnRequest::default() };
        KvClient::new(self.channel(at)).txn(timed(txn, deadline_ns)).await.map(drop)
    }

    /// Calls the gRPC health check on `member`.
    pub async fn health(
        &self,
        member: Member,
        deadline_ns: u64,
    ) -> Result<HealthCheckResponse, Status> {
        let mut health = HealthClient::new(self.channel(member));
        Ok(health.check(timed(HealthCheckRequest::default(), deadline_ns)).await?.into_inner())
    }

    /// Returns the health of each service of `member`.
    #[cfg(madsim)]
    pub(crate) async fn listed_health(
        &self,
        member: Member,
        deadline_ns: u64,
    ) -> Result<Vec<HealthCheckResponse>, Status> {
        let mut health = HealthClient::new(self.channel(member));
        let all = mettle_api::health::HealthListRequest::default();
        let listed = health.list(timed(all, deadline_ns)).await?;
        Ok(listed.into_inner().statuses.into_values().collect())
    }

    /// Opens a gRPC health watch on `member` and returns its first response.
    #[cfg(madsim)]
    pub(crate) async fn followed_health(
        &self,
        member: Member,
        deadline_ns: u64,
    ) -> Result<Option<HealthCheckResponse>, Status> {
        let mut health = HealthClient::new(self.channel(member));
        let stream = health.watch(timed(HealthCheckRequest::default(), deadline_ns)).await?;
        stream.into_inner().message().await
    }
}
