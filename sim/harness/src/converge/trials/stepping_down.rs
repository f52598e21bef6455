//! The leader is told to stop. It hands over first, so that nobody waits for an election timeout.
//!
//! In some runs all others stand still meanwhile: the leader has to stop without an heir. In others a minority has
//! been silent for a while, and lacks no entry: the observer sees whether the leader chooses an heir that answers.

use std::time::Duration;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::FaultId;

/// One run in so many has this trial.
const ONE_IN: u64 = 10;

/// In one of so many trials no heir answers.
const ALONE_ONE_IN: u64 = 3;

/// One in so many of the other trials begins with a silent minority.
const SILENT_ONE_IN: u64 = 2;

/// The rule about the office.
const HANDS_OVER: &str = "a leader that stops hands over first";

/// The rule about the process.
const STOPS: &str = "who is told to stop ends in time";

/// Names what is done to the members; no fault of a plan has it.
const TOLD: FaultId = FaultId(u32::MAX - 52);

/// The rule is broken by so many leaders in a row: one leader may know of no heir at that moment.
const LEADERS: u32 = 4;

/// A leader waits for an heir for fewer election timeouts than this.
const ELECTIONS: u64 = 3;

/// Granted beside that for making the state durable.
const FLUSH_NS: u64 = 3_000 * MILLISECOND_NS;

/// Between two looks at the process.
const LOOK: Duration = Duration::from_millis(10);

impl Attempt<'_> {
    /// Stops leaders in some runs, and starts each again, until one has handed over.
    pub(super) async fn stop_the_leader(&mut self, client: &mut Client) -> Result<(), String> {
        let run = self.run;
        let mut stream = run.environment.streams_now().open("converge stepping down", 0, 0);
        if stream.below(ONE_IN) != 0 || run.plan.members < 3 {
            return Ok(());
        }
        let is_alone = stream.below(ALONE_ONE_IN) == 0;
        if !is_alone && stream.below(SILENT_ONE_IN) == 0 {
            let members = self.members();
            stop_beside_the_silent(run, &members).await;
            self.recover(client, members).await?;
        }
        for _ in 0..LEADERS {
            let members = self.members();
            let is_whole = run.cluster.running().len() == run.plan.members as usize;
            let Some(leader) = run.observer.leader().filter(|_| is_whole) else { return Ok(()) };
            let from_ns = run.environment.now_ns();
            let frozen = || members.iter().filter(|it| is_alone && **it != leader);
            for member in frozen() {
                run.cluster.pause(*member, TOLD);
            }
            let has_left_office_empty = stop(run, leader).await;
            if !is_alone {
                run.looked(HANDS_OVER);
            }
            for member in frozen() {
                run.cluster.resume(*member, TOLD);
            }
            run.cluster.release(leader, TOLD);
            run.ledger.froze(&members, from_ns, run.environment.now_ns());
            self.recover(client, members).await?;
            if is_alone || !has_left_office_empty {
                return Ok(());
            }
        }
        let reason = format!("{LEADERS} leaders in a row stopped at once, and nobody else led");
        run.broken(HANDS_OVER, reason);
        Ok(())
    }
}

/// Freezes the largest minority, stops the leader when an election timeout is well over, and lets all go on.
async fn stop_beside_the_silent(run: &RunContext, members: &[Member]) {
    let is_whole = run.cluster.running().len() == run.plan.members as usize;
    let Some(leader) = run.observer.leader().filter(|_| is_whole) else { return };
    let from_ns = run.environment.now_ns();
    let minority = members.len().saturating_sub(1) / 2;
    let silent = || members.iter().filter(|it| **it != leader).take(minority);
    for member in silent() {
        run.cluster.pause(*member, TOLD);
    }
    run.sleep(Duration::from_millis(run.plan.cluster.election_ms * 3 / 2)).await;
    stop(run, leader).await;
    for member in silent() {
        run.cluster.resume(*member, TOLD);
    }
    run.cluster.release(leader, TOLD);
    run.ledger.froze(members, from_ns, run.environment.now_ns());
}

/// Stops the leader. Answers whether the leader ended with no heir elected, and without waiting for one.
async fn stop(run: &RunContext, leader: Member) -> bool {
    let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
    let (from_ns, changes) = (run.environment.now_ns(), run.observer.leader_changes());
    if !run.cluster.stop(leader, TOLD) {
        return false;
    }
    run.looked(STOPS);
    let took_ns = || run.environment.now_ns() - from_ns;
    while run.cluster.running().contains(&leader) {
        if took_ns() > ELECTIONS * election_ns + FLUSH_NS {
            let after_ms = took_ns() / MILLISECOND_NS;
            run.broken(STOPS, format!("{leader} runs {after_ms} ms after it was told to stop"));
            run.cluster.kill(leader, TOLD);
            return false;
        }
        run.sleep(LOOK).await;
    }
    run.observer.leader_changes() == changes && took_ns() < election_ns
}
