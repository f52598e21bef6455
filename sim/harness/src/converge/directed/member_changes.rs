//! An operator asks for changes of members that a cluster must refuse.
//!
//! Either the changes make no sense, some of them about a learner that never starts and is removed again. Or the
//! largest minority has just frozen, so that one member more or one live member less would cost the quorum.
//! Or so many voters never start that the same holds.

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
const NOBODY: u64 = 0x0bad_1d00;

/// Longer than a member waits for its own proposal.
const PATIENCE_NS: u64 = 30_000 * MILLISECOND_NS;

/// A leader has judged a change after so many election timeouts.
const JUDGED: u64 = 6;

/// The codes of refusals that do not depend on the moment.
const FINAL: [Code; 3] = [Code::NotFound, Code::FailedPrecondition, Code::InvalidArgument];

pub(super) struct InvalidMemberChanges;

impl Script for InvalidMemberChanges {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let Some(asker) = Asker::begin(attempt, client, stream).await else { return Ok(()) };
        Box::pin(asker.stays_connected(&attempt.members())).await;
        asker.senseless().await;
        asker.absent_learner().await?;
        asker.end(attempt).await;
        attempt.recover(client, vec![asker.at]).await
    }
}

pub(super) struct UnsafeMemberChange;

impl Script for UnsafeMemberChange {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let Some(asker) = Asker::begin(attempt, client, stream).await else { return Ok(()) };
        let frozen = asker.too_few(&attempt.members(), stream).await;
        asker.end(attempt).await;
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
        let Some(asker) = Asker::begin(attempt, client, stream).await else { return Ok(()) };
        Box::pin(asker.absent_voters()).await?;
        asker.end(attempt).await;
        attempt.recover(client, vec![asker.at]).await
    }
}

struct Asker<'a> {
    run: &'a RunContext,
    client: &'a Client,
    /// The member that is asked.
    at: Member,
    /// The members before the trial.
    before: Vec<Listed>,
    from_ns: u64,
}

