//! The Election service.

use std::collections::VecDeque;
use std::pin::Pin;

use futures_util::{Stream, stream};
use mettle_api::Call;
use mettle_api::v3electionpb::{self as pb, election_server};
use mettle_core::command::{CompareTarget, KeyRange, KeyValue, RequestOp, TxnResponse};
use mettle_core::mvcc::EventKind;
use mettle_core::node::Handle;
use mettle_core::watch::SharedEvent;
use tonic::{Request, Response, Status};

use super::changes::Changes;
use super::queue::{Acquired, Contender, delete, oldest, only_if, put, single};
use super::{Concurrency, QueueError, QueueView, queue_range};
use crate::api::access::{Credentials, authorize, open};
use crate::api::response::{header, read};
use crate::api::{Refusal, require_leader};

impl Concurrency {
    /// Runs the operation that `op` builds, if the leader key still exists with the given create revision.
    async fn as_leader(
        &self,
        credentials: &Credentials,
        call: Call<'_>,
        leader: Option<&pb::LeaderKey>,
        op: impl FnOnce(&pb::LeaderKey) -> RequestOp,
    ) -> Result<TxnResponse, QueueError> {
        let leader = leader.ok_or(QueueError::MissingLeader)?;
        if leader.key.is_empty() {
            return Err(Refusal::EmptyKey.into());
        }
        let op = op(leader);
        let value_bytes = if let RequestOp::Put(put) = &op { put.value.len() } else { 0 };
        self.check_size(2 * leader.key.len() + value_bytes)?;
        let permit = authorize(&self.node, credentials, call).await?;
        let request = only_if(&leader.key, CompareTarget::Create(leader.rev), op);
        Ok(permit.propose(request).await?)
    }

    /// Authorizes a linearizable read of the queue `name`, and returns it with its revision and leader.
    async fn current(
        &self,
        credentials: &Credentials,
        call: Call<'_>,
        name: &[u8],
    ) -> Result<(QueueView, i64, Option<KeyValue>), QueueError> {
        let permit = authorize(&self.node, credentials, call).await?;
        self.node.read_index().await?;
        let range = queue_range(name);
        let (revision, leader) = first(&self.node, &range).await?;
        let owner = permit.confirm(call).await?.owner();
        Ok((QueueView { range, owner }, revision, leader))
    }
}

/// Returns the local store's revision, and the first key of `queue`.
async fn first(node: &Handle, queue: &KeyRange) -> Result<(i64, Option<KeyValue>), QueueError> {
    let request = oldest(queue);
    let found = read(node, move |store| store.range(&request)).await?;
    Ok((found.revision, found.kvs.into_iter().next()))
}

fn leader_response(node: &Handle, revision: i64, kv: KeyValue) -> pb::LeaderResponse {
    pb::LeaderResponse { header: Some(header(node, revision)), kv: Some(kv.into()) }
}

#[tonic::async_trait]
impl election_server::Election for Concurrency {
    async fn campaign(
        &self,
        request: Request<pb::CampaignRequest>,
    ) -> Result<Response<pb::CampaignResponse>, Status> {
        let (credentials, request) = open(request);
        let name = request.name.clone();
        let Acquired { key, revision } =
            self.acquire(credentials, Contender::Campaign(request)).await?;
        let leader =
            pb::LeaderKey { name, key: key.key, rev: key.create_revision, lease: key.lease };
        let header = Some(header(&self.node, revision));
        Ok(Response::new(pb::CampaignResponse { header, leader: Some(leader) }))
    }

    async fn proclaim(
        &self,
        request: Request<pb::ProclaimRequest>,
    ) -> Result<Response<pb::ProclaimResponse>, Status> {
        let (credentials, request) = open(request);
        let op =
            |leader: &pb::LeaderKey| put(leader.key.clone(), request.value.clone(), leader.lease);
        let (call, leader) = (Call::Proclaim(&request), request.leader.as_ref());
        let done = match self.as_leader(&credentials, call, leader, op).await {
            Ok(done) if done.succeeded => done,
            // A missing key passes the comparison with revision 0.
            Ok(_) | Err(QueueError::Refused(Refusal::KeyNotFound)) => {
                return Err(QueueError::NotLeader.into());
            }
            Err(failure) => return Err(failure.into()),
        };
        Ok(Response::new(pb::ProclaimResponse { header: Some(header(&self.node, done.revision)) }))
    }

