//! The moves of a contest that do not wait.

use mettle_api::v3electionpb::{
    LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ResignRequest,
};
use mettle_api::v3lockpb::UnlockRequest;
use mettle_checker::history::{Blob, KeyValue, Request, RequestOp};
use tonic::Status;

use super::{Contest, NO_LEASE, definite};
use crate::client::key_value;
use crate::generator::access::contest::Claimed;
use crate::workload::access::locks::{leave, revision};
use crate::workload::access::requests::if_created;

impl Contest {
    /// Returns a leader key, without the optional fields, for a holder, a waiter or a key that does not exist.
    fn leader_key(&self, number: u8, claimed: Claimed) -> (Blob, LeaderKey) {
        let stored = match number % 6 {
            0 => None,
            1 | 2 => self.keys.leader(&self.name(0)),
            _ => self.keys.0.values().cycle().nth(usize::from(number / 6)),
        };
        let absent = || {
            let key = format!("{}/other{:x}", self.name(0), self.actor.serial()).into();
            KeyValue { key, create_revision: (number / 6 % 2).into(), ..KeyValue::default() }
        };
        let KeyValue { key, create_revision, mod_revision, .. } =
            stored.cloned().unwrap_or_else(absent);
        let rev = match claimed {
            Claimed::Created(offset) => create_revision + i64::from(offset),
            Claimed::Modified => mod_revision,
            Claimed::Omitted => 0,
        };
        let leader = LeaderKey { key: key.to_vec().into(), rev, ..LeaderKey::default() };
        (key, leader)
    }

    /// Calls `Resign`, or `Unlock` if no revision is claimed.
    pub(super) async fn release(
        &mut self,
        number: u8,
        claimed: Option<Claimed>,
    ) -> Result<(), Status> {
        let (key, leader) = self.leader_key(number, claimed.unwrap_or(Claimed::Created(0)));
        let expected = self.keys.without(|it| it.key == key && it.create_revision == leader.rev);
        let (actor, deletes) = (&self.actor, expected != self.keys);
        if deletes {
            actor.implied(leave(&key, Some(leader.rev)))(true);
        }
        let (what, result) = if claimed.is_some() {
            let what = format!("Resign {key} of revision {}", leader.rev);
            (what, actor.call(ResignRequest { leader: Some(leader) }).await.map(|it| it.header))
        } else {
            let result = actor.call(UnlockRequest { key: leader.key }).await;
            (format!("Unlock {key}"), result.map(|it| it.header))
        };
        let (result, least) = (definite(result)?, self.revision + i64::from(deletes));
        self.expect(&what, &expected).await?;
        let what = self.actor.describe(&what);
        self.compare(&what, result.as_ref().err(), None).await?;
        self.compare_revision(&what, result.map_or(0, revision), least).await
    }

    /// Calls `Proclaim`. As in etcd, the key gets the lease that the request names, and a waiter succeeds too.
    pub(super) async fn proclaim(
        &mut self,
        number: u8,
        claimed: Claimed,
        lease: Option<u8>,
    ) -> Result<(), Status> {
        let (key, mut leader) = self.leader_key(number, claimed);
        let mut target = self.keys.0.get(&key).map(|it| (it.lease, true));
        if let Some(lease) = lease {
            leader.lease = target.insert(self.lease(lease).await?).0;
            leader.name = self.name(0).into();
        }
        let actor = &self.actor;
        let put = actor.put(&key.to_string(), target.map_or(0, |it| it.0));
        let error = match target.filter(|_| self.keys.created(&key) == leader.rev) {
            Some((_, exists)) => (!exists).then_some(NO_LEASE),
            None => Some("election: not leader"),
        };
        let write = if_created(&key, leader.rev, RequestOp::Put(put.clone()));
        // A key that vanishes meanwhile passes the comparison with revision 0.
        let implied = target.map(|_| actor.implied(Request::Txn(write)));
        let what = format!("Proclaim {key} of revision {} and lease {}", leader.rev, leader.lease);
        let request = ProclaimRequest { leader: Some(leader), value: put.value.to_vec().into() };
        let result = definite(actor.call(request).await.map(|it| it.header));
        if let Some(ended) = implied {
            ended(!matches!(result, Ok(Err(_))));
        }
        let result = result?;
        let expected = match (error, &result) {
            (None, Ok(header)) => self.keys.with(&put, revision(*header)),
            _ => self.keys.clone(),
        };
        self.expect(&what, &expected).await?;
        self.compare(&self.actor.describe(&what), result.err().as_deref(), error).await
    }

    pub(super) async fn leader(&mut self, name: u8) -> Result<(), Status> {
        let name = self.name(name);
        let what = self.actor.describe(&format!("Leader {name}"));
        let expected = self.keys.leader(&name).cloned().ok_or("election: no leader".to_owned());
        let result = self.actor.call(LeaderRequest { name: name.into() }).await;
        let Ok(result) = definite(result.map(|it| self.opened(it))) else {
            return Ok(());
        };
        if let Ok((_, revision)) = result {
            self.compare_revision(&what, revision, self.revision).await?;
        }
        self.compare(&what, result.map(|it| it.0), expected).await
    }

    /// Returns the key and the revision of a response.
    pub(super) fn opened(&self, response: LeaderResponse) -> (KeyValue, i64) {
        (
            key_value(response.kv.unwrap_or_default(), self.actor.run.recorder.values()),
            revision(response.header),
        )
    }

    pub(super) async fn incomplete(&mut self, number: u8) -> Result<(), Status> {
        let (actor, number, value) = (&self.actor, number % 5, "".into());
        let leader = (number >= 2).then(LeaderKey::default);
        let expected = if leader.is_some() {
            "etcdserver: key is not provided"
        } else {
            "\"leader\" field must be provided"
        };
        let (what, result) = match number {
            0 | 2 => actor.try_call(ResignRequest { leader }).await,
            1 | 3 => actor.try_call(ProclaimRequest { leader, value }).await,
            _ => actor.try_call(UnlockRequest::default()).await,
        };
        let Ok(result) = definite(result) else { return Ok(()) };
        let what = actor.describe(&format!("an incomplete {what}"));
        self.compare(&what, result.err().as_deref(), Some(expected)).await
    }
}
