//! The moves of a contest that do not wait.

use mettle_api::etcdserverpb::ResponseHeader;
use mettle_api::v3electionpb::{self as election, LeaderKey, election_client::ElectionClient};
use mettle_api::v3lockpb::{UnlockRequest, lock_client::LockClient};
use mettle_checker::history::{Blob, KeyValue, Request, RequestOp};
use mettle_checker::model::Span;
use tonic::Status;

use super::{Contest, NO_LEASE, definite};
use crate::client::key_value;
use crate::generator::access::contest::Claimed;
use crate::generator::build;
use crate::workload::access::actor::call;
use crate::workload::access::admin_calls::named;
use crate::workload::access::requests::if_created;

pub(super) fn revision(header: Option<ResponseHeader>) -> i64 {
    header.unwrap_or_default().revision
}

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
            let delete = RequestOp::DeleteRange(build::delete(Span::one(&key), false));
            let request = Request::Txn(if_created(&key.to_string(), leader.rev, delete));
            actor.client.implied(actor.member, request)(true);
        }
        let (what, result) = if claimed.is_some() {
            let what = format!("Resign {key} of revision {}", leader.rev);
            let request = election::ResignRequest { leader: Some(leader) };
            (what, call!(actor, ElectionClient.resign, request).map(|it| it.into_inner().header))
        } else {
            let request = UnlockRequest { key: leader.key };
            (
                format!("Unlock {key}"),
                call!(actor, LockClient.unlock, request).map(|it| it.into_inner().header),
            )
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
        let (actor, text) = (&self.actor, key.to_string());
        let put = actor.put(&text, target.map_or(0, |it| it.0));
        let error = match target.filter(|_| self.keys.created(&key) == leader.rev) {
            Some((_, exists)) => (!exists).then_some(NO_LEASE),
            None => Some("election: not leader"),
        };
        // A key that vanishes meanwhile passes the comparison with revision 0.
        let implied = target.map(|_| {
            let request = Request::Txn(if_created(&text, leader.rev, RequestOp::Put(put.clone())));
            actor.client.implied(actor.member, request)
        });
        let what = format!("Proclaim {key} of revision {} and lease {}", leader.rev, leader.lease);
        let request =
            election::ProclaimRequest { leader: Some(leader), value: put.value.to_vec().into() };
        let result = definite(
            call!(actor, ElectionClient.proclaim, request).map(|it| it.into_inner().header),
        );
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
        let result =
            call!(self.actor, ElectionClient.leader, election::LeaderRequest { name: name.into() });
        let Ok(result) = definite(result.map(|it| self.opened(it.into_inner()))) else {
            return Ok(());
        };
        if let Ok((_, revision)) = result {
            self.compare_revision(&what, revision, self.revision).await?;
        }
        self.compare(&what, result.map(|it| it.0), expected).await
    }

    /// Returns the key and the revision of a response.
    pub(super) fn opened(&self, response: election::LeaderResponse) -> (KeyValue, i64) {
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
            0 | 2 => named!(actor, ElectionClient.resign, election::ResignRequest { leader }),
            1 | 3 => {
                named!(actor, ElectionClient.proclaim, election::ProclaimRequest { leader, value })
            }
            _ => named!(actor, LockClient.unlock, UnlockRequest::default()),
        };
        let Ok(result) = definite(result) else { return Ok(()) };
        let what = actor.describe(&format!("an incomplete {what}"));
        self.compare(&what, result.err().as_deref(), Some(expected)).await
    }
}
