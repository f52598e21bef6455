//! The Maintenance service: member status, hashes, alarms, snapshots and other operator actions.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, stream};
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::maintenance_server;
use mettle_api::{Call, etcdserverpb as pb};
use mettle_core::command::{Alarm, CorruptAlarm};
use mettle_core::node::Handle;
use tonic::{Request, Response, Status};

use super::Refusal;
use super::access::{authorize, open};
use super::response::{header, header_in, read, read_on};
use super::versions::{self, Versions};
use crate::etcd_file::Writer;
use crate::planted;

/// The storage version of the file that `Maintenance.Snapshot` sends.
const STORAGE_VERSION: &str = "3.5.0";

/// Minimum reported `db_size_in_use`. Even an empty store holds its revision and members, and the JSON gateway would
/// omit the field if it were 0.
const SIZE_IN_USE_MIN: u64 = 4096;

/// XOR mask for `HashKV`, so that the hash of an empty store is non-zero.
const HASH_MASK: u32 = 0x6b65_7973;

/// The Maintenance service of a member.
pub(super) struct Maintenance {
    node: Handle,
}

impl Maintenance {
    pub(super) fn new(node: Handle) -> Self {
        Maintenance { node }
    }
}

#[tonic::async_trait]
impl maintenance_server::Maintenance for Maintenance {
    type SnapshotStream = Pin<Box<dyn Stream<Item = Result<pb::SnapshotResponse, Status>> + Send>>;

    /// # Source
    /// etcd 3.6 `v3rpc/maintenance.go`, `Status`: `downgrade_info` is set even when no downgrade is enabled.
    async fn status(
        &self,
        request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let (credentials, request) = open(request);
        authorize(&self.node, &credentials, Call::Status(&request)).await?;
        let status = self.node.status();
        let store = self.node.store();
        let (_, leader) = status.told();
        let header = header_in(&self.node, &status, store.revision());
        let mut errors = Vec::new();
        if leader == 0 {
            errors.push(Refusal::NoLeader.code_and_text().1.to_owned());
        }
        errors.extend(self.node.shortage().map(|shortage| shortage.to_string()));
        // etcd formats the alarm in protobuf text format, including the trailing space.
        errors.extend(alarms(&self.node, pb::AlarmType::None).into_iter().map(|alarm| {
            format!("memberID:{} alarm:{} ", alarm.member_id, alarm.alarm().as_str_name())
        }));
        let sizes = (store.size() as i64, store.size_in_use().max(SIZE_IN_USE_MIN) as i64);
        let sizes = if planted!("status_sizes_swapped") { (sizes.1, sizes.0) } else { sizes };
        let (size, in_use) = sizes;
        let leader = if planted!("status_names_self_as_leader") {
            self.node.identity().member_id
        } else {
            leader
        };
        let raft_index = status.commit_index;
        let raft_index =
            if planted!("status_commit_is_applied") { status.applied_index } else { raft_index };
        let versions = Versions::of(&self.node);
        Ok(Response::new(pb::StatusResponse {
            raft_term: header.raft_term,
            header: Some(header),
            version: versions::SERVER.to_owned(),
            db_size: size,
            leader,
            raft_index,
            raft_applied_index: status.applied_index,
            errors,
            db_size_in_use: in_use,
            is_learner: self.node.is_learner(),
            storage_version: versions.storage.to_owned(),
            db_size_quota: self.node.config().quota_backend_bytes as i64,
            downgrade_info: Some(versions.downgrade_info()),
        }))
    }

    async fn hash(
        &self,
        request: Request<pb::HashRequest>,
    ) -> Result<Response<pb::HashResponse>, Status> {
        let (credentials, request) = open(request);
        authorize(&self.node, &credentials, Call::Hash(&request)).await?;
        let state = read(&self.node, |store| store.state_hash().map(Ok)).await?;
        let header = Some(header(&self.node, state.revision));
        Ok(Response::new(pb::HashResponse { header, hash: state.hash }))
    }

    async fn hash_kv(
        &self,
        request: Request<pb::HashKvRequest>,
    ) -> Result<Response<pb::HashKvResponse>, Status> {
        let (credentials, request) = open(request);
        authorize(&self.node, &credentials, Call::HashKv(&request)).await?;
        let revision = request.revision;
        let found = read(&self.node, move |store| store.hash_kv(revision)).await?;
        Ok(Response::new(pb::HashKvResponse {
            header: Some(header(&self.node, found.revision)),
            hash: found.hash ^ HASH_MASK,
            compact_revision: found.compact_revision,
            hash_revision: found.hash_revision,
        }))
    }

