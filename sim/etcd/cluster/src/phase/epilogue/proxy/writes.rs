//! Every kind of write through the proxy, checked against the keys before and after it.

use bytes::Bytes;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::request_op::Request;
use mettle_api::etcdserverpb::response_op::Response;
use mettle_api::etcdserverpb::{self as pb, compare};
use mettle_api::v3electionpb::{self as election, election_client::ElectionClient};
use mettle_api::v3lockpb::{self as lock, lock_client::LockClient};
use mettle_client::{KeyRange, KeyValue};

use crate::phase::epilogue::keys::{self, Keys, PREFIXES, contains};
use crate::phase::epilogue::line::Line;
use crate::phase::epilogue::rig::{Checked, Rig};
use crate::show::Show as _;

pub(super) struct Writer<'r> {
    rig: &'r Rig,
    line: Line,
    /// A lease that also has a key just outside the namespace; 0 after its revocation.
    lease: i64,
    /// The revision of the last write that the proxy has acknowledged.
    pub(super) revision: i64,
}

impl<'r> Writer<'r> {
    pub(super) async fn new(rig: &'r Rig, line: Line, keys: &mut Keys) -> Checked<Writer<'r>> {
        for _ in 0..3 {
            rig.put(keys.full(&keys::name(rig)), "initial").await?;
        }
        keys.refresh(rig).await?;
        Ok(Writer { rig, line, lease: 0, revision: 0 })
    }

    pub(super) async fn write(&mut self, keys: &mut Keys) -> Checked {
        let rig = self.rig;
        if self.lease == 0 {
            self.lease = rig.lease().await?;
            rig.direct
                .kv()
                .put(pb::PutRequest {
                    key: keys.end.clone(),
                    lease: self.lease,
                    ..Default::default()
                })
                .await?;
            keys.refresh(rig).await?;
        }
        let before = keys.revision;
        match rig.below(16) {
            0 => self.revoke(keys).await?,
            1..=4 => self.contend(keys).await?,
            5..=7 => self.delete(keys).await?,
            _ => self.put(keys).await?,
        }
        if !keys.events(&keys::whole(PREFIXES[0]), before + 1).is_empty() {
            self.revision = keys.revision;
        }
        Ok(())
    }

    async fn put(&self, keys: &mut Keys) -> Checked {
        let (rig, key, value) =
            (self.rig, keys::name(self.rig), Bytes::from(keys.revision.to_string()));
        let lease = rig.pick(&[0, self.lease]);
        let put = pb::PutRequest {
            key: key.clone(),
            value: value.clone(),
            lease,
            prev_kv: true,
            ..Default::default()
        };
        let previous = if rig.one_in(2) {
            self.line.kv().put(put).await?.into_inner().prev_kv
        } else {
            self.in_txn(keys, Request::RequestPut(put)).await?.pop()
        };
        rig.same(
            &format!("prev_kv of a put through the proxy: {}", key.show()),
            &previous,
            &keys.find(&key),
        )?;
        keys.refresh(rig).await?;
        rig.same(
            &format!("value after a put through the proxy: {}", key.show()),
            &keys.find(&key).map(|it| it.value),
            &Some(value),
        )
    }

    async fn delete(&self, keys: &mut Keys) -> Checked {
        let (rig, range, all) = (self.rig, keys::range(self.rig), keys::whole(PREFIXES[0]));
        let KeyRange { key, range_end } = range.clone();
        let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: true };
        let previous = if rig.one_in(2) {
            self.line.kv().delete_range(delete).await?.into_inner().prev_kvs
        } else {
            self.in_txn(keys, Request::RequestDeleteRange(delete)).await?
        };
        let (deleted, kept): (Vec<_>, _) =
            keys.list(&all).into_iter().partition(|it| contains(&range, &it.key));
        rig.same(
            &format!("prev_kvs of a delete through the proxy: {}", range.show()),
            &previous,
            &deleted,
        )?;
        keys.refresh(rig).await?;
        rig.same("keys after a delete through the proxy", &keys.list(&all), &kept)
    }

