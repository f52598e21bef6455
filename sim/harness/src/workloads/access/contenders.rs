//! Clients that compete for a lock, and one that observes its holder. `Lock` and `Campaign` share a name and a queue.

use bytes::Bytes;
use futures_util::future::join;
use mettle_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::request_op::Request::RequestPut;
use mettle_api::etcdserverpb::{self as pb};
use mettle_api::v3electionpb::election_client::ElectionClient;
use mettle_api::v3electionpb::{self as election};
use mettle_api::v3lockpb::lock_client::LockClient;
use mettle_api::v3lockpb::{self as lock};
use mettle_checker::access::{FencedWrite, Tenure};
use tonic::Status;

use super::MILLISECOND_NS;
use super::actor::{Actor, call};

/// The user, and role, of all contenders.
pub(super) const LOCKER: &str = "locker";
/// The key range that holds the lock's queue and the key that the lock guards. It sorts before the users' key ranges.
pub(super) const LOCK_KEYS: [&str; 2] = ["/L/", "/L0"];
const NAME: &str = "/L/lock";
const GUARDED: &str = "/L/guarded";

/// TTL of a contender's lease, in seconds. It is never renewed, so a fault can outlast it.
const TTL: i64 = 3;

/// Takes the lock again and again, until the workload ends.
pub(super) async fn contend(root: Actor) {
    let (mut actor, mut revoker) = (root.beside(LOCKER), root);
    while actor.next_turn(200).await {
        let _ = take_turn(&mut actor, &mut revoker).await;
    }
}

async fn take_turn(actor: &mut Actor, revoker: &mut Actor) -> Result<(), Status> {
    actor.ensure_token().await?;
    let grant = pb::LeaseGrantRequest { ttl: TTL, id: 0 };
    let lease = call!(actor, LeaseClient.lease_grant, grant)?.into_inner().id;
    let (campaigns, is_revoked) = (actor.below(2) == 0, actor.below(4) == 0);
    // The lease may end while its contender waits.
    let revocation = async {
        if !is_revoked || !revoker.next_turn(150).await {
            return None;
        }
        revoker.ensure_token().await.ok()?;
        let revoked =
            call!(revoker, LeaseClient.lease_revoke, pb::LeaseRevokeRequest { id: lease });
        Some(revoked.ok()?.into_inner().header?.revision)
    };
    let (acquired, lease_ended) = join(acquire(actor, lease, campaigns), revocation).await;
    let (mut tenure, key) = acquired?;
    tenure.lease_ended = lease_ended;
    let held = hold(actor, &mut tenure, &key).await;
    let leader = election::LeaderKey {
        name: NAME.into(),
        key: key.clone(),
        rev: tenure.token.unwrap_or(-1),
        lease,
    };
    actor.run.recorder.access(|history| history.tenures.push(tenure));
    held?;
    if !campaigns {
        return call!(actor, LockClient.unlock, lock::UnlockRequest { key }).map(drop);
    }
    let proclaim = election::ProclaimRequest { leader: Some(leader.clone()), value: "new".into() };
    call!(actor, ElectionClient.proclaim, proclaim)?;
    call!(actor, ElectionClient.resign, election::ResignRequest { leader: Some(leader) }).map(drop)
}

/// Waits for the lock. Returns a record of this acquisition, and the key that represents ownership.
async fn acquire(
    actor: &mut Actor,
    lease: i64,
    campaigns: bool,
) -> Result<(Tenure, Bytes), Status> {
    let (header, key, token) = if campaigns {
        let request = election::CampaignRequest { name: NAME.into(), lease, value: "first".into() };
        let response = call!(actor, ElectionClient.campaign, request)?.into_inner();
        let leader = response.leader.unwrap_or_default();
        (response.header, leader.key, Some(leader.rev))
    } else {
        let response =
            call!(actor, LockClient.lock, lock::LockRequest { name: NAME.into(), lease })?
                .into_inner();
        (response.header, response.key, None)
    };
    let what = actor.describe(if campaigns { "Campaign" } else { "Lock" });
    let revision = header.unwrap_or_default().revision;
    Ok((Tenure { what, token, revision, return_ns: actor.now_ns(), ..Tenure::default() }, key))
}

/// Writes through random members, in transactions that succeed only while the lock's ownership key `key` exists.
async fn hold(actor: &mut Actor, tenure: &mut Tenure, key: &Bytes) -> Result<(), Status> {
    if tenure.token.is_none() {
        let own = call!(
            actor,
            KvClient.range,
            pb::RangeRequest { key: key.clone(), ..Default::default() }
        )?;
        tenure.token = own.into_inner().kvs.first().map(|kv| kv.create_revision);
    }
    let Some(token) = tenure.token else { return Ok(()) };
    let fence = pb::Compare {
        key: key.clone(),
        target: CompareTarget::Create.into(),
        target_union: Some(TargetUnion::CreateRevision(token)),
        ..Default::default()
    };
    let put = RequestPut(pb::PutRequest { key: GUARDED.into(), ..Default::default() });
    let success = vec![pb::RequestOp { request: Some(put) }];
    let request = pb::TxnRequest { compare: vec![fence], success, failure: vec![] };
    for _ in 0..=actor.below(3) {
        // Rarely, the holder pauses for about as long as its lease lasts.
        let most_ms = if actor.below(40) == 0 { 2000 * TTL as u64 } else { 100 };
        actor.next_turn(most_ms).await;
        let call_ns = actor.now_ns();
        let done = call!(actor, KvClient.txn, request.clone())?.into_inner();
        let revision = done.header.unwrap_or_default().revision;
        tenure.writes.extend(done.succeeded.then_some(FencedWrite { call_ns, revision }));
    }
    Ok(())
}

/// Queries and observes the leader of the Election service until the workload ends.
pub(super) async fn observe(root: Actor) {
    let mut actor = root.beside(LOCKER);
    let request = election::LeaderRequest { name: NAME.into() };
    while actor.next_turn(300).await {
        if actor.ensure_token().await.is_err() {
            continue;
        }
        let call_ns = actor.now_ns();
        if let Ok(response) = call!(actor, ElectionClient.leader, request.clone()) {
            let token = response.into_inner().kv.unwrap_or_default().create_revision;
            actor.run.recorder.access(|history| history.leaders.push((call_ns, token)));
        }
        let Ok(responses) = call!(actor, ElectionClient.observe, request.clone()) else { continue };
        let (mut responses, mut tokens) = (responses.into_inner(), Vec::new());
        while tokens.len() < 8
            && let Ok(response) = actor.client.first(&mut responses, 500 * MILLISECOND_NS).await
        {
            tokens.push(response.kv.unwrap_or_default().create_revision);
        }
        actor.run.recorder.access(|history| history.observed.push(tokens));
    }
}