    async fn alarm(
        &self,
        request: Request<pb::AlarmRequest>,
    ) -> Result<Response<pb::AlarmResponse>, Status> {
        let (credentials, request) = open(request);
        let call = Call::Alarm(&request);
        // etcd routes even a listing through Raft, so it fails without a quorum.
        authorize(&self.node, &credentials, call).await?.confirm_current(call).await?;
        let (kind, member) = (request.alarm(), request.member_id);
        let alarms = match request.action() {
            AlarmAction::Get => alarms(&self.node, kind),
            action => {
                let is_raised = action == AlarmAction::Activate;
                let changed = match kind {
                    pb::AlarmType::None => {
                        let header = Some(header(&self.node, self.node.store().revision()));
                        return Ok(Response::new(pb::AlarmResponse { header, alarms: Vec::new() }));
                    }
                    pb::AlarmType::Nospace => self.node.propose(Alarm { member, is_raised }).await,
                    pb::AlarmType::Corrupt => {
                        self.node.propose(CorruptAlarm { member, is_raised }).await
                    }
                };
                let changed = changed.map_err(Refusal::from)?.map_err(Refusal::from)?;
                let alarm = pb::AlarmMember { member_id: member, alarm: kind.into() };
                (changed || is_raised).then_some(alarm).into_iter().collect()
            }
        };
        let header = Some(header(&self.node, self.node.store().revision()));
        Ok(Response::new(pb::AlarmResponse { header, alarms }))
    }

    async fn defragment(
        &self,
        request: Request<pb::DefragmentRequest>,
    ) -> Result<Response<pb::DefragmentResponse>, Status> {
        let (credentials, request) = open(request);
        authorize(&self.node, &credentials, Call::Defragment(&request)).await?;
        if !self.node.defragment().await.map_err(Refusal::from)? {
            return Err(Refusal::NoSpace.into());
        }
        // etcd's response has no header.
        Ok(Response::new(pb::DefragmentResponse::default()))
    }

    async fn snapshot(
        &self,
        request: Request<pb::SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let (credentials, request) = open(request);
        let permit = authorize(&self.node, &credentials, Call::Snapshot(&request)).await?;
        // etcd sends its local state, so a member that is cut off gives stale backups without an error.
        let is_stale = false;
        let is_stale = if planted!("backup_without_read_index") { true } else { is_stale };
        if !is_stale {
            self.node.read_index().await.map_err(Refusal::from)?;
        }
        let began = self.node.platform().clock.now();
        let writer = read(&self.node, |store| Writer::begin(Arc::clone(store)).map(Ok)).await?;
        let permit = permit.confirm(Call::Snapshot(&request)).await?;
        let whole = (self.node.clone(), writer, began);
        let pieces = stream::try_unfold(whole, async |(node, mut writer, began)| {
            let (next, writer) = read_on(&node, move || {
                let next = writer.next_piece()?;
                Ok(Ok((next, writer)))
            })
            .await?
            .ok_or(Refusal::Timeout)?;
            let Some((blob, remaining_bytes)) = next else {
                node.metrics().snapshots.took(node.platform().clock.now() - began);
                return Ok(None);
            };
            let version = STORAGE_VERSION.to_owned();
            // etcd's responses have no header.
            let answer = pb::SnapshotResponse { header: None, remaining_bytes, blob, version };
            Ok::<_, Status>(Some((answer, (node, writer, began))))
        });
        Ok(Response::new(Box::pin(permit.guard(pieces, |access| access.admin()))))
    }

    async fn move_leader(
        &self,
        request: Request<pb::MoveLeaderRequest>,
    ) -> Result<Response<pb::MoveLeaderResponse>, Status> {
        let (credentials, request) = open(request);
        authorize(&self.node, &credentials, Call::MoveLeader(&request)).await?;
        self.node.move_leader(request.target_id).await.map_err(Refusal::from)?;
        // etcd's response has no header.
        Ok(Response::new(pb::MoveLeaderResponse::default()))
    }

    async fn downgrade(
        &self,
        request: Request<pb::DowngradeRequest>,
    ) -> Result<Response<pb::DowngradeResponse>, Status> {
        let (credentials, request) = open(request);
        let permit = authorize(&self.node, &credentials, Call::Downgrade(&request)).await?;
        versions::downgrade(&self.node, permit, &request).await?;
        let header = Some(header(&self.node, self.node.store().revision()));
        let version = Versions::of(&self.node).short_cluster().to_owned();
        Ok(Response::new(pb::DowngradeResponse { header, version }))
    }
}

/// Returns the active alarms of type `kind`, or all of them for `AlarmType::None`.
fn alarms(node: &Handle, kind: pb::AlarmType) -> Vec<pb::AlarmMember> {
    let raised =
        [(pb::AlarmType::Nospace, node.alarms()), (pb::AlarmType::Corrupt, node.corrupt_members())];
    let asked = raised.into_iter().filter(|(of, _)| [pb::AlarmType::None, *of].contains(&kind));
    let told = asked.flat_map(|(of, members)| {
        members.into_iter().map(move |member_id| pb::AlarmMember { member_id, alarm: of.into() })
    });
    told.collect()
}
