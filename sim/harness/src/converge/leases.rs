//! Leases while a whole cluster is at rest: members tell what hangs on one, and nothing hangs on those that are
//! over.

use mettle_checker::history::{
    Blob, LeaseGrantRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest, PutRequest, Request,
    RequestOp, Response, TxnRequest,
};
use mettle_scenarios::checks;

use super::{Attempt, MILLISECOND_NS, RETRY_NS};
use crate::client::Client;
use crate::member::Member;
use crate::traffic::LONGEST_TTL;

const SECOND_NS: u64 = 1_000 * MILLISECOND_NS;

/// A lease without renewals is over so long after its time at the latest. A new leader gives an election timeout on
/// top.
const OVER_WITHIN_NS: u64 = 12 * SECOND_NS;

/// What a new lease holds is asked for until so long before its end.
const SPARED_NS: u64 = 2 * SECOND_NS;

/// By then a lease without renewals has clearly less time left than it was granted.
const PASSED_NS: u64 = 3 * SECOND_NS;

impl Attempt<'_> {
    /// Members tell what hangs on leases, until all leases are over.
    pub(super) async fn leases(&self, client: &mut Client) -> Result<(), String> {
        self.lease_is_told(client).await?;
        self.leases_are_over(client).await
    }

    /// A lease whose id the member chooses gets two keys in one transaction, and loses one. Every member lists the
    /// lease, with the other key.
    async fn lease_is_told(&self, client: &mut Client) -> Result<(), String> {
        let members = self.members();
        let Some(&first) = members.first() else { return Ok(()) };
        let until_ns = self.run.environment.now_ns() + LONGEST_TTL * SECOND_NS - SPARED_NS;
        let changes = self.run.observer.leader_changes();
        let id = self.granted(client, first).await?;
        let granted_ns = self.run.environment.now_ns();
        let [kept, lost] = ["converge.lease.1", "converge.lease.2"].map(Blob::from);
        let put = |key: &Blob, lease| {
            let (key, value) = (key.clone(), Blob::from(format!("lease.{lease:x}")));
            PutRequest { key, value, lease, ..PutRequest::default() }
        };
        let success = vec![RequestOp::Put(put(&kept, id)), RequestOp::Put(put(&lost, id))];
        let both = TxnRequest { success, ..TxnRequest::default() };
        self.answer(client, first, Request::Txn(both)).await?;
        // `ignore_value` keeps the value, not the lease.
        let kept_value = PutRequest { value: Blob::default(), ignore_value: true, ..put(&lost, 0) };
        self.answer(client, first, Request::Put(kept_value)).await?;
        for member in &members {
            while let Some(wrong) = self.untold(client, *member, id, &kept).await {
                if self.run.environment.now_ns() >= until_ns {
                    return Err(wrong);
                }
                client.pause(RETRY_NS).await;
            }
        }
        // From outside nobody sees every change of leader, and a new one gives each lease its whole time again.
        if cfg!(madsim) {
            let passed_ns = self.run.environment.now_ns() - granted_ns;
            client.pause(PASSED_NS.saturating_sub(passed_ns)).await;
            self.less_is_left(client, id, granted_ns, changes).await;
        }
        Ok(())
    }

    /// Nobody renews the lease, and every member tells that less of its time is left. Each is asked twice: a question
    /// must not renew the lease.
    async fn less_is_left(&self, client: &mut Client, id: i64, granted_ns: u64, changes: u64) {
        let members = self.members();
        for member in members.iter().chain(&members) {
            let passed_s = ((self.run.environment.now_ns() - granted_ns) / SECOND_NS) as i64;
            let asked = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false });
            let called = client.call(*member, asked, self.call_ns()).await;
            let Some(Response::LeaseTimeToLive(told)) = called.response() else { continue };
            if self.run.observer.leader_changes() != changes {
                continue;
            }
            self.run.looked(checks::LEASE_COUNTS_DOWN);
            if told.ttl > told.granted_ttl - passed_s + 1 {
                let reason = format!(
                    "{member} says that {} s of {} s are left to the lease {id:x}, {passed_s} s after its grant",
                    told.ttl, told.granted_ttl
                );
                return self.run.broken(checks::LEASE_COUNTS_DOWN, reason);
            }
        }
    }

    /// A new lease, whose id the member chooses.
    pub(super) async fn granted(&self, client: &mut Client, member: Member) -> Result<i64, String> {
        let grant = LeaseGrantRequest { id: 0, ttl: LONGEST_TTL as i64 };
        match self.answer(client, member, Request::LeaseGrant(grant)).await? {
            Response::LeaseGrant(granted) => Ok(granted.id),
            other => Err(format!("{member} answered a grant with {other:?}")),
        }
    }

    /// What a member does not say of a lease with one key.
    async fn untold(
        &self,
        client: &mut Client,
        member: Member,
        id: i64,
        key: &Blob,
    ) -> Option<String> {
        let asked = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true });
        let called = client.call(member, asked, self.call_ns()).await;
        let is_told = matches!(
            called.response(),
            Some(Response::LeaseTimeToLive(answer)) if answer.keys == [key.clone()]
        );
        if !is_told {
            return Some(format!(
                "{member} does not say that {key:?} alone hangs on the lease {id:x}"
            ));
        }
        let called =
            client.call(member, Request::LeaseLeases(LeaseLeasesRequest {}), self.call_ns()).await;
        let is_listed = matches!(
            called.response(),
            Some(Response::LeaseLeases(answer)) if answer.leases.iter().any(|lease| lease.id == id)
        );
        (!is_listed).then(|| format!("{member} does not list the lease {id:x}"))
    }

    /// The answer of a member that serves.
    async fn answer(
        &self,
        client: &mut Client,
        member: Member,
        request: Request,
    ) -> Result<Response, String> {
        loop {
            let called = client.call(member, request.clone(), self.call_ns()).await;
            let Some(error) = called.error() else {
                return Ok(called.response().expect("no error, so an answer").clone());
            };
            if self.late() {
                return Err(format!("{member} said {error}, and nothing is wrong with it"));
            }
            client.pause(RETRY_NS).await;
        }
    }

    /// Every lease runs out: nobody renews any. What hangs on one would go at some later time.
    async fn leases_are_over(&self, client: &mut Client) -> Result<(), String> {
        let Some(&member) = self.members().first() else { return Ok(()) };
        let until_ns = self.run.environment.now_ns() + LONGEST_TTL * SECOND_NS + OVER_WITHIN_NS;
        loop {
            let request = Request::LeaseLeases(LeaseLeasesRequest {});
            let called = client.call(member, request, self.call_ns()).await;
            let left = match called.response() {
                Some(Response::LeaseLeases(answer)) if answer.leases.is_empty() => return Ok(()),
                Some(Response::LeaseLeases(answer)) => {
                    format!("{} leases live on", answer.leases.len())
                }
                _ => called.error().unwrap_or_default(),
            };
            if self.run.environment.now_ns() >= until_ns {
                return Err(format!("nobody renews a lease, and still, at {member}: {left}"));
            }
            client.pause(5 * RETRY_NS).await;
        }
    }
}
