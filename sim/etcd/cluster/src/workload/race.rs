//! One `hold_window` fault: holds requests in a window of the server while a conflicting request completes.

use std::pin::pin;

use futures_util::future::join;
use mettle_checker::history::Request;
use mettle_observe::wait::RunEvent;
use mettle_scenarios::kinds::window::{CONFLICT, HOLD_WINDOW, WINDOW, WINDOWS, Window};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::Stream;

use super::choices::endpoint;
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::generator::build;

/// Returns the `hold_window` faults with one of these conflicts.
pub(super) fn planned<'a>(
    run: &'a RunContext,
    conflicts: &'a [&str],
) -> impl Iterator<Item = &'a PlannedFault> {
    let is_hold = |it: &&PlannedFault| it.fault.word() == HOLD_WINDOW.name;
    run.spec.faults.iter().filter(is_hold).filter(|it| conflicts.contains(&conflict(it)))
}

pub(super) fn conflict(planned: &PlannedFault) -> &str {
    planned.arguments().choice(&CONFLICT)
}

pub(super) struct Race<'a> {
    run: &'a RunContext,
    planned: &'a PlannedFault,
    pub(super) window: &'static Window,
    /// The member that gets the requests to hold.
    pub(super) member: Member,
    /// The member that gets the conflicting request. It is the same only if there is no other.
    pub(super) other: Member,
    /// The end of the fault, after which nothing is held (ns).
    pub(super) until_ns: u64,
}

impl<'a> Race<'a> {
    /// Runs `prepare` from `lead_ns` before the fault, and waits for the fault. Returns `None` if either fails.
    pub(super) async fn begin<T>(
        run: &'a RunContext,
        planned: &'a PlannedFault,
        lead_ns: u64,
        prepare: impl Future<Output = Option<T>>,
    ) -> Option<(Race<'a>, T)> {
        let span = || run.ledger.spans().into_iter().find(|it| it.id == planned.id);
        run.sleep_until(planned.at_ns.saturating_sub(lead_ns)).await;
        let is_over = span().is_some_and(|it| it.end_ns.is_some());
        (!is_over && run.now_ns() < run.spec.duration_ns).then_some(())?;
        let prepared = prepare.await?;
        if span().is_none() {
            run.event(RunEvent::Began(planned.id), run.spec.duration_ns).await?;
        }
        let until_ns = run.spec.duration_ns.min(span()?.start_ns + planned.duration_ns);
        let mut stream = run.environment.streams.open("window members", planned.id.into(), 0);
        let (targets, serving) = (run.ledger.struck(planned.id), run.model().endpoints());
        let member = targets.into_iter().find(|it| serving.contains(it));
        let member = member.unwrap_or_else(|| endpoint(run, &mut stream));
        let name = planned.arguments().choice(&WINDOW);
        let window = WINDOWS.iter().find(|it| it.name == name).expect("the plan was validated");
        let others: Vec<_> = serving.into_iter().filter(|it| *it != member).collect();
        let other =
            *others.get(stream.below(others.len().max(1) as u64) as usize).unwrap_or(&member);
        (run.now_ns() < until_ns)
            .then_some((Race { run, planned, window, member, other, until_ns }, prepared))
    }

    /// Opens the random stream for the requests of a fault.
    pub(super) fn stream(run: &RunContext, planned: &PlannedFault) -> Stream {
        run.environment.streams.open("window requests", planned.id.into(), 0)
    }

    /// The time for which requests that were sent together keep arriving in the window (ns).
    pub(super) fn gather_ns(&self) -> u64 {
        5 * MILLISECOND + 2 * self.run.spec.network.longest_latency().base_ns
    }

    /// Holds what `enter` sends, or whatever else reaches the window first, for as long as `conflicting` takes.
    ///
    /// If the window is a timeout, the held calls fail instead, and their entries commit after `conflicting` is sent.
    pub(super) async fn run(&self, enter: impl Future, conflicting: impl Future) {
        let run = self.run;
        // The lessor runs on the leader, and the proxy chooses its own member.
        let is_local = !["expiry", "proxy"].contains(&conflict(self.planned));
        let mut gate = run.observer.hold_window(self.window.probe, is_local.then_some(self.member));
        let direct = async move {
            let first = self.before(self.until_ns, gate.recv()).await?;
            let writers = run.model().members().into_iter().filter(|_| self.window.times_out());
            let commits: Vec<_> =
                writers.map(|it| run.observer.stall_next("log writer", vec![it])).collect();
            run.sleep_until(self.until_ns.min(run.now_ns() + self.gather_ns())).await;
            gate.close();
            let (mut held, mut conflicting) = (Some((first, gate)), pin!(conflicting));
            let mut until_ns = self.until_ns;
            if self.window.times_out() {
                // A leader whose log writer hangs for longer would step down.
                (held, until_ns) = (None, until_ns.min(run.now_ns() + run.election_ns() / 3));
            }
            let is_done = self.before(until_ns, &mut conflicting).await.is_some();
            if is_done && held.is_some() {
                self.catch_up().await;
            }
            if is_done || held.is_none() {
                run.ledger.effect(self.planned.id, Effect::Seen);
            }
            drop((held, commits));
            if !is_done {
                conflicting.await;
            }
            Some(())
        };
        join(direct, enter).await;
    }

    /// Waits until the member has applied the conflicting request, or until the fault ends.
    async fn catch_up(&self) {
        let left_ns = self.until_ns.saturating_sub(self.run.now_ns());
        let client = self.run.client_beside(ClientNumber::OPERATOR);
        let read = Request::Range(build::get("~window".into()));
        self.before(self.until_ns, client.call_unrecorded(self.member, read, left_ns)).await;
    }

    async fn before<T>(&self, until_ns: u64, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.run.sleep_until(until_ns) => None,
            result = work => Some(result),
        }
    }
}