    async fn leader(
        &self,
        request: Request<pb::LeaderRequest>,
    ) -> Result<Response<pb::LeaderResponse>, Status> {
        let (credentials, request) = open(request);
        let (_, revision, kv) =
            self.current(&credentials, Call::Leader(&request), &request.name).await?;
        Ok(Response::new(leader_response(&self.node, revision, kv.ok_or(QueueError::NoLeader)?)))
    }

    type ObserveStream = Pin<Box<dyn Stream<Item = Result<pb::LeaderResponse, Status>> + Send>>;

    async fn observe(
        &self,
        request: Request<pb::LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let needs_leader = require_leader::asks(request.metadata().as_ref());
        let (credentials, request) = open(request);
        let (queue, ..) =
            self.current(&credentials, Call::Observe(&request), &request.name).await?;
        let node = self.node.clone();
        let observer = Observer { node, queue, watch: None, events: VecDeque::new(), sent: 0 };
        let responses = stream::try_unfold(observer, async |mut observer| {
            let response = observer.next().await?;
            Ok::<_, Status>(Some((response, observer)))
        });
        Ok(Response::new(require_leader::guard(&self.node, needs_leader, responses)))
    }

    async fn resign(
        &self,
        request: Request<pb::ResignRequest>,
    ) -> Result<Response<pb::ResignResponse>, Status> {
        let (credentials, request) = open(request);
        let op = |leader: &pb::LeaderKey| delete(leader.key.clone());
        let (call, leader) = (Call::Resign(&request), request.leader.as_ref());
        let done = self.as_leader(&credentials, call, leader, op).await?;
        Ok(Response::new(pb::ResignResponse { header: Some(header(&self.node, done.revision)) }))
    }
}

/// The state of an `Observe` stream. As in etcd, it may skip leaders, and sends nothing while there is no leader.
struct Observer {
    node: Handle,
    queue: QueueView,
    /// The changes to the current leader's key, if there is a leader.
    watch: Option<Changes>,
    events: VecDeque<SharedEvent>,
    /// The mod revision of the last value that was sent.
    sent: i64,
}

impl Observer {
    async fn next(&mut self) -> Result<pb::LeaderResponse, QueueError> {
        loop {
            if let Some(event) = self.events.pop_front() {
                if event.kind() == EventKind::Put {
                    self.sent = event.kv().mod_revision;
                    return Ok(leader_response(&self.node, self.sent, event.kv().clone()));
                }
                (self.watch, self.events) = (None, VecDeque::new());
            } else if let Some(watch) = &mut self.watch {
                match watch.next(&mut self.queue).await? {
                    Some(events) => self.events = events.into(),
                    None => self.watch = None,
                }
            } else if let Some(response) = self.find_leader().await? {
                return Ok(response);
            }
        }
    }

    /// Reads the leader and starts watching it. Returns its value if that is new. Without a leader, waits for a change.
    async fn find_leader(&mut self) -> Result<Option<pb::LeaderResponse>, QueueError> {
        let (revision, leader) = first(&self.node, &self.queue.range).await?;
        self.queue.confirm(&self.node)?;
        let Some(leader) = leader else {
            Changes::after(&self.node, revision, std::slice::from_ref(&self.queue.range), true)
                .next(&mut self.queue)
                .await?;
            return Ok(None);
        };
        self.watch =
            Some(Changes::after(&self.node, revision, &[single(leader.key.clone())], true));
        let is_new = std::mem::replace(&mut self.sent, leader.mod_revision) != leader.mod_revision;
        Ok(is_new.then(|| leader_response(&self.node, revision, leader)))
    }
}
