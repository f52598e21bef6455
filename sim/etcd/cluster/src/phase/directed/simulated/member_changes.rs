//! Directed tests: membership changes that the cluster must reject.
//!
//! - `InvalidMemberChanges` makes every administrative call, also for a temporary learner that never starts.
//! - `UnsafeMemberChange` freezes the largest possible minority, so that adding a voter or removing a live one would
//!   lose the quorum.
//! - `AbsentVoters` creates the same situation with voters that never start.

mod absent_voters;
mod stays_connected;

use mettle_api::etcdserverpb::Member as Listed;
use tonic::Code::{FailedPrecondition, InvalidArgument, NotFound};
use tonic::{Code, Status};

use super::prelude::*;
use crate::action::admin_calls::{CallTarget, Caller, MemberKind};
use crate::outcome::Miss;

const UNHEALTHY: &str = "etcdserver: unhealthy cluster";

/// Election timeouts within which the leader accepts or rejects a pending change.
const DECISION_ELECTIONS: u64 = 6;

/// Status codes of permanent rejections, which a retry would get again.
const FINAL: [Code; 3] = [NotFound, FailedPrecondition, InvalidArgument];

pub(crate) async fn invalid_member_changes(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let requester = Requester::begin(test, client).await?;
    Box::pin(requester.stays_connected(test)).await;
    requester.call_all(&CallTarget::all(test.run, &requester.before)).await;
    requester.absent_learner(test).await?;
    requester.end().await;
    test.recover(client, vec![requester.at]).await
}

pub(crate) async fn unsafe_member_change(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    // With an even number, any quorum is still one after a single change.
    require(test.voters().len() % 2 == 1, "an odd number of voters")?;
    let requester = Requester::begin(test, client).await?;
    let frozen = requester.unsafe_change(test).await;
    requester.end().await;
    test.recover(client, frozen?).await
}

pub(crate) async fn absent_voters(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let requester = Requester::begin(test, client).await?;
    let has_asked = Box::pin(requester.absent_voters()).await?;
    requester.end().await;
    test.recover(client, vec![requester.at]).await?;
    require(has_asked, "the cluster to accept its new voters")
}

struct Requester<'a> {
    run: &'a RunContext,
    client: &'a Client,
    /// The member that receives the requests.
    at: Member,
    /// The member list before the test, voters first.
    before: Vec<Listed>,
    from_ns: u64,
}

