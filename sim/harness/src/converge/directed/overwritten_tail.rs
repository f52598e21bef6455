//! Directed test: a leader is killed with unreplicated entries, has them overwritten, and restarts again.
//!
//! The new entries are fewer than the old ones, and the second restart comes before the log has grown. The observer
//! checks what the member then recovers. Under normal traffic a log soon grows past its old end, which hides a missing
//! truncation.

use std::time::Duration;

use futures_util::future::{join, join_all};
use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, RETRY_NS, Script, put};
use crate::host::Host;
use crate::member::Member;
use crate::net::{LinkFault, Reset};
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const DEPOSES: FaultId = FaultId(DirectedTest::OverwrittenTail.id());

/// Number of unreplicated entries. It exceeds the number that an election, a restart and a put add together.
const WRITES: u32 = 10;

/// Time for the writes to reach the leader's WAL.
const WRITTEN: Duration = Duration::from_millis(100);

/// Downtime before the second restart.
const DOWN: Duration = Duration::from_millis(300);

pub(super) struct OverwrittenTail;

impl Script for OverwrittenTail {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, attempt.members());
        let is_intact = members.iter().all(|member| run.atlas.is_whole(*member));
        let Some(leader) = attempt.leader_of_all().filter(|_| is_intact) else { return Ok(()) };
        let from_ns = run.environment.now_ns();
        end_with_a_tail(run, client, leader, &members).await;
        attempt.restart_deadline();
        while run.observer.leader() == Some(leader) && !attempt.late() {
            run.sleep(Duration::from_nanos(RETRY_NS)).await;
        }
        run.cluster.release(leader, DEPOSES);
        // A member responds to a put only once the entry is in its own log, so the old entries are overwritten by then.
        let mut served = attempt.progress(client, leader).await;
        if served.is_ok() {
            run.cluster.kill(leader, DEPOSES);
            run.sleep(DOWN).await;
            run.cluster.release(leader, DEPOSES);
            served = attempt.progress(client, leader).await;
        }
        run.exempt_since(&members, from_ns);
        served
    }
}

/// Cuts the leader's outgoing links, sends it writes, and kills it.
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
