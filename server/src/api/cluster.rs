//! The Cluster service: lists and changes the cluster's membership.

use std::net::SocketAddr;
use std::time::SystemTime;

use mettle_api::etcdserverpb::cluster_server;
use mettle_api::{Call, etcdserverpb as pb};
use mettle_core::command::{MemberChangeKind, MemberRecord};
use mettle_core::config::{Config, peer_addr};
use mettle_core::node::Handle;
use tonic::{Request, Response, Status};

use super::Refusal;
use super::access::{Permit, authorize, open};
use super::response::header;
use crate::planted;

const IS_REPLICA: &str = "etcdserver: can only promote a learner member which is not a read replica: restart it \
                          without --read-replica first";

/// The Cluster service of a member.
pub(super) struct Cluster {
    node: Handle,
}

impl Cluster {
    pub(super) fn new(node: Handle) -> Self {
        Cluster { node }
    }

    /// Builds a response header with revision 0, as etcd's Cluster responses have.
    fn header(&self) -> pb::ResponseHeader {
        header(&self.node, 0)
    }

    fn members(&self) -> Vec<pb::Member> {
        let members = self.node.members().into_iter().map(|member| pb::Member {
            id: member.id,
            name: member.name,
            peer_urls: member.peer_urls,
            client_urls: member.client_urls,
            is_learner: member.is_learner,
        });
        members.collect()
    }

    async fn change(
        &self,
        permit: Permit<'_>,
        call: Call<'_>,
        kind: MemberChangeKind,
    ) -> Result<(), Refusal> {
        // This comes first, so that a cluster without a quorum reports `unhealthy cluster` instead of a timeout.
        self.node.check_member_change(kind.clone())?;
        permit.confirm_current(call).await?;
        Ok(self.node.change_members(kind).await??)
    }
}

/// Validates all peer URLs and returns the address of the first.
fn first_addr(urls: &[String]) -> Result<SocketAddr, Refusal> {
    let all: Result<Vec<_>, _> = urls.iter().map(|url| peer_addr(url)).collect();
    all.ok().and_then(|all| all.first().copied()).ok_or(Refusal::BadMemberUrls)
}

#[tonic::async_trait]
impl cluster_server::Cluster for Cluster {
    async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Result<Response<pb::MemberListResponse>, Status> {
        let (credentials, request) = open(request);
        let permit = authorize(&self.node, &credentials, Call::MemberList(&request)).await?;
        if request.linearizable {
            self.node.read_index().await.map_err(Refusal::from)?;
        }
        let list = || {
            Response::new(pb::MemberListResponse {
                header: Some(self.header()),
                members: self.members(),
            })
        };
        if planted!("member_list_trusts_stale_policy") {
            return Ok(list());
        }
        permit.confirm(Call::MemberList(&request)).await?;
        Ok(list())
    }

    async fn member_add(
        &self,
        request: Request<pb::MemberAddRequest>,
    ) -> Result<Response<pb::MemberAddResponse>, Status> {
        let (credentials, request) = open(request);
        let call = Call::MemberAdd(&request);
        let permit = authorize(&self.node, &credentials, call).await?;
        let pb::MemberAddRequest { mut peer_urls, is_learner } = request.clone();
        // etcd sorts the URLs in `MemberAdd`, but not in `MemberUpdate`.
        peer_urls.sort();
        let peer_addr = first_addr(&peer_urls)?;
        let now = self.node.platform().clock.wall().duration_since(SystemTime::UNIX_EPOCH);
        let id = Config::new_member_id(&peer_urls, now.unwrap_or_default().as_secs());
        let name = String::new();
        let added = MemberRecord { id, name, peer_urls, peer_addr, is_learner };
        self.change(permit, call, MemberChangeKind::Add(added)).await?;
        let members = self.members();
        let member = members.iter().find(|member| member.id == id).cloned();
        Ok(Response::new(pb::MemberAddResponse { header: Some(self.header()), member, members }))
    }

    async fn member_remove(
        &self,
        request: Request<pb::MemberRemoveRequest>,
    ) -> Result<Response<pb::MemberRemoveResponse>, Status> {
        let (credentials, request) = open(request);
        let call = Call::MemberRemove(&request);
        let permit = authorize(&self.node, &credentials, call).await?;
        let removed = request.id;
        self.change(permit, call, MemberChangeKind::Remove(removed)).await?;
        let (header, mut members) = (Some(self.header()), self.members());
        // If this member removed itself, it may not have applied the removal.
        members.retain(|member| member.id != removed);
        Ok(Response::new(pb::MemberRemoveResponse { header, members }))
    }

    async fn member_update(
        &self,
        request: Request<pb::MemberUpdateRequest>,
    ) -> Result<Response<pb::MemberUpdateResponse>, Status> {
        let (credentials, request) = open(request);
        let call = Call::MemberUpdate(&request);
        let permit = authorize(&self.node, &credentials, call).await?;
        let pb::MemberUpdateRequest { id, peer_urls } = request.clone();
        // etcd looks up the member first, so "member not found" takes precedence over invalid URLs.
        let wrong = |refusal| {
            let is_known = self.node.members().iter().any(|member| member.id == id);
            if is_known { refusal } else { Refusal::MemberNotFound }
        };
        let peer_addr = first_addr(&peer_urls).map_err(wrong)?;
        self.change(permit, call, MemberChangeKind::Update { id, peer_urls, peer_addr }).await?;
        let (header, members) = (Some(self.header()), self.members());
        Ok(Response::new(pb::MemberUpdateResponse { header, members }))
    }

    async fn member_promote(
        &self,
        request: Request<pb::MemberPromoteRequest>,
    ) -> Result<Response<pb::MemberPromoteResponse>, Status> {
        let (credentials, request) = open(request);
        let call = Call::MemberPromote(&request);
        let permit = authorize(&self.node, &credentials, call).await?;
        match self.change(permit, call, MemberChangeKind::Promote(request.id)).await {
            Err(Refusal::LearnerNotReady)
                if !self.node.shared().kind_of(request.id).rules().may_vote =>
            {
                return Err(Status::failed_precondition(IS_REPLICA));
            }
            changed => changed?,
        }
        let (header, members) = (Some(self.header()), self.members());
        Ok(Response::new(pb::MemberPromoteResponse { header, members }))
    }
}