    /// Makes a write after a read, in the branch that a comparison must select. Returns the previous keys.
    async fn in_txn(&self, keys: &Keys, write: Request) -> Checked<Vec<KeyValue>> {
        let (rig, read) = (self.rig, keys::range(self.rig));
        let mut txn = self.guarded(keys, vec![Request::RequestRange(keys::read(&read)), write]);
        if rig.one_in(2) {
            txn = self.guarded(keys, vec![Request::RequestTxn(txn)]);
        }
        let mut results = results(self.line.kv().txn(txn).await?.into_inner());
        let previous = results.pop().unwrap_or_default();
        rig.same("reads in a transaction through the proxy", &results, &vec![keys.list(&read)])?;
        Ok(previous)
    }

    fn guarded(&self, keys: &Keys, requests: Vec<Request>) -> pb::TxnRequest {
        let range = keys::range(self.rig);
        let ops = requests.into_iter().map(|it| pb::RequestOp { request: Some(it) }).collect();
        let (success, failure) =
            if keys.list(&range).is_empty() { (ops, Vec::new()) } else { (Vec::new(), ops) };
        let (KeyRange { key, range_end }, target_union) =
            (range, Some(compare::TargetUnion::Version(0)));
        let is_absent = pb::Compare { key, range_end, target_union, ..Default::default() };
        pb::TxnRequest { compare: vec![is_absent], success, failure }
    }

    async fn revoke(&mut self, keys: &mut Keys) -> Checked {
        let (mut leases, id) =
            (LeaseClient::new(self.line.clone()), std::mem::take(&mut self.lease));
        let mut listed = leases
            .lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true })
            .await?
            .into_inner()
            .keys;
        listed.sort();
        let attached: Vec<_> = keys
            .list(&keys::whole(PREFIXES[0]))
            .into_iter()
            .filter(|it| it.lease == id)
            .map(|it| it.key)
            .collect();
        self.rig.same("keys of a lease through the proxy", &listed, &attached)?;
        let refusal = leases.lease_revoke(pb::LeaseRevokeRequest { id }).await.err();
        let what = "result of a revocation that would delete a key outside the namespace";
        self.rig.same(what, &refusal.map(|it| it.code()), &Some(tonic::Code::PermissionDenied))?;
        let outside = pb::DeleteRangeRequest { key: keys.end.clone(), ..Default::default() };
        self.rig.direct.kv().delete_range(outside).await?;
        leases.lease_revoke(pb::LeaseRevokeRequest { id }).await?;
        keys.refresh(self.rig).await
    }

    /// Takes the next step with a lock or an election.
    async fn contend(&self, keys: &mut Keys) -> Checked {
        let (mut locks, mut elections) =
            (LockClient::new(self.line.clone()), ElectionClient::new(self.line.clone()));
        let (name, lease, value) = (Bytes::from("b/lock"), self.lease, Bytes::from("leader"));
        let leader = keys.list(&keys::whole(("b/lock/", "b/lock0"))).pop().map(|it| {
            election::LeaderKey { name: name.clone(), key: it.key, rev: it.create_revision, lease }
        });
        match (leader, self.rig.below(6)) {
            (None, 0..3) => drop(locks.lock(lock::LockRequest { name, lease }).await?),
            (None, _) => {
                drop(elections.campaign(election::CampaignRequest { name, lease, value }).await?);
            }
            (Some(it), 0 | 1) => drop(locks.unlock(lock::UnlockRequest { key: it.key }).await?),
            (leader, 2 | 3) => drop(elections.resign(election::ResignRequest { leader }).await?),
            (leader, _) => {
                drop(elections.proclaim(election::ProclaimRequest { leader, value }).await?);
            }
        }
        keys.refresh(self.rig).await
    }
}

/// Returns the keys in each response of a transaction and of those nested in it.
fn results(txn: pb::TxnResponse) -> Vec<Vec<KeyValue>> {
    let each = txn.responses.into_iter().filter_map(|it| it.response).flat_map(|it| match it {
        Response::ResponseRange(range) => vec![range.kvs],
        Response::ResponsePut(put) => vec![Vec::from_iter(put.prev_kv)],
        Response::ResponseDeleteRange(delete) => vec![delete.prev_kvs],
        Response::ResponseTxn(nested) => results(nested),
    });
    each.collect()
}
