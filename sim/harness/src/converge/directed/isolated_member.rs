//! A minority alone: everybody else stands still, and it knows that nobody leads.
//!
//! A client that asked for a leader is told so: its watch and its stream of renewals end, and its read is refused.
//! And the member says that it does not serve. Faults of
//! the plan seldom last so long, so a part of the runs does this at the end.

use std::time::Duration;

use mettle_api::etcdserverpb::LeaseKeepAliveResponse;
use mettle_api::health::health_check_response::ServingStatus;
use mettle_checker::history::{Blob, WatchCreateRequest};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tonic::Streaming;

use crate::client::{Client, Listen, WatchOver};
use crate::converge::{Attempt, MILLISECOND_NS, Script};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const FREEZE: FaultId = FaultId(DirectedTest::IsolatedMember.id());

const SECOND_NS: u64 = 1_000 * MILLISECOND_NS;

/// A leader hears of its lost quorum within an election timeout or two; clients are told after three more.
const ELECTIONS: u64 = 8;

/// See the head of the file.
#[derive(Clone, Debug)]
pub struct Alone {
    member: Member,
    rest: Vec<Member>,
}

pub(super) struct IsolatedMember;

impl Script for IsolatedMember {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let run = attempt.run;
        let Some(alone) = Alone::among_all(run, stream) else { return Ok(()) };
        let (listens, listened) = oneshot::channel();
        let told = tokio::spawn({
            let (run, alone, client) = (run.clone(), alone.clone(), client.beside());
            async move {
                alone.listen(&run, &client, listens).await;
                client
            }
        });
        alone.freeze(run, listened, told).await;
        run.cluster.raise_all();
        attempt.recover(client, attempt.members()).await
    }
}

impl Alone {
    /// Draws the member, if the plan has this test and every member runs.
    pub fn drawn(run: &RunContext) -> Option<Alone> {
        let test = DirectedTest::IsolatedMember;
        let mut stream = crate::converge::script::stream(run, test)?;
        Alone::among_all(run, &mut stream)
            .filter(|_| crate::planner::directed_tests(&run.plan).contains(&test))
    }

    fn among_all(run: &RunContext, stream: &mut Stream) -> Option<Alone> {
        let member = Member::of(1 + stream.below(run.plan.members.into()) as u32);
        let rest = Member::all(run.plan.members).filter(|other| *other != member).collect();
        (run.cluster.running().len() == run.plan.members as usize).then_some(Alone { member, rest })
    }

    /// How long it may take until a client is told (ns).
    fn patience_ns(run: &RunContext) -> u64 {
        ELECTIONS * run.plan.cluster.election_ms * MILLISECOND_NS + 2 * SECOND_NS
    }

    /// Freezes all others once the client listens, and lets them go on when it has been told.
    pub async fn freeze(
        self,
        run: &RunContext,
        listens: oneshot::Receiver<()>,
        told: JoinHandle<Client>,
    ) -> Client {
        // Without a word the cluster did not serve in time: that is for others to say.
        let is_frozen = listens.await.is_ok();
        let from_ns = run.environment.now_ns();
        for member in self.rest.iter().filter(|_| is_frozen) {
            run.cluster.set_aside(*member, FREEZE);
        }
        let client = told.await.expect("the converge phase is not cancelled");
        if is_frozen {
            run.exempt_since(&self.rest, from_ns);
        }
        client
    }

    /// Watches at the member until the watch ends, and says when it began.
    pub async fn listen(&self, run: &RunContext, client: &Client, listens: oneshot::Sender<()>) {
        let given_up_ns = run.environment.now_ns() + run.plan.converge_ns;
        let mut listens = Some(listens);
        while run.environment.now_ns() < given_up_ns {
            let renewals = client.idle_renewals(self.member, run.plan.traffic.deadline_ns).await;
            let until_ns = run.environment.now_ns() + Alone::patience_ns(run);
            let request = WatchCreateRequest { key: Blob::from("converge"), ..Default::default() };
            let listen = Listen {
                member: self.member,
                requests: vec![request],
                acts: Vec::new(),
                until_ns,
                cancel: false,
                needs_leader: true,
                deadline_ns: run.plan.traffic.deadline_ns,
            };
            let mut beside = client.beside();
            let heard = beside.listen(listen, |heard| {
                if heard.first().is_some_and(|heard| heard.created)
                    && let Some(listens) = listens.take()
                {
                    let _ = listens.send(());
                }
            });
            let is_over = heard.await.first().is_some_and(|heard| heard.over != WatchOver::Left);
            if listens.is_none() {
                self.judge(run, client, is_over, until_ns).await;
                return self.judge_others(run, client, renewals).await;
            }
            run.sleep(Duration::from_millis(100)).await;
        }
    }

    async fn judge(&self, run: &RunContext, client: &Client, is_over: bool, until_ns: u64) {
        let member = self.member;
        run.looked(checks::NO_LEADER_REPORTED);
        if !is_over {
            run.broken(
                checks::NO_LEADER_REPORTED,
                format!("{member} went on with a watch that asked for a leader"),
            );
        }
        // The watch may have ended for another reason, before the member could know.
        while self.serves(client).await {
            if run.environment.now_ns() >= until_ns {
                let reason = format!("{member} says that it serves, and all others stand still");
                return run.broken(checks::NO_LEADER_REPORTED, reason);
            }
            run.sleep(Duration::from_millis(100)).await;
        }
        let told = client.followed_health(member, SECOND_NS).await.ok().flatten();
        let hides_it = told.is_none_or(|health| health.status == i32::from(ServingStatus::Serving));
        // A member that has just found damage in its state answers nobody.
        if hides_it && client.health(member, SECOND_NS).await.is_ok() {
            let reason =
                format!("{member} serves nobody, and does not tell whoever follows its health");
            run.broken(checks::NO_LEADER_REPORTED, reason);
        }
    }

    /// Other calls that ask for a leader fare like the watch.
    async fn judge_others(
        &self,
        run: &RunContext,
        client: &Client,
        renewals: Option<Streaming<LeaseKeepAliveResponse>>,
    ) {
        let member = self.member;
        let knows = async || client.status(member, SECOND_NS).await.is_ok_and(|it| it.leader == 0);
        if !knows().await {
            return;
        }
        run.looked(checks::NO_LEADER_REPORTED);
        if client.reads_with_leader(member, SECOND_NS).await && knows().await {
            run.broken(
                checks::NO_LEADER_REPORTED,
                format!("{member} answered a read that asked for a leader"),
            );
        }
        let Some(mut renewals) = renewals else { return };
        let goes_on = tokio::select! {
            biased;
            _ = renewals.message() => false,
            () = run.sleep(Duration::from_nanos(Alone::patience_ns(run))) => true,
        };
        if goes_on && knows().await {
            run.broken(
                checks::NO_LEADER_REPORTED,
                format!("{member} went on with renewals that asked for a leader"),
            );
        }
    }

    async fn serves(&self, client: &Client) -> bool {
        let health = client.health(self.member, SECOND_NS).await;
        health.is_ok_and(|health| health.status == i32::from(ServingStatus::Serving))
    }
}
