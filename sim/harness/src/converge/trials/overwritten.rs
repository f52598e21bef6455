//! A tail that is overwritten: a leader ends with entries that nobody else has, and comes back under another leader.
//!
//! Fewer entries take the place of the tail, and the member starts again before its log has grown. The observer sees
//! what the member reads then. Under traffic a log soon outgrows its old end, which hides a tail that was not cut.

use std::time::Duration;

use futures_util::future::{join, join_all};

use crate::client::Client;
use crate::converge::{Attempt, RETRY_NS, put};
use crate::host::Host;
use crate::member::Member;
use crate::net::{LinkFault, Reset};
use crate::run_context::RunContext;
use crate::stream::FaultId;

/// One run in so many has this trial.
const ONE_IN: u64 = 5;

/// Names what is done to the leader and its links; no fault of a plan has it.
const DEPOSES: FaultId = FaultId(u32::MAX - 6);

/// Entries of the tail: more than an election, a start and a put add to a log.
const WRITES: u32 = 10;

/// The writes are in the leader's log after this time.
const WRITTEN: Duration = Duration::from_millis(100);

/// The member starts again after this time.
const DOWN: Duration = Duration::from_millis(300);

impl Attempt<'_> {
    /// Has the tail of a leader's log overwritten, and starts that member again, in some runs.
    pub(super) async fn overwrite(&mut self, client: &mut Client) -> Result<(), String> {
        let (run, members) = (self.run, self.members());
        let mut stream = run.environment.streams_now().open("converge overwritten", 0, 0);
        let is_whole = members.len() >= 3
            && members.len() == run.plan.members as usize
            && members.iter().all(|member| run.atlas.is_whole(*member));
        if stream.below(ONE_IN) != 0 || !is_whole {
            return Ok(());
        }
        let Some(leader) = run.observer.leader() else { return Ok(()) };
        let from_ns = run.environment.now_ns();
        end_with_a_tail(run, client, leader, &members).await;
        self.deadline_ns = run.environment.now_ns() + run.plan.converge_ns;
        while run.observer.leader() == Some(leader) && !self.late() {
            run.sleep(Duration::from_nanos(RETRY_NS)).await;
        }
        run.cluster.release(leader, DEPOSES);
        // A member answers a put once the entry is in its own log: the tail is overwritten by then.
        let mut served = self.progress(client, leader).await;
        if served.is_ok() {
            run.cluster.kill(leader, DEPOSES);
            run.sleep(DOWN).await;
            run.cluster.release(leader, DEPOSES);
            served = self.progress(client, leader).await;
        }
        run.ledger.froze(&members, from_ns, run.environment.now_ns());
        served
    }
}

/// Writes at a leader that nobody hears, and kills the leader.
async fn end_with_a_tail(run: &RunContext, client: &Client, leader: Member, members: &[Member]) {
    let (net, head) = (&run.environment.net, Host::Member(leader));
    let others: Vec<Member> = members.iter().copied().filter(|it| *it != leader).collect();
    for other in &others {
        net.inject(DEPOSES, head, Host::Member(*other), LinkFault::Cut);
    }
    let writes = (0..WRITES).map(|number| write(run, client.beside(), leader, number));
    let ends = async {
        run.sleep(WRITTEN).await;
        for other in &others {
            net.reset(DEPOSES, head, Host::Member(*other), Reset::Both);
        }
        run.cluster.kill(leader, DEPOSES);
        net.heal(DEPOSES);
    };
    join(join_all(writes), ends).await;
}

async fn write(run: &RunContext, mut client: Client, at: Member, number: u32) {
    let put = put("converge.overwritten", format!("overwritten.{number}"));
    client.call(at, put, run.plan.traffic.deadline_ns).await;
}