impl<'a> Requester<'a> {
    /// Waits until a change may be requested, and lists the members.
    async fn begin<'r: 'a>(test: &mut Test<'r>, client: &'a Client) -> Outcome<Requester<'a>> {
        let run = test.run;
        test.require_all()?;
        // Wait for the workload's `MemberList` calls to finish, since they expect the plan's original members.
        let asked_ns = run.last_call_ends_ns().saturating_sub(run.now_ns());
        // A member rejects changes while its connections are new.
        let steady_ns = run.election_ns() * 5 / 4;
        run.sleep_ns(asked_ns.max(steady_ns)).await;
        let at = test.pick(&test.with_role(Role::Data))?;
        let mut before =
            client.member_list(at, true, test.call_ns()).await.or(Err(NO_RESPONSE))?.members;
        before.sort_by_key(|it| it.is_learner);
        let voters = before.iter().filter(|it| !it.is_learner).count();
        let is_settled = before.len() == test.all().len() && voters == test.voters().len();
        require(is_settled, "every listed member to run, and no pending promotion")?;
        Ok(Requester { run, client, at, before, from_ns: run.now_ns() })
    }

    /// Checks that the member list is unchanged, and exempts the test's duration from the availability checks.
    async fn end(&self) {
        self.lists(&self.before).await;
        self.run.exempt_all_since(self.from_ns);
    }

    /// Returns a peer URL on which no process listens.
    fn unused_url(&self, number: u16) -> String {
        format!("http://{}:{}", Host::Member(self.at).ip(), 2390 + number)
    }

    /// Checks that the request was rejected with `code`, or failed with a retryable error.
    fn refuses<T>(&self, what: &str, code: Code, response: Result<T, Status>) {
        let status = response.err().unwrap_or_else(|| Status::ok("success"));
        let (at, got, message) = (self.at, status.code(), status.message());
        if got == Code::Ok || FINAL.contains(&got) {
            let reason =
                format!("{at} was asked to {what}: expected {code:?}, got {got:?}: {message}");
            self.run.verify(checks::CHANGE_INVALID, [at], got == code, reason);
        }
    }

    /// Checks that `MemberList` returns `expected`. A failed call is ignored.
    async fn lists(&self, expected: &[Listed]) {
        let Ok(listed) = self.client.member_list(self.at, true, TIMEOUT_NS).await else { return };
        self.compare(&listed.members, expected);
    }

    /// Checks that two member lists have the same ids, peer URLs and roles.
    fn compare(&self, listed: &[Listed], expected: &[Listed]) {
        let plain = |members: &[Listed]| {
            let plain = members.iter().map(|it| (it.id, it.peer_urls.clone(), it.is_learner));
            let mut plain: Vec<_> = plain.collect();
            plain.sort_unstable();
            plain
        };
        let (listed, expected) = (plain(listed), plain(expected));
        let reason = format!(
            "{} returned a wrong member list: got (id, peer URLs, is learner) {listed:x?}, \
                     expected {expected:x?}",
            self.at
        );
        self.run.verify(checks::MEMBER_RESPONSES, [self.at], listed == expected, reason);
    }

    async fn call_all(&self, targets: &[CallTarget]) {
        Caller { run: self.run, client: self.client, is_calm: true }.require_all(targets).await;
    }

    /// Adds a learner that never starts, updates its URL, restarts the member that took the requests, and removes the
    /// learner.
    async fn absent_learner(&self, test: &Test<'_>) -> Result<(), Miss> {
        let Requester { run, client, at, ref before, .. } = *self;
        let added = client.member_add(at, &self.unused_url(0), true, TIMEOUT_NS).await;
        if let Some(id) = added.ok().and_then(|added| Some(added.member?.id)) {
            // The limit allows one learner besides the read replicas, so it is reached unless one was removed.
            if run.model().machines(|it| it.role == Role::Replica && it.listed.is_none()).is_empty()
            {
                let response = client.member_add(at, &self.unused_url(1), true, TIMEOUT_NS).await;
                self.refuses("add a learner beyond the limit", FailedPrecondition, response);
            }
            self.call_all(&[CallTarget::absent(MemberKind::Unstarted, id, self.unused_url(0))])
                .await;
            let url = self.unused_url(2);
            if let Ok(updated) = client.member_update(at, id, &url, TIMEOUT_NS).await {
                let moved =
                    Listed { id, peer_urls: vec![url], is_learner: true, ..Listed::default() };
                let expected = [&before[..], &[moved]].concat();
                self.compare(&updated, &expected);
                self.lists(&expected).await;
            }
            // Restart while the change is in the WAL but probably not yet in the state file.
            test.restart(at);
            self.remove_added().await?;
            self.call_all(&[CallTarget::absent(MemberKind::Removed, id, self.unused_url(2))]).await;
        }
        self.remove_added().await
    }

    /// Removes the members that the test added. The convergence timeout applies to each removal separately.
    async fn remove_added(&self) -> Result<(), Miss> {
        let Requester { run, client, at, ref before, .. } = *self;
        let mut until_ns = run.now_ns() + run.spec.converge_ns;
        while run.now_ns() < until_ns {
            if let Ok(listed) = client.member_list(at, true, TIMEOUT_NS).await {
                let ids = listed.members.iter().map(|it| it.id);
                let mut added = ids.filter(|id| before.iter().all(|it| it.id != *id));
                let Some(id) = added.next() else { return Ok(()) };
                if client.member_remove(at, id, TIMEOUT_NS).await.is_ok() {
                    let response = client.member_remove(at, id, TIMEOUT_NS).await;
                    self.refuses("remove a member twice", NotFound, response);
                    if added.next().is_none() {
                        return Ok(());
                    }
                    until_ns = run.now_ns() + run.spec.converge_ns;
                }
            }
            client.pause(RETRY_NS).await;
        }
        Err(Miss::on([at], format!("{at} failed to remove a member that never started")))
    }

    /// Freezes the largest possible minority, and requests an unsafe change while the frozen members still appear
    /// connected. Returns the members that were frozen.
    async fn unsafe_change(&self, test: &mut Test<'_>) -> Outcome<Vec<Member>> {
        let (run, client, members) = (self.run, self.client, test.voters());
        let (election_ns, leader) = (run.election_ns(), test.leader()?);
        require(4 * run.worst_latency_ns() < election_ns, "two round trips per election timeout")?;
        let live = test.pick(&without(&test.with_role(Role::Data), leader))?;
        let mut frozen = without(&without(&members, leader), live);
        frozen.truncate(test.spare_voters());
        let status = client.status(live, TIMEOUT_NS).await.or(Err(NO_RESPONSE))?;
        let id = status.header.unwrap_or_default().member_id;
        let at = if test.stream.below(2) == 0 { leader } else { live };
        frozen.retain(|member| run.cluster.pause(*member, test.fault));
        // Let the frozen members' in-flight messages arrive.
        run.sleep_ns(election_ns / 2).await;
        if frozen.len() == members.len() / 2 {
            let (what, response) = if test.stream.below(3) == 0 {
                let added = client.member_add(at, &self.unused_url(0), false, TIMEOUT_NS).await;
                ("added a voter".to_owned(), added.map(drop))
            } else {
                (format!("removed {live}"), client.member_remove(at, id, TIMEOUT_NS).await)
            };
            let (silent, all) = (frozen.len(), members.len());
            let reason = format!(
                "{at} {what} while {silent} of {all} voters were frozen, which loses the quorum"
            );
            run.verify(checks::CHANGE_UNSAFE, [at], response.is_err(), reason);
            if response.is_err_and(|status| status.message() != UNHEALTHY) {
                // The change may still be pending at the leader, and would be accepted once the members resume.
                run.sleep_ns(DECISION_ELECTIONS * election_ns).await;
            }
        }
        test.resume(&frozen);
        Ok(frozen)
    }
}
