//! Directed tests: membership changes that the cluster must reject.
//!
//! - `InvalidMemberChanges` requests invalid changes, some of them for a temporary learner that never starts.
//! - `UnsafeMemberChange` freezes the largest possible minority, so that adding a voter or removing a live one would
//!   lose the quorum.
//! - `AbsentVoters` creates the same situation with voters that never start.

mod absent_voters;
mod stays_connected;

use std::time::Duration;

use mettle_api::etcdserverpb::Member as Listed;
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;
use tonic::{Code, Status};

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, RETRY_NS, Script};
use crate::host::Host;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const UNHEALTHY: &str = "etcdserver: unhealthy cluster";

const FREEZE: FaultId = FaultId(DirectedTest::InvalidMemberChanges.id());

/// No member has this id.
const UNKNOWN_ID: u64 = 0x0bad_1d00;

/// Client timeout. It exceeds the server's own proposal timeout.
const TIMEOUT_NS: u64 = 30_000 * MILLISECOND_NS;

/// Election timeouts within which the leader accepts or rejects a pending change.
const DECISION_ELECTIONS: u64 = 6;

/// Status codes of permanent rejections, which a retry would get again.
const FINAL: [Code; 3] = [Code::NotFound, Code::FailedPrecondition, Code::InvalidArgument];

pub(super) struct InvalidMemberChanges;

impl Script for InvalidMemberChanges {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let Some(requester) = Requester::begin(attempt, client, stream).await else {
            return Ok(());
        };
        Box::pin(requester.stays_connected(&attempt.members())).await;
        requester.invalid_changes().await;
        requester.absent_learner().await?;
        requester.end(attempt).await;
        attempt.recover(client, vec![requester.at]).await
    }
}

pub(super) struct UnsafeMemberChange;

impl Script for UnsafeMemberChange {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let Some(requester) = Requester::begin(attempt, client, stream).await else {
            return Ok(());
        };
        let frozen = requester.unsafe_change(&attempt.members(), stream).await;
        requester.end(attempt).await;
        attempt.recover(client, frozen).await
    }
}

pub(super) struct AbsentVoters;

impl Script for AbsentVoters {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let Some(requester) = Requester::begin(attempt, client, stream).await else {
            return Ok(());
        };
        Box::pin(requester.absent_voters()).await?;
        requester.end(attempt).await;
        attempt.recover(client, vec![requester.at]).await
    }
}

struct Requester<'a> {
    run: &'a RunContext,
    client: &'a Client,
    /// The member that receives the requests.
    at: Member,
    /// The member list before the test.
    before: Vec<Listed>,
    from_ns: u64,
}