impl<'a> Asker<'a> {
    /// Waits until a change may be requested, and lists the members. `None` unless all of them are up and vote.
    async fn begin<'r: 'a>(
        attempt: &mut Attempt<'r>,
        client: &'a Client,
        stream: &mut Stream,
    ) -> Option<Asker<'a>> {
        let (run, members) = (attempt.run, attempt.members());
        if !attempt.has_all_members() {
            return None;
        }
        // A `MemberList` of the traffic that is still in flight expects the members of the plan.
        let asked_ns =
            (run.plan.duration_ns + attempt.call_ns()).saturating_sub(run.environment.now_ns());
        // A member rejects changes while its connections are new.
        let steady_ns = run.plan.cluster.election_ms * MILLISECOND_NS * 5 / 4;
        run.sleep(Duration::from_nanos(asked_ns.max(steady_ns))).await;
        let at = members[stream.below(members.len() as u64) as usize];
        let before = client.member_list(at, true, attempt.call_ns()).await.ok()?.members;
        let all_vote = before.len() == members.len() && !before.iter().any(|it| it.is_learner);
        all_vote.then(|| Asker { run, client, at, before, from_ns: run.environment.now_ns() })
    }

    /// Checks that the members are as before.
    async fn end(&self, attempt: &Attempt<'_>) {
        self.lists(&self.before).await;
        self.run.exempt_since(&attempt.members(), self.from_ns);
    }

    /// A peer URL at which nobody listens.
    fn nowhere(&self, number: u16) -> String {
        format!("http://{}:{}", Host::Member(self.at).ip(), 2390 + number)
    }

    /// The answer is this refusal, or one that says to ask again.
    fn refuses<T>(&self, what: &str, code: Code, answer: Result<T, Status>) {
        if answer.as_ref().err().is_none_or(|status| FINAL.contains(&status.code())) {
            self.run.looked(checks::CHANGE_INVALID);
        }
        let said = match answer {
            Ok(_) => "yes".to_owned(),
            Err(status) if status.code() != code && FINAL.contains(&status.code()) => {
                format!("{:?}: {}", status.code(), status.message())
            }
            Err(_) => return,
        };
        self.run.broken(
            checks::CHANGE_INVALID,
            format!("{} was asked to {what}, and said {said}", self.at),
        );
    }

    /// The member lists these members, if the member answers.
    async fn lists(&self, expected: &[Listed]) {
        let Ok(listed) = self.client.member_list(self.at, true, PATIENCE_NS).await else { return };
        self.compare(&listed.members, expected);
    }

    /// An answer of the member names these members.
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
                format!("{} lists {listed:x?}, not {expected:x?}", self.at),
            );
        }
    }

    async fn senseless(&self) {
        let Asker { client, at, ref before, .. } = *self;
        let (first, url) = (&before[0], self.nowhere(0));
        let answer = client.member_remove(at, NOBODY, PATIENCE_NS).await;
        self.refuses("remove nobody", Code::NotFound, answer);
        let answer = client.member_promote(at, NOBODY, PATIENCE_NS).await;
        self.refuses("promote nobody", Code::NotFound, answer);
        let answer = client.member_update(at, NOBODY, &url, PATIENCE_NS).await;
        self.refuses("move nobody", Code::NotFound, answer);
        let answer = client.move_leader(at, NOBODY, PATIENCE_NS).await;
        self.refuses("hand over to nobody", Code::FailedPrecondition, answer);
        let answer = client.member_promote(at, first.id, PATIENCE_NS).await;
        self.refuses("promote a voter", Code::FailedPrecondition, answer);
        let answer = client.member_add(at, &first.peer_urls[0], true, PATIENCE_NS).await;
        self.refuses("add a member at the URL of another", Code::FailedPrecondition, answer);
        let answer = client.member_add(at, "no url", true, PATIENCE_NS).await;
        self.refuses("add a member without a URL", Code::InvalidArgument, answer);
    }

    /// A learner is added, moves, and is removed, and never starts. The member that is asked starts anew meanwhile.
    async fn absent_learner(&self) -> Result<(), String> {
        let Asker { run, client, at, ref before, .. } = *self;
        let added = client.member_add(at, &self.nowhere(0), true, PATIENCE_NS).await;
        if let Some(id) = added.ok().and_then(|added| Some(added.member?.id)) {
            let answer = client.member_add(at, &self.nowhere(1), true, PATIENCE_NS).await;
            self.refuses("add one learner too many", Code::FailedPrecondition, answer);
            let answer = client.member_promote(at, id, PATIENCE_NS).await;
            self.refuses("promote an absent learner", Code::FailedPrecondition, answer);
            let answer = client.member_update(at, id, &before[0].peer_urls[0], PATIENCE_NS).await;
            self.refuses("move a member to the URL of another", Code::FailedPrecondition, answer);
            let url = self.nowhere(2);
            if let Ok(answered) = client.member_update(at, id, &url, PATIENCE_NS).await {
                let moved =
                    Listed { id, peer_urls: vec![url], is_learner: true, ..Listed::default() };
                let expected = [&before[..], &[moved]].concat();
                self.compare(&answered, &expected);
                self.lists(&expected).await;
            }
            // The change is in the log, and seldom in the state's file yet.
            if run.cluster.kill(at, FREEZE) {
                run.cluster.release(at, FREEZE);
            }
        }
        self.remove_added().await
    }

    /// Removes the members that the trial has added. Each removal has the time to converge.
    async fn remove_added(&self) -> Result<(), String> {
        let Asker { run, client, at, ref before, .. } = *self;
        let mut until_ns = run.environment.now_ns() + run.plan.converge_ns;
        while run.environment.now_ns() < until_ns {
            if let Ok(listed) = client.member_list(at, true, PATIENCE_NS).await {
                let ids = listed.members.iter().map(|it| it.id);
                let mut added = ids.filter(|id| before.iter().all(|it| it.id != *id));
                let Some(id) = added.next() else { return Ok(()) };
                if client.member_remove(at, id, PATIENCE_NS).await.is_ok() {
                    let answer = client.member_remove(at, id, PATIENCE_NS).await;
                    self.refuses("remove a member twice", Code::NotFound, answer);
                    if added.next().is_none() {
                        return Ok(());
                    }
                    until_ns = run.environment.now_ns() + run.plan.converge_ns;
                }
            }
            client.pause(RETRY_NS).await;
        }
        Err(format!("{at} does not remove a member that never started"))
    }

    /// Freezes the largest minority, and asks while the frozen members still look connected. Gives back these members.
    async fn too_few(&self, members: &[Member], stream: &mut Stream) -> Vec<Member> {
        let (run, client) = (self.run, self.client);
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let latency = run.plan.network.latency;
        let way_ns = latency.base_ns + latency.jitter_ns + latency.tail_ns;
        let leader = run.observer.leader().filter(|_| members.len() >= 3);
        let Some(leader) = leader.filter(|_| 4 * way_ns < election_ns) else { return Vec::new() };
        let mut frozen: Vec<Member> = members.iter().copied().filter(|it| *it != leader).collect();
        let live = frozen.remove(stream.below(frozen.len() as u64) as usize);
        frozen.truncate((members.len() - 1) / 2);
        let Ok(status) = client.status(live, PATIENCE_NS).await else { return Vec::new() };
        let id = status.header.unwrap_or_default().member_id;
        let at = if stream.below(2) == 0 { leader } else { live };
        frozen.retain(|member| run.cluster.pause(*member, FREEZE));
        // The last words of the frozen members arrive.
        run.sleep(Duration::from_nanos(election_ns / 2)).await;
        if frozen.len() == members.len() / 2 {
            let (what, answer) = if stream.below(3) == 0 {
                let added = client.member_add(at, &self.nowhere(0), false, PATIENCE_NS).await;
                ("added a voter".to_owned(), added.map(drop))
            } else {
                (format!("removed {live}"), client.member_remove(at, id, PATIENCE_NS).await)
            };
            run.looked(checks::CHANGE_UNSAFE);
            match answer {
                Ok(()) => {
                    let (silent, all) = (frozen.len(), members.len());
                    let reason = format!("{at} {what} while {silent} of {all} voters were frozen");
                    run.broken(checks::CHANGE_UNSAFE, reason);
                }
                Err(status) if status.message() == UNHEALTHY => {}
                // The change may still wait at the leader, and would be safe after the thaw.
                Err(_) => run.sleep(Duration::from_nanos(JUDGED * election_ns)).await,
            }
        }
        for member in &frozen {
            run.cluster.resume(*member, FREEZE);
        }
        frozen
    }
}
