//! Runs the [directed tests](mettle_scenarios::directed) of a plan.
//!
//! To add one, add its row to the table in `scenarios/src/directed/`, and implement [`Script`] under `directed/`.

use futures_util::future::BoxFuture;
use mettle_scenarios::directed::DirectedTest;

use super::Attempt;
use super::bare_quorum::BareQuorum;
use super::maintenance_calls::{Defragment, LeaderTransfer};
use crate::client::Client;
use crate::member::Member;
use crate::planner;
use crate::run_context::RunContext;
use crate::stream::Stream;
use crate::trace::Kind;

/// The steps of a directed test.
pub(super) trait Script {
    /// Injects the test's faults, checks the responses, and heals the faults. Returns `Ok` immediately if the test's
    /// preconditions do not hold. An error describes how the cluster failed to recover.
    fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> impl Future<Output = Result<(), String>> + Send;
}

/// A type-erased [`Script`].
pub(super) type Runner = for<'a> fn(
    &'a mut Attempt<'_>,
    &'a mut Client,
    &'a mut Stream,
) -> BoxFuture<'a, Result<(), String>>;

pub(super) fn runner<'a, S: Script + 'static>(
    attempt: &'a mut Attempt<'_>,
    client: &'a mut Client,
    stream: &'a mut Stream,
) -> BoxFuture<'a, Result<(), String>> {
    Box::pin(S::run(attempt, client, stream))
}

fn script(test: DirectedTest) -> Option<Runner> {
    match test {
        DirectedTest::BareQuorum => Some(runner::<BareQuorum>),
        DirectedTest::LeaderTransfer => Some(runner::<LeaderTransfer>),
        DirectedTest::Defragment => Some(runner::<Defragment>),
        #[cfg(madsim)]
        _ => super::directed::script(test),
        #[cfg(not(madsim))]
        _ => None,
    }
}

/// Returns a test's random stream, or `None` if the run cannot support the test. The stream's initial draw, which
/// decides whether the test is selected, has already been consumed.
pub(super) fn stream(run: &RunContext, test: DirectedTest) -> Option<Stream> {
    // Only these two tests work with a system that implements just the key-value and lease APIs.
    let is_supported = run.custom.system.has_hashes()
        || matches!(test, DirectedTest::BareQuorum | DirectedTest::LaggingLeaseReader);
    let mut stream = run.environment.streams_now().open(test.stream(), 0, 0);
    test.is_drawn(run.plan.members, &mut stream);
    (is_supported && planner::can_run(&run.plan, test)).then_some(stream)
}

impl Attempt<'_> {
    /// Runs the tests in order, records each in the timeline, and restarts the deadline after each.
    pub(super) async fn directed(
        &mut self,
        client: &mut Client,
        tests: &[DirectedTest],
    ) -> Result<(), String> {
        let run = self.run;
        for &test in tests {
            let (Some(script), Some(mut stream)) = (script(test), stream(run, test)) else {
                continue;
            };
            run.note(Kind::Fault, format_args!("directed test {} begins", test.name()));
            run.ledger.test_began(test, run.environment.now_ns());
            let result = script(self, client, &mut stream).await;
            run.ledger.test_ended(run.environment.now_ns());
            run.note(Kind::Fault, format_args!("directed test {} ends", test.name()));
            result?;
            self.restart_deadline();
        }
        Ok(())
    }

    /// Returns whether all members take part, that is, none is allowed to stay down.
    #[cfg(madsim)]
    pub(super) fn has_all_members(&self) -> bool {
        self.members().len() == self.run.plan.members as usize
    }

    /// Returns the leader, if all members take part.
    #[cfg(madsim)]
    pub(super) fn leader_of_all(&self) -> Option<Member> {
        self.run.observer.leader().filter(|_| self.has_all_members())
    }

    /// Returns the leader and the first other member.
    pub(super) fn leader_and_follower(&self) -> Option<(Member, Member)> {
        let members = self.members();
        let leader = self.run.observer.leader().filter(|leader| members.contains(leader))?;
        Some((leader, members.into_iter().find(|member| *member != leader)?))
    }
}