impl<'a> Requester<'a> {
    /// Waits until a change may be requested, and lists the members. Returns `None` unless all are running voters.
    async fn begin<'r: 'a>(
        attempt: &mut Attempt<'r>,
        client: &'a Client,
        stream: &mut Stream,
    ) -> Option<Requester<'a>> {
        let (run, members) = (attempt.run, attempt.members());
        if !attempt.has_all_members() {
            return None;
        }
        // Wait for the workload's `MemberList` calls to finish, since they expect the plan's original members.
        let asked_ns =
            (run.plan.duration_ns + attempt.call_ns()).saturating_sub(run.environment.now_ns());
        // A member rejects changes while its connections are new.
        let steady_ns = run.plan.cluster.election_ms * MILLISECOND_NS * 5 / 4;
        run.sleep(Duration::from_nanos(asked_ns.max(steady_ns))).await;
        let at = members[stream.below(members.len() as u64) as usize];
        let before = client.member_list(at, true, attempt.call_ns()).await.ok()?.members;
        let all_vote = before.len() == members.len() && !before.iter().any(|it| it.is_learner);
        all_vote.then(|| Requester { run, client, at, before, from_ns: run.environment.now_ns() })
    }

    /// Checks that the member list is unchanged, and exempts the test's duration from the availability checks.
    async fn end(&self, attempt: &Attempt<'_>) {
        self.lists(&self.before).await;
        self.run.exempt_since(&attempt.members(), self.from_ns);
    }

    /// Returns a peer URL on which no process listens.
    fn unused_url(&self, number: u16) -> String {
        format!("http://{}:{}", Host::Member(self.at).ip(), 2390 + number)
    }

    /// Checks that the request was rejected with `code`, or failed with a retryable error.
    fn refuses<T>(&self, what: &str, code: Code, response: Result<T, Status>) {
        if response.as_ref().err().is_none_or(|status| FINAL.contains(&status.code())) {
            self.run.looked(checks::CHANGE_INVALID);
        }
        let outcome = match response {
            Ok(_) => "success".to_owned(),
            Err(status) if status.code() != code && FINAL.contains(&status.code()) => {
                format!("{:?}: {}", status.code(), status.message())
            }
            Err(_) => return,
        };
        self.run.broken(
            checks::CHANGE_INVALID,
            format!("{} was asked to {what}: expected {code:?}, got {outcome}", self.at),
        );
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
        self.run.looked(checks::MEMBER_RESPONSES);
        if listed != expected {
            self.run.broken(
                checks::MEMBER_RESPONSES,
                format!(
                    "{} returned a wrong member list: got (id, peer URLs, is learner) {listed:x?}, \
                     expected {expected:x?}",
                    self.at
                ),
            );
        }
    }

    async fn invalid_changes(&self) {
        let Requester { client, at, ref before, .. } = *self;
        let (first, url) = (&before[0], self.unused_url(0));
        let response = client.member_remove(at, UNKNOWN_ID, TIMEOUT_NS).await;
        self.refuses("remove an unknown member", Code::NotFound, response);
        let response = client.member_promote(at, UNKNOWN_ID, TIMEOUT_NS).await;
        self.refuses("promote an unknown member", Code::NotFound, response);
        let response = client.member_update(at, UNKNOWN_ID, &url, TIMEOUT_NS).await;
        self.refuses("update an unknown member", Code::NotFound, response);
        let response = client.move_leader(at, UNKNOWN_ID, TIMEOUT_NS).await;
        self.refuses(
            "transfer leadership to an unknown member",
            Code::FailedPrecondition,
            response,
        );
        let response = client.member_promote(at, first.id, TIMEOUT_NS).await;
        self.refuses("promote a voter", Code::FailedPrecondition, response);
        let response = client.member_add(at, &first.peer_urls[0], true, TIMEOUT_NS).await;
        self.refuses("add a member with a peer URL in use", Code::FailedPrecondition, response);
        let response = client.member_add(at, "no url", true, TIMEOUT_NS).await;
        self.refuses("add a member with an invalid peer URL", Code::InvalidArgument, response);
    }

    /// Adds a learner that never starts, updates its URL, restarts the member that took the requests, and removes the
    /// learner.
    async fn absent_learner(&self) -> Result<(), String> {
        let Requester { run, client, at, ref before, .. } = *self;
        let added = client.member_add(at, &self.unused_url(0), true, TIMEOUT_NS).await;
        if let Some(id) = added.ok().and_then(|added| Some(added.member?.id)) {
            let response = client.member_add(at, &self.unused_url(1), true, TIMEOUT_NS).await;
            self.refuses("add a learner beyond the limit", Code::FailedPrecondition, response);
            let response = client.member_promote(at, id, TIMEOUT_NS).await;
            self.refuses(
                "promote a learner that never started",
                Code::FailedPrecondition,
                response,
            );
            let response = client.member_update(at, id, &before[0].peer_urls[0], TIMEOUT_NS).await;
            self.refuses(
                "update a member to a peer URL in use",
                Code::FailedPrecondition,
                response,
            );
            let url = self.unused_url(2);
            if let Ok(updated) = client.member_update(at, id, &url, TIMEOUT_NS).await {
                let moved =
                    Listed { id, peer_urls: vec![url], is_learner: true, ..Listed::default() };
                let expected = [&before[..], &[moved]].concat();
                self.compare(&updated, &expected);
                self.lists(&expected).await;
            }
            // Restart while the change is in the WAL but probably not yet in the state file.
            if run.cluster.kill(at, FREEZE) {
                run.cluster.release(at, FREEZE);
            }
        }
        self.remove_added().await
    }

    /// Removes the members that the test added. The convergence timeout applies to each removal separately.
    async fn remove_added(&self) -> Result<(), String> {
        let Requester { run, client, at, ref before, .. } = *self;
        let mut until_ns = run.environment.now_ns() + run.plan.converge_ns;
        while run.environment.now_ns() < until_ns {
            if let Ok(listed) = client.member_list(at, true, TIMEOUT_NS).await {
                let ids = listed.members.iter().map(|it| it.id);
                let mut added = ids.filter(|id| before.iter().all(|it| it.id != *id));
                let Some(id) = added.next() else { return Ok(()) };
                if client.member_remove(at, id, TIMEOUT_NS).await.is_ok() {
                    let response = client.member_remove(at, id, TIMEOUT_NS).await;
                    self.refuses("remove a member twice", Code::NotFound, response);
                    if added.next().is_none() {
                        return Ok(());
                    }
                    until_ns = run.environment.now_ns() + run.plan.converge_ns;
                }
            }
            client.pause(RETRY_NS).await;
        }
        Err(format!("{at} failed to remove a member that never started"))
    }

    /// Freezes the largest possible minority, and requests an unsafe change while the frozen members still appear
    /// connected. Returns the members that were frozen.
    async fn unsafe_change(&self, members: &[Member], stream: &mut Stream) -> Vec<Member> {
        let (run, client) = (self.run, self.client);
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let latency = run.plan.network.latency;
        let latency_ns = latency.base_ns + latency.jitter_ns + latency.tail_ns;
        let leader = run.observer.leader().filter(|_| members.len() >= 3);
        let Some(leader) = leader.filter(|_| 4 * latency_ns < election_ns) else {
            return Vec::new();
        };
        let mut frozen: Vec<Member> = members.iter().copied().filter(|it| *it != leader).collect();
        let live = frozen.remove(stream.below(frozen.len() as u64) as usize);
        frozen.truncate((members.len() - 1) / 2);
        let Ok(status) = client.status(live, TIMEOUT_NS).await else { return Vec::new() };
        let id = status.header.unwrap_or_default().member_id;
        let at = if stream.below(2) == 0 { leader } else { live };
        frozen.retain(|member| run.cluster.pause(*member, FREEZE));
        // Let the frozen members' in-flight messages arrive.
        run.sleep(Duration::from_nanos(election_ns / 2)).await;
        if frozen.len() == members.len() / 2 {
            let (what, response) = if stream.below(3) == 0 {
                let added = client.member_add(at, &self.unused_url(0), false, TIMEOUT_NS).await;
                ("added a voter".to_owned(), added.map(drop))
            } else {
                (format!("removed {live}"), client.member_remove(at, id, TIMEOUT_NS).await)
            };
            run.looked(checks::CHANGE_UNSAFE);
            match response {
                Ok(()) => {
                    let (silent, all) = (frozen.len(), members.len());
                    let reason = format!(
                        "{at} {what} while {silent} of {all} voters were frozen, which loses the quorum"
                    );
                    run.broken(checks::CHANGE_UNSAFE, reason);
                }
                Err(status) if status.message() == UNHEALTHY => {}
                // The change may still be pending at the leader, and would be accepted once the members resume.
                Err(_) => run.sleep(Duration::from_nanos(DECISION_ELECTIONS * election_ns)).await,
            }
        }
        for member in &frozen {
            run.cluster.resume(*member, FREEZE);
        }
        frozen
    }
}
