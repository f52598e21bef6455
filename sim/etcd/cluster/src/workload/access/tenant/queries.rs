//! Every kind of request by the tenant's users, with the permissions that etcd documents for it.

use mettle_api::etcdserverpb as pb;
use mettle_api::v3electionpb::{
    CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest,
};
use mettle_api::v3lockpb::{LockRequest, UnlockRequest};
use mettle_checker::history::{
    Compare, LeaseLeasesRequest, LeaseRequest, LeaseTimeToLiveRequest, Operand, PutRequest,
    RangeRequest, Request, RequestOp, TxnRequest,
};
use mettle_checker::model::Span;
use tonic::Status;

use super::policy::{NO_ROLE, point, span};
use super::{Tenant, USERS};
use crate::client::accounts::is_stale_token;
use crate::generator::access::tenant::{End, Keys, Mode, Part, Query, ROOT_ROLE};
use crate::generator::build;
use crate::workload::access::admin_calls::{self, authorized};
use crate::workload::access::requests::describe;

/// Returns a transaction whose operations are authorized, but never run.
fn untaken(failure: Vec<RequestOp>) -> TxnRequest {
    TxnRequest { failure, ..TxnRequest::default() }
}

fn read(range: Span, serializable: bool) -> RangeRequest {
    RangeRequest { limit: 2, keys_only: true, serializable, ..build::range(range) }
}

impl Tenant {
    pub(super) fn allows(&self, mode: Mode, range: &Span) -> bool {
        self.policy.allows(self.actor.user, mode, range)
    }

    pub(super) fn allows_key(&self, mode: Mode, key: &str) -> bool {
        self.allows(mode, &Span::one(&key.into()))
    }

    pub(super) async fn query(&mut self, query: Query) -> Result<(), Status> {
        self.ensure_token().await?;
        if !matches!(query, Query::Plain(_) | Query::Txn(_) | Query::Election { .. }) {
            // Some of these meet only the member's own policy, and the proxy would choose the member.
            self.actor.client = self.actor.client.direct();
        }
        match query {
            Query::Plain(part) => {
                let (op, is_allowed) = self.operation(part);
                let request = match op {
                    RequestOp::Range(it) => Request::Range(it),
                    RequestOp::Put(it) => Request::Put(it),
                    RequestOp::DeleteRange(it) => Request::DeleteRange(it),
                    RequestOp::Txn(it) => Request::Txn(it),
                };
                self.request(request, is_allowed, matches!(part, Part::Delete(..))).await
            }
            Query::Serializable(keys) => {
                self.catch_up().await?;
                let range = span(&self.policy.prefix, keys);
                let is_allowed = self.allows(Mode::Read, &range);
                self.request(Request::Range(read(range, true)), is_allowed, false).await
            }
            Query::Txn(parts) => {
                let (txn, is_allowed) = self.transaction(parts);
                let deletes = parts.iter().any(|it| matches!(it.0, Part::Delete(..)));
                self.request(Request::Txn(txn), is_allowed, deletes).await
            }
            Query::Lease { points, call } => self.use_lease(points, call).await,
            Query::Election { point, call } => self.use_election(point, call).await,
            Query::Inspect { call } => self.inspect(call).await,
            Query::Admin { call } => self.administer(call % admin_calls::COUNT).await,
        }
    }

    async fn request(
        &mut self,
        request: Request,
        is_allowed: bool,
        deletes: bool,
    ) -> Result<(), Status> {
        let (what, result) = (describe(&request), self.actor.send(request).await);
        // A late delete could take keys off a lease.
        self.decided(&what, is_allowed, result).inspect_err(|it| {
            self.is_lost |=
                deletes && !is_stale_token(it.message()) && !it.message().ends_with("txn request");
        })
    }

    /// Sends one transaction that needs all permissions of the user, to their full extent.
    pub(super) async fn use_all_permissions(&mut self) -> Result<(), Status> {
        self.ensure_token().await?;
        let widest = |mode| self.policy.widest(self.actor.user, mode).into_iter();
        let reads = widest(Mode::Read).map(|it| RequestOp::Range(read(it, false)));
        let writes = widest(Mode::Write).map(|it| RequestOp::DeleteRange(build::delete(it, false)));
        let request = Request::Txn(untaken(reads.chain(writes).collect()));
        self.request(request, true, false).await
    }

