//! Directed test: all members but one are frozen. That member must report that it has no leader.
//!
//! It must end watch and keep-alive streams that have `hasleader`, reject such reads, and report unhealthy. Random
//! faults rarely isolate a member for long enough to test this.

use mettle_api::etcdserverpb::LeaseKeepAliveResponse;
use mettle_api::health::health_check_response::ServingStatus;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tonic::Streaming;

use super::prelude::*;

const FREEZE: FaultId = FaultId(DirectedTest::IsolatedMember.id());

/// Election timeouts allowed until the streams end. A leader notices a lost quorum within two, and ends the streams
/// after three more.
const ELECTIONS: u64 = 8;

/// The member to isolate, and the members to freeze.
#[derive(Clone, Debug)]
pub struct Isolation {
    member: Member,
    rest: Vec<Member>,
}

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    let alone = Isolation::among_all(run, &mut test.stream)?;
    let (listens, listened) = oneshot::channel();
    let listener = tokio::spawn({
        let (run, alone, client) = (run.clone(), alone.clone(), client.beside());
        async move {
            alone.listen(&run, &client, listens).await;
            client
        }
    });
    alone.freeze(run, listened, listener).await;
    run.cluster.raise_all();
    test.recover(client, test.all()).await
}

impl Isolation {
    /// Picks the member at random, if the plan includes this test and all members are running.
    pub fn drawn(run: &RunContext) -> Option<Isolation> {
        let test = DirectedTest::IsolatedMember;
        let mut stream = crate::phase::directed::prepare(run, test).ok()?;
        Isolation::among_all(run, &mut stream)
            .ok()
            .filter(|_| run.spec.directed_tests.contains(&test))
    }

    fn among_all(run: &RunContext, stream: &mut Stream) -> Outcome<Isolation> {
        let serving = run.model().serving();
        require(run.are_all_running() && !serving.is_empty(), "all members to be running")?;
        let member = serving[stream.below(serving.len() as u64) as usize];
        require(run.model().voters() != [member], "a second voter")?;
        Ok(Isolation { member, rest: without(&run.model().members(), member) })
    }

    /// Returns the time within which the member must end its streams (ns).
    fn timeout_ns(run: &RunContext) -> u64 {
        ELECTIONS * run.election_ns() + 2 * SECOND
    }

    /// Freezes the other members once `listens` signals that the watch exists, then waits for the checks in `listener`.
    pub async fn freeze(
        self,
        run: &RunContext,
        listens: oneshot::Receiver<()>,
        listener: JoinHandle<Client>,
    ) -> Client {
        // No signal means that the watch was not created in time. Other checks report that.
        let is_frozen = listens.await.is_ok();
        let from_ns = run.now_ns();
        for member in self.rest.iter().filter(|_| is_frozen) {
            run.cluster.set_aside(*member, FREEZE);
        }
        let client = listener.await.expect("the converge phase is not cancelled");
        if is_frozen {
            run.exempt_since(&self.rest, from_ns);
        }
        client
    }

    /// Creates a watch at the member, signals `listens`, and checks that the member then reports the loss of its
    /// leader.
    pub async fn listen(&self, run: &RunContext, client: &Client, listens: oneshot::Sender<()>) {
        let given_up_ns = run.now_ns() + run.spec.converge_ns;
        let (member, mut listens) = (self.member, Some(listens));
        while run.now_ns() < given_up_ns {
            let renewals = client.idle_renewals(member, run.spec.traffic.deadline_ns).await;
            let until_ns = run.now_ns() + Isolation::timeout_ns(run);
            let listen = leader_watch(member, until_ns, run.spec.traffic.deadline_ns);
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
                let reason = format!(
                    "{member} did not end a watch with `hasleader` while all its peers were frozen"
                );
                run.verify(checks::NO_LEADER_REPORTED, [member], is_over, reason);
                check_health(run, client, member, until_ns).await;
                return check_read_and_keep_alive(run, client, member, renewals).await;
            }
            run.sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Checks that the member reports unhealthy by `until_ns`, in every call of the health service.
async fn check_health(run: &RunContext, client: &Client, member: Member, until_ns: u64) {
    // Poll, because the watch may have ended for another reason before the member noticed the lost quorum.
    while is_healthy(client, member, SECOND).await {
        if run.now_ns() >= until_ns {
            let reason = format!("{member} kept reporting healthy while all its peers were frozen");
            return run.violate(checks::NO_LEADER_REPORTED, [member], reason);
        }
        run.sleep(Duration::from_millis(100)).await;
    }
    let streamed = client.followed_health(member, SECOND).await.ok().flatten();
    let looks_healthy = streamed.is_none_or(|health| health.status() == ServingStatus::Serving);
    // A failed call is no violation: a member that has just found corruption rejects all requests.
    if looks_healthy && client.health(member, SECOND).await.is_ok() {
        let reason = format!(
            "{member} has no quorum, but its health Watch stream did not report it as unhealthy"
        );
        run.violate(checks::NO_LEADER_REPORTED, [member], reason);
    }
    let listed = client.listed_health(member, SECOND).await.unwrap_or_default();
    if listed.iter().any(|health| health.status() == ServingStatus::Serving) {
        let reason = format!("{member} has no quorum, but Health/List reported it as healthy");
        run.violate(checks::NO_LEADER_REPORTED, [member], reason);
    }
}

/// Checks that a read and a keep-alive stream with `hasleader` also fail.
async fn check_read_and_keep_alive(
    run: &RunContext,
    client: &Client,
    member: Member,
    renewals: Option<Streaming<LeaseKeepAliveResponse>>,
) {
    let knows = async || client.status(member, SECOND).await.is_ok_and(|it| it.leader == 0);
    if !knows().await {
        return;
    }
    let has_read = client.reads_with_leader(member, SECOND).await && knows().await;
    let reason = format!("{member} served a read with `hasleader` although it had no leader");
    run.verify(checks::NO_LEADER_REPORTED, [member], !has_read, reason);
    let Some(mut renewals) = renewals else { return };
    let stays_open = tokio::select! {
        biased;
        _ = renewals.message() => false,
        () = run.sleep_ns(Isolation::timeout_ns(run)) => true,
    };
    if stays_open && knows().await {
        let reason =
            format!("{member} had no leader but did not end a keep-alive stream with `hasleader`");
        run.violate(checks::NO_LEADER_REPORTED, [member], reason);
    }
}
