//! The requests that users send, and the permissions that etcd documents for each.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures_util::future::join;
use mettle_api::etcdserverpb as pb;
use mettle_checker::access::Need::{Admin, Read, Write};
use mettle_checker::access::{LOCK_SLOT, slot_range};
use mettle_checker::display;
use mettle_checker::history::{
    Blob, DeleteRangeRequest, LeaseRequest, LeaseTimeToLiveRequest, Operand, PutRequest,
    RangeRequest, Record, Request, RequestOp, Response, TxnRequest, WatchCreateRequest,
};
use mettle_scenarios::time::MILLISECOND;
use tonic::Status;

use super::actor::Actor;
use super::admin_calls::has_effect;
use crate::client::{Client, Credentials, WatchSession};
use crate::generator::access::{AccessAction, LeaseCall};
use crate::generator::build;

pub(super) fn key(slot: u8, name: &str) -> String {
    format!("{}/{name}", slot_range(slot)[0])
}

fn range(from: u8, to: u8, serializable: bool) -> RangeRequest {
    let ([key, _], [_, end]) = (slot_range(from), slot_range(to));
    let first = build::get(key.into());
    RangeRequest { range_end: end.into(), limit: 4, keys_only: true, serializable, ..first }
}

/// Builds a transaction that runs `op` if `key` has this create revision.
pub(in crate::workload) fn if_created(key: &Blob, revision: i64, op: RequestOp) -> TxnRequest {
    let compare = vec![build::equals(key.clone(), Operand::CreateRevision(revision))];
    TxnRequest { compare, success: vec![op], failure: vec![] }
}

pub(super) fn describe(request: &Request) -> String {
    let text = display::describe(&Record::called(0, 0, 0, 0, request.clone()));
    text.rsplit_once(" by ").map_or(&*text, |(request, _)| request).replace(" on stream 0", "")
}

impl Actor {
    pub(super) async fn use_keys(&mut self, action: AccessAction) -> Result<(), Status> {
        let put = |slot, prev_kv| PutRequest { prev_kv, ..self.put(&key(slot, "k"), 0) };
        let delete = |slot, prev_kv| DeleteRangeRequest {
            key: key(slot, "k").into(),
            range_end: key(slot, "l").into(),
            prev_kv,
        };
        let writes =
            |slot, reads| if reads { vec![Write(slot), Read(slot)] } else { vec![Write(slot)] };
        let (request, needs) = match action {
            AccessAction::Range { from, to, serializable } => {
                (Request::Range(range(from, to, serializable)), (from..=to).map(Read).collect())
            }
            AccessAction::Put { slot, prev_kv } => {
                (Request::Put(put(slot, prev_kv)), writes(slot, prev_kv))
            }
            AccessAction::Delete { slot, prev_kv } => {
                (Request::DeleteRange(delete(slot, prev_kv)), writes(slot, prev_kv))
            }
            AccessAction::Txn { compare, write, deletes, nested_read } => {
                let op = if deletes {
                    RequestOp::DeleteRange(delete(write, false))
                } else {
                    RequestOp::Put(put(write, false))
                };
                let success = vec![RequestOp::Range(range(nested_read, nested_read, false))];
                let failure = vec![RequestOp::Txn(build::txn(success))];
                let txn =
                    TxnRequest { failure, ..if_created(&key(compare, "absent").into(), 0, op) };
                (Request::Txn(txn), vec![Read(compare), Write(write), Read(nested_read)])
            }
            other => unreachable!("{other:?} is not a call of the KV service"),
        };
        let (what, call_ns, started_ns) =
            (describe(&request), self.now_ns(), self.started_ns(self.member));
        let result = self.send(request).await;
        let policy_ns = self.policy_behind(&result);
        let since_ns = match &result {
            _ if !matches!(action, AccessAction::Range { serializable: true, .. }) => call_ns,
            _ if self.client.is_indirect() => 0,
            // A member that has keys from after `AuthEnable` also has a policy no older than its process.
            Ok(_) if policy_ns.is_none() => 0,
            _ => started_ns,
        };
        let since_ns = since_ns.max(policy_ns.unwrap_or(0));
        self.decided(&what, needs, since_ns, result).map(drop)
    }

    /// Returns the time of the oldest policy that may allow a response: the one in force at its header's revision (ns).
    fn policy_behind(&self, result: &Result<Response, Status>) -> Option<u64> {
        self.policy_at(result.as_ref().ok()?.header()?.revision)
    }

    pub(super) async fn reconnect(&mut self, ms: u16) -> Result<(), Status> {
        let (mut seen_ns, until_ns) = (self.now_ns(), self.after(ms));
        while self.now_ns() < until_ns {
            self.client.pause(10 * MILLISECOND).await;
            let mut members = self.run.model().endpoints().into_iter();
            let Some(member) = members.find(|it| self.started_ns(*it) > seen_ns) else { continue };
            (self.member, seen_ns) = (member, self.now_ns());
            let reads = (0..LOCK_SLOT).map(|slot| {
                let mut reader = self.beside();
                let read = AccessAction::Range { from: slot, to: slot, serializable: true };
                async move { reader.use_keys(read).await }
            });
            futures_util::future::join_all(reads).await;
        }
        Ok(())
    }