    /// Builds an operation, and returns whether it is allowed.
    fn operation(&self, part: Part) -> (RequestOp, bool) {
        let writes = |prev_kv| if prev_kv { Mode::Both } else { Mode::Write };
        let (keys, mode) = match part {
            Part::Compare(keys) | Part::Range(keys) => (keys, Mode::Read),
            Part::Put(at, prev_kv) => (Keys(at, End::Single), writes(prev_kv)),
            Part::Delete(keys, prev_kv) => (keys, writes(prev_kv)),
        };
        let range = span(&self.policy.prefix, keys);
        let is_allowed = self.allows(mode, &range);
        let op = match part {
            Part::Compare(_) => {
                let is_absent = build::equals(range.key, Operand::CreateRevision(0));
                let compare = vec![Compare { range_end: range.range_end, ..is_absent }];
                RequestOp::Txn(TxnRequest { compare, ..TxnRequest::default() })
            }
            Part::Range(_) => RequestOp::Range(read(range, false)),
            Part::Put(_, prev_kv) => {
                RequestOp::Put(PutRequest { key: range.key, prev_kv, ..self.actor.put("", 0) })
            }
            Part::Delete(_, prev_kv) => {
                let delete = RequestOp::DeleteRange(build::delete(range, prev_kv));
                // An unbounded delete would remove the keys of other workloads.
                if keys.1 == End::Unbounded {
                    RequestOp::Txn(untaken(vec![delete]))
                } else {
                    delete
                }
            }
        };
        (op, is_allowed)
    }

    /// Builds a transaction with at most one denied part, because a second would hide a missing check of the first.
    fn transaction(&self, parts: [(Part, u8); 3]) -> (TxnRequest, bool) {
        let (mut txn, mut is_allowed) = (TxnRequest::default(), true);
        for (part, mut path) in parts {
            let (mut op, is_part_allowed) = self.operation(part);
            if !is_part_allowed && !std::mem::take(&mut is_allowed) {
                continue;
            }
            while path > 3 {
                op = RequestOp::Txn(if path % 2 == 0 {
                    build::txn(vec![op])
                } else {
                    untaken(vec![op])
                });
                path /= 2;
            }
            match op {
                RequestOp::Txn(inner) if !inner.compare.is_empty() => {
                    txn.compare.extend(inner.compare);
                }
                op if path % 2 == 0 => txn.success.push(op),
                op => txn.failure.push(op),
            }
        }
        (txn, is_allowed)
    }

