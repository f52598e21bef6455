//! Lease checks of the converge phase: every member reports a lease's keys and TTL, and all leases finally expire.

use mettle_checker::history::{
    Blob, LeaseGrantRequest, LeaseLeasesRequest, LeaseRequest, LeaseTimeToLiveRequest, PutRequest,
    Request, RequestOp, Response,
};
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use crate::client::Client;
use crate::generator::{LONGEST_TTL, build};
use crate::outcome::Miss;
use crate::phase::attempt::{Attempt, RETRY_NS};

/// Maximum time from the end of a lease's TTL to its revocation. It allows for new leaders, each of which extends
/// leases by an election timeout.
const EXPIRY_WITHIN_NS: u64 = 12 * SECOND;

/// The TTL of the lease that every member must list, on a fast network (s). The run is idle until it expires.
const LISTED_TTL: u64 = 4;

/// Queries for a new lease's keys are retried until this long before it expires.
const MARGIN_NS: u64 = SECOND;

/// Time after a grant at which the remaining TTL must be measurably lower than the granted TTL.
const PASSED_NS: u64 = 3 * SECOND;

impl Attempt<'_> {
    /// Grants a lease, attaches two keys in one transaction, and detaches one. Every member must then list the lease
    /// with the remaining key.
    pub(super) async fn lease_is_listed(&self, client: &mut Client) -> Result<(), Miss> {
        let members = self.members();
        let Some(&first) = members.first() else { return Ok(()) };
        let queries_ns =
            16 * members.len() as u64 * self.run.spec.network.longest_latency().base_ns;
        let ttl = LONGEST_TTL.min(LISTED_TTL + queries_ns / SECOND);
        let until_ns = self.run.now_ns() + ttl * SECOND - MARGIN_NS;
        let changes = self.run.observer.leader_changes();
        let id = self.grant(client, first, ttl).await?;
        let granted_ns = self.run.now_ns();
        let [kept, lost] = ["converge.lease.1", "converge.lease.2"].map(Blob::from);
        let value = Blob::from(format!("lease.{id:x}"));
        let attach =
            |key: &Blob| PutRequest { lease: id, ..build::put(key.clone(), value.clone()) };
        let both = build::txn(vec![RequestOp::Put(attach(&kept)), RequestOp::Put(attach(&lost))]);
        self.call_until_ok(client, first, Request::Txn(both)).await?;
        // `ignore_value` keeps the value but still detaches the lease.
        let kept_value = PutRequest { ignore_value: true, ..build::put(lost, Blob::default()) };
        self.call_until_ok(client, first, Request::Put(kept_value)).await?;
        for member in &members {
            while let Some(wrong) = self.missing_listing(client, *member, id, &kept).await {
                Attempt { deadline_ns: until_ns, ..*self }.retry(client, [*member], wrong).await?;
            }
        }
        // A new leader restarts each lease's TTL, and polling can miss a leader change.
        if self.run.capabilities().reports_events {
            let passed_ns = self.run.now_ns() - granted_ns;
            client.pause(PASSED_NS.saturating_sub(passed_ns)).await;
            self.ttl_counts_down(client, id, granted_ns, changes).await;
        }
        Ok(())
    }

    /// Checks that every member reports a reduced TTL for a lease that is not renewed. Each member is queried twice, to
    /// check that the query itself does not renew the lease.
    async fn ttl_counts_down(&self, client: &mut Client, id: i64, granted_ns: u64, changes: u64) {
        let members = self.members();
        for member in members.iter().chain(&members) {
            let passed_s = ((self.run.now_ns() - granted_ns) / SECOND) as i64;
            let query = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false });
            let called = client.call(*member, query, self.call_ns()).await;
            let Some(Response::LeaseTimeToLive(remaining)) = called.response() else { continue };
            if self.run.observer.leader_changes() != changes || remaining.ttl < 0 {
                continue;
            }
            self.run.count_case(checks::LEASE_COUNTS_DOWN);
            if remaining.ttl > remaining.granted_ttl - passed_s + 1 {
                let reason = format!(
                    "{member} reported {} s of {} s remaining for lease {id:x}, {passed_s} s after its grant",
                    remaining.ttl, remaining.granted_ttl
                );
                return self.run.violate(checks::LEASE_COUNTS_DOWN, [*member], reason);
            }
        }
    }

    /// Grants a lease with a server-assigned id, and returns the id.
    pub(in crate::phase) async fn grant(
        &self,
        client: &mut Client,
        member: Member,
        ttl: u64,
    ) -> Result<i64, Miss> {
        let grant = LeaseGrantRequest { id: 0, ttl: ttl as i64 };
        match self.call_until_ok(client, member, Request::LeaseGrant(grant)).await? {
            Response::LeaseGrant(granted) => Ok(granted.id),
            _ => Err(Miss::on(
                [member],
                format!("{member} responded to LeaseGrant as to another request"),
            )),
        }
    }

    /// Returns a description of the problem unless `member` lists lease `id` with `key` as its only key.
    async fn missing_listing(
        &self,
        client: &mut Client,
        member: Member,
        id: i64,
        key: &Blob,
    ) -> Option<String> {
        let query = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true });
        let called = client.call(member, query, self.call_ns()).await;
        let has_key = matches!(
            called.response(),
            Some(Response::LeaseTimeToLive(answer)) if answer.keys == [key.clone()]
        );
        if !has_key {
            return Some(format!(
                "LeaseTimeToLive at {member} did not return {key} as the only key of lease {id:x}"
            ));
        }
        let called =
            client.call(member, Request::LeaseLeases(LeaseLeasesRequest {}), self.call_ns()).await;
        let is_listed = matches!(
            called.response(),
            Some(Response::LeaseLeases(answer)) if answer.leases.iter().any(|lease| lease.id == id)
        );
        (!is_listed).then(|| format!("LeaseLeases at {member} did not list lease {id:x}"))
    }

    /// Retries `request` at `member` until it succeeds or the deadline passes.
    async fn call_until_ok(
        &self,
        client: &mut Client,
        member: Member,
        request: Request,
    ) -> Result<Response, Miss> {
        loop {
            let called = client.call(member, request.clone(), self.call_ns()).await;
            if let Some(response) = called.response() {
                return Ok(response.clone());
            }
            let error = called.error().unwrap_or_default();
            let reason =
                format!("a request to {member} kept failing with no fault active: {error}");
            self.retry(client, [member], reason).await?;
        }
    }

    /// Waits for the leases that outlast the generated ones, and revokes those that would take too long.
    pub(super) async fn end_long_leases(&mut self, client: &mut Client) -> Result<(), Miss> {
        let is_due = |_: &Member| self.run.recorder.may_have_lease_above(LONGEST_TTL);
        let Some(member) = self.members().first().copied().filter(is_due) else { return Ok(()) };
        let list = Request::LeaseLeases(LeaseLeasesRequest {});
        let Response::LeaseLeases(listed) = self.call_until_ok(client, member, list).await? else {
            return Ok(());
        };
        let (limit_s, mut wait_s) = (LONGEST_TTL.max(self.run.spec.converge_ns / SECOND / 2), 0);
        for lease in listed.leases {
            let id = lease.id;
            let query = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true });
            let left_s = match self.call_until_ok(client, member, query).await? {
                Response::LeaseTimeToLive(lease) => lease.ttl.max(0).unsigned_abs(),
                _ => 0,
            };
            if left_s <= limit_s {
                wait_s = wait_s.max(left_s);
                continue;
            }
            self.run.model().not_checked("the expiry of leases that outlast the run".to_owned());
            let revoke = Request::LeaseRevoke(LeaseRequest { id });
            while let Some(error) =
                client.call(member, revoke.clone(), self.call_ns()).await.error()
                && !error.ends_with("lease not found")
            {
                self.retry(
                    client,
                    [member],
                    format!("{member} did not revoke lease {id:x}: {error}"),
                )
                .await?;
            }
        }
        client.pause(wait_s * SECOND).await;
        self.restart_deadline();
        Ok(())
    }

    /// Waits until all leases have expired, so that no expiry deletes keys during the later steps.
    pub(super) async fn leases_expire(&self, client: &mut Client) -> Result<(), Miss> {
        let Some(&member) = self.members().first() else { return Ok(()) };
        let until_ns = self.run.now_ns() + LONGEST_TTL * SECOND + EXPIRY_WITHIN_NS;
        loop {
            let request = Request::LeaseLeases(LeaseLeasesRequest {});
            let called = client.call(member, request, self.call_ns()).await;
            let left = match called.response() {
                Some(Response::LeaseLeases(answer)) if answer.leases.is_empty() => return Ok(()),
                Some(Response::LeaseLeases(answer)) => {
                    format!("{} leases remain", answer.leases.len())
                }
                _ => called.error().unwrap_or_default(),
            };
            if self.run.now_ns() >= until_ns {
                return Err(Miss::on(
                    [member],
                    format!(
                        "leases did not expire although none was renewed; LeaseLeases at {member}: {left}"
                    ),
                ));
            }
            client.pause(5 * RETRY_NS).await;
        }
    }
}
