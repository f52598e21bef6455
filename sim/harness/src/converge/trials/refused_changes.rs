//! An operator asks for changes of members that a cluster must refuse.
//!
//! Either the changes make no sense, some of them about a learner that never starts and is removed again. Or the
//! largest minority has just frozen, so that one member more or one live member less would cost the quorum.
//! Or so many voters never start that the same holds.

mod absent_voters;
mod steady;

use std::time::Duration;

use mettle_api::etcdserverpb::Member as Listed;
use tonic::{Code, Status};

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, RETRY_NS};
use crate::host::Host;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

/// Of so many runs one asks for what makes no sense, one beside frozen voters, and one beside absent voters.
const ONE_IN: u64 = 7;

const SENSELESS: &str = "a change of members that makes no sense is refused";
const UNSAFE: &str = "a change of members that costs the quorum is refused";
const LISTED: &str = "the members are those that the answers say";

const UNHEALTHY: &str = "etcdserver: unhealthy cluster";

/// Names the freeze and the kill; no fault of a plan has it.
const FREEZE: FaultId = FaultId(u32::MAX - 30);

/// No member has this id.
const NOBODY: u64 = 0x0bad_1d00;

/// Longer than a member waits for its own proposal.
const PATIENCE_NS: u64 = 30_000 * MILLISECOND_NS;

/// A leader has judged a change after so many election timeouts.
const JUDGED: u64 = 6;

/// The codes of refusals that do not depend on the moment.
const FINAL: [Code; 3] = [Code::NotFound, Code::FailedPrecondition, Code::InvalidArgument];

impl Attempt<'_> {
    /// Asks in some runs. Only clusters with whole disks are asked: a member that ends meanwhile may be removed.
    pub(super) async fn refused_changes(&mut self, client: &mut Client) -> Result<(), String> {
        let (run, members) = (self.run, self.members());
        let mut stream = run.environment.streams_now().open("converge refused changes", 0, 0);
        let drawn = stream.below(ONE_IN);
        let is_whole = members.len() == run.plan.members as usize && !run.plan_damages_disks();
        if drawn > 2 || !is_whole {
            return Ok(());
        }
        // Whoever asked for the members during the traffic expects those of the plan.
        let asked_ns =
            (run.plan.duration_ns + self.call_ns()).saturating_sub(run.environment.now_ns());
        // A member refuses by itself while its connections are new.
        let steady_ns = run.plan.cluster.election_ms * MILLISECOND_NS * 5 / 4;
        run.sleep(Duration::from_nanos(asked_ns.max(steady_ns))).await;
        self.deadline_ns = run.environment.now_ns() + run.plan.converge_ns;
        let at = members[stream.below(members.len() as u64) as usize];
        let Ok(listed) = client.member_list(at, true, self.call_ns()).await else { return Ok(()) };
        let before = listed.members;
        if before.len() != members.len() || before.iter().any(|member| member.is_learner) {
            return Ok(());
        }
        let asker = Asker { run, client, at, before: &before };
        let from_ns = run.environment.now_ns();
        let struck = match drawn {
            0 => {
                Box::pin(asker.stays_connected(&members)).await;
                asker.senseless().await;
                asker.absent_learner().await?;
                vec![at]
            }
            1 => asker.too_few(&members, &mut stream).await,
            _ => {
                Box::pin(asker.absent_voters()).await?;
                vec![at]
            }
        };
        asker.lists(&before).await;
        run.ledger.froze(&members, from_ns, run.environment.now_ns());
        self.recover(client, struck).await
    }
}

struct Asker<'a> {
    run: &'a RunContext,
    client: &'a Client,
    /// The member that is asked.
    at: Member,
    /// The members before the trial.
    before: &'a [Listed],
}

impl Asker<'_> {
    /// A peer URL at which nobody listens.
    fn nowhere(&self, number: u16) -> String {
        format!("http://{}:{}", Host::Member(self.at).ip(), 2390 + number)
    }

    /// The answer is this refusal, or one that says to ask again.
    fn refuses<T>(&self, what: &str, code: Code, answer: Result<T, Status>) {
        if answer.as_ref().err().is_none_or(|status| FINAL.contains(&status.code())) {
            self.run.looked(SENSELESS);
        }
        let said = match answer {
            Ok(_) => "yes".to_owned(),
            Err(status) if status.code() != code && FINAL.contains(&status.code()) => {
                format!("{:?}: {}", status.code(), status.message())
            }
            Err(_) => return,
        };
        self.run.broken(SENSELESS, format!("{} was asked to {what}, and said {said}", self.at));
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
        self.run.looked(LISTED);
        if listed != expected {
            self.run.broken(LISTED, format!("{} lists {listed:x?}, not {expected:x?}", self.at));
        }
    }

    async fn senseless(&self) {
        let Asker { client, at, before, .. } = *self;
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
        let Asker { run, client, at, before } = *self;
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
                let expected = [before, &[moved]].concat();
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
        let Asker { run, client, at, before } = *self;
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
            run.looked(UNSAFE);
            match answer {
                Ok(()) => {
                    let (silent, all) = (frozen.len(), members.len());
                    let reason = format!("{at} {what} while {silent} of {all} voters were frozen");
                    run.broken(UNSAFE, reason);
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
