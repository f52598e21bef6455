//! Checks that the system makes progress after the faults are healed.

use mettle_checker::display::duration;
use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::time::SECOND;

use super::{Run, State};

pub(crate) const CONVERGE: &str = "converge";

/// How long each node must have been up (ns). A node that fails on its own files exits sooner.
const STABLE_NS: u64 = SECOND;
/// The interval at which the nodes are checked (ns).
const POLL_NS: u64 = SECOND / 20;

impl Run {
    /// Waits for the nodes to settle, for the final operations, and for the nodes to settle again.
    pub(super) async fn await_progress(&self) {
        let deadline_ns = self.plan.duration_ns + self.plan.converge_ns;
        let mut obstacle = self.await_nodes(deadline_ns).await;
        if obstacle.is_none() {
            self.state().traffic.is_final = true;
            self.until(deadline_ns, |state| state.traffic.unfinished().is_none()).await;
            let unfinished = self.unfinished(&self.state());
            obstacle = if unfinished.is_some() {
                unfinished
            } else {
                self.await_nodes(deadline_ns + STABLE_NS).await
            };
        }
        // With a quorum of the copies damaged, a system may stop. It only must not return wrong data.
        let is_excused = self.budget.is_short(self.plan.members);
        let mut state = self.state();
        if let Some(obstacle) = obstacle.filter(|_| state.findings.is_empty() && !is_excused) {
            let reason = format!(
                "{obstacle}; the faults were healed {} ago",
                duration(self.plan.converge_ns)
            );
            let (verdict, checker) = (Status::NoConvergence, CONVERGE.to_owned());
            state.findings.push(Finding {
                verdict,
                checker,
                reason,
                at_ns: Some(deadline_ns),
                records: Vec::new(),
            });
        }
    }

    /// Waits until all nodes are stable and have caught up. Otherwise returns what is wrong at the deadline.
    async fn await_nodes(&self, deadline_ns: u64) -> Option<String> {
        loop {
            let now_ns = self.world.now_ns();
            let obstacle = self.unsettled(&self.state(), now_ns)?;
            if now_ns >= deadline_ns || !self.state().findings.is_empty() {
                return Some(obstacle);
            }
            self.until((now_ns + POLL_NS).min(deadline_ns), |_| false).await;
        }
    }

    fn unsettled(&self, state: &State, now_ns: u64) -> Option<String> {
        // A node may refuse to run on a damaged disk.
        let intact = state
            .nodes
            .iter()
            .filter(|(member, _)| !self.budget.was_damaged(**member) || self.plan.members == 1);
        let is_stable = |started_ns: u64| started_ns + STABLE_NS <= now_ns;
        if let Some((member, node)) =
            intact.clone().find(|(_, node)| !node.started_ns.is_some_and(is_stable))
        {
            let reason = node.exit.as_ref().map_or("it has just started", |(_, reason)| reason);
            return Some(format!("{member} does not stay up: {reason}"));
        }
        let (first, behind) = intact.clone().min_by_key(|(_, node)| node.applied)?;
        let (last, ahead) = intact.max_by_key(|(_, node)| node.applied)?;
        let (least, most) = (behind.applied, ahead.applied);
        (least < most).then(|| {
            format!("{first} does not catch up: it has applied {least}, and {last} {most}")
        })
    }

    fn unfinished(&self, state: &State) -> Option<String> {
        let (op, _) =
            self.system.workload.describe(state.traffic.unfinished()?).unwrap_or_default();
        let error = state.traffic.last_error.as_deref().unwrap_or("no reply");
        Some(format!("a final operation does not succeed: {op}: {error}"))
    }
}