    async fn use_lease(&mut self, points: [u8; 2], call: u8) -> Result<(), Status> {
        let mut root = self.actor.root();
        let id = root.grant(root.serial(), 4).await?;
        let keys =
            [0, 1].map(|it| format!("{}z{id:x}.{it}", point(&self.policy.prefix, points[it])));
        let puts = keys.iter().map(|it| RequestOp::Put(root.put(it, id))).collect();
        root.send(Request::Txn(build::txn(puts))).await?;
        self.catch_up().await?;
        let allows = |mode| keys.iter().all(|it| self.allows_key(mode, it));
        let (put, writes) = (root.put(&keys[0], id), allows(Mode::Write));
        let is_root = self.policy.holds(self.actor.user, ROOT_ROLE);
        let (request, is_allowed) = match call % 8 {
            0 => (Request::Put(put), writes),
            1 => (Request::Txn(untaken(vec![RequestOp::Put(put)])), writes),
            2 => {
                let inner = RequestOp::Txn(build::txn(vec![RequestOp::Put(put)]));
                (Request::Txn(build::txn(vec![inner])), writes)
            }
            3 => {
                let keeps = PutRequest { lease: 0, ignore_lease: true, ..put };
                (Request::Put(keeps), self.allows_key(Mode::Write, &keys[0]))
            }
            4 => (Request::LeaseRevoke(LeaseRequest { id }), writes),
            5 => (Request::LeaseKeepAlive(LeaseRequest { id }), writes),
            // Otherwise the decision would depend on the leases of other clients.
            6 if is_root || !allows(Mode::Read) => {
                (Request::LeaseLeases(LeaseLeasesRequest {}), is_root)
            }
            _ => (
                Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true }),
                allows(Mode::Read),
            ),
        };
        let what = format!("{} (the lease has {})", describe(&request), keys.join(" and "));
        let revokes = matches!(request, Request::LeaseRevoke(_));
        let result = self.actor.send(request).await;
        if !(revokes && result.is_ok()) {
            // Success proves that the lease had not expired.
            root.revoke(id).await?;
        }
        self.decided(&what, is_allowed, result)
    }

    /// Calls the Lock or Election service with a key and a lease that do not exist.
    async fn use_election(&mut self, at: u8, call: u8) -> Result<(), Status> {
        let (actor, name) = (&self.actor, point(&self.policy.prefix, at));
        let text = format!("{name}/1");
        let (name, key, lease, value) =
            (name.into(), text.clone().into(), actor.serial(), "".into());
        let leader = |key| Some(LeaderKey { key, rev: 1, ..Default::default() });
        let (what, result) = match call % 6 {
            0 => actor.try_call(LeaderRequest { name }).await,
            1 => actor.try_call(UnlockRequest { key }).await,
            2 => actor.try_call(LockRequest { name, lease }).await,
            3 => actor.try_call(CampaignRequest { name, lease, value }).await,
            4 => actor.try_call(ResignRequest { leader: leader(key) }).await,
            _ => actor.try_call(ProclaimRequest { leader: leader(key), value }).await,
        };
        let mode = [Mode::Read, Mode::Write, Mode::Both][usize::from(call % 6).min(2)];
        let result =
            authorized(result, &["election: no leader", "election: not leader", "lease not found"]);
        self.decided(&format!("{what} {text:?}"), self.allows_key(mode, &text), result)
    }

    async fn inspect(&mut self, call: u8) -> Result<(), Status> {
        self.catch_up().await?;
        let (call, subject) = (call % 12, call % USERS);
        // The calls that need no permission can be denied only without a login.
        if call >= 8 {
            self.actor.user = None;
            self.ensure_token().await?;
        }
        let (actor, user) = (&self.actor, self.actor.user);
        let (name, role) = (self.user_name(subject), self.role_name(subject));
        let (what, result) = match call {
            // "user name not found" would be ambiguous.
            0 | 1 if !self.policy.users.contains_key(&subject) => return Ok(()),
            0 | 1 => actor.try_call(pb::AuthUserGetRequest { name }).await,
            2 | 3 => actor.try_call(pb::AuthRoleGetRequest { role }).await,
            4 | 8 => actor.try_call(pb::StatusRequest {}).await,
            5 | 9 => actor.try_call(pb::AlarmRequest::default()).await,
            6 | 10 => actor.try_call(pb::LeaseGrantRequest { id: 0, ttl: i64::MAX }).await,
            _ => actor.try_call(pb::LeaseTimeToLiveRequest::default()).await,
        };
        let is_allowed = match call {
            0 | 1 => user == Some(subject) || self.policy.holds(user, ROOT_ROLE),
            2 | 3 => self.policy.holds(user, subject),
            _ => user.is_some(),
        };
        self.decided(what, is_allowed, authorized(result, &[NO_ROLE, "too large lease TTL"]))
    }

    async fn administer(&mut self, call: u8) -> Result<(), Status> {
        let is_root = self.policy.holds(self.actor.user, ROOT_ROLE);
        let has_effect = admin_calls::has_effect(call);
        if has_effect && (is_root || self.actor.may_disable) {
            return Ok(());
        }
        self.catch_up().await?;
        let (what, result) = self.actor.administer(call).await;
        // The user must not become root while such a call is in flight.
        self.decided(what, is_root, result)
            .inspect_err(|it| self.is_lost |= has_effect && !is_stale_token(it.message()))
    }
}