    pub(super) async fn use_lease(&mut self, slot: u8, call: LeaseCall) -> Result<(), Status> {
        let mut root = self.root();
        let id = root.grant(self.serial(), 4).await?;
        let leased = key(slot, &format!("z{id:x}"));
        root.send(Request::Put(root.put(&leased, id))).await?;
        let (request, needs) = match call {
            LeaseCall::Put(other) => {
                (Request::Put(self.put(&key(other, "k"), id)), vec![Write(other), Write(slot)])
            }
            LeaseCall::Revoke => (Request::LeaseRevoke(LeaseRequest { id }), vec![Write(slot)]),
            LeaseCall::KeepAlive => {
                (Request::LeaseKeepAlive(LeaseRequest { id }), vec![Write(slot)])
            }
            LeaseCall::Keys => (
                Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true }),
                vec![Read(slot)],
            ),
        };
        let what = format!("{} (the lease has {leased})", describe(&request));
        let is_local = matches!(call, LeaseCall::KeepAlive | LeaseCall::Keys);
        let before = if is_local { self.catch_up().await } else { None };
        let call_ns = self.now_ns();
        let result = self.send(request).await;
        let since_ns = if is_local { self.current_since(before, call_ns).await } else { call_ns };
        // A keep-alive is authorized before its header is read, and reveals no key.
        let policy_ns =
            self.policy_behind(&result).filter(|_| !matches!(call, LeaseCall::KeepAlive));
        let since_ns = since_ns.max(policy_ns.unwrap_or(0));
        let result = match result {
            // A lease that has ended needs no permission.
            Ok(Response::LeaseKeepAlive(it)) if it.ttl <= 0 => Ok(()),
            Ok(Response::LeaseTimeToLive(it)) if it.keys.is_empty() => Ok(()),
            result => self.decided(&what, needs, since_ns, result).map(drop),
        };
        root.revoke(id).await.ok();
        result
    }

    pub(super) async fn watch(&mut self, from: u8, to: u8, ms: u16) -> Result<(), Status> {
        let RangeRequest { key: first, range_end, .. } = range(from, to, false);
        let request = WatchCreateRequest { key: first, range_end, ..WatchCreateRequest::default() };
        let (what, needs) =
            (describe(&Request::WatchCreate(request.clone())), || (from..=to).map(Read).collect());
        let before = self.catch_up().await;
        let call_ns = self.now_ns();
        let session =
            WatchSession::of(self.member, request, self.after(ms.max(100)), self.deadline_ns);
        let (mut client, mut writer, until_ns) =
            (self.client.beside(), self.root(), AtomicU64::new(self.after(ms)));
        let (mut events, mut policy) = (0, None);
        let watching = async {
            let listening = client.listen(session, |all| {
                let current = self.policy_at(all[0].revision);
                if std::mem::replace(&mut events, all[0].events) < events && policy != current {
                    policy = current;
                    self.delivered(&what, needs(), all[0].revision);
                }
            });
            let is_created = Box::pin(listening).await[0].created;
            until_ns.store(0, Relaxed);
            is_created
        };
        let writing = async {
            writer.client.set_credentials(Credentials::App);
            while writer.after(400) < until_ns.load(Relaxed) {
                writer.client.pause(400 * MILLISECOND).await;
                writer.send(Request::Put(writer.put(&key(from, "w"), 0))).await.ok();
            }
        };
        if !join(watching, writing).await.0 {
            return Ok(());
        }
        let reason = client.cancel_reason;
        let result = if reason.is_empty() { Ok(()) } else { Err(Status::aborted(reason)) };
        self.decided(&what, needs(), self.current_since(before, call_ns).await, result)
    }

    /// Reads the member list, which needs a login but no permission. The proxy would list only itself.
    pub(super) async fn list_members(&self, linearizable: bool) -> Result<(), Status> {
        let before = if linearizable { None } else { self.catch_up().await };
        let call_ns = self.now_ns();
        let result = self.call_over(Client::channel, pb::MemberListRequest { linearizable }).await;
        let since_ns =
            if linearizable { call_ns } else { self.current_since(before, call_ns).await };
        self.decided("member list", vec![], since_ns, result).map(drop)
    }

    /// Makes a call that only root may make.
    pub(super) async fn act_as_root(&self, number: u8) -> Result<(), Status> {
        if self.may_disable && has_effect(number) {
            return Ok(());
        }
        let before = self.catch_up().await;
        let call_ns = self.now_ns();
        let (what, result) = self.administer(number).await;
        self.decided(what, vec![Admin], self.current_since(before, call_ns).await, result)
    }
}
