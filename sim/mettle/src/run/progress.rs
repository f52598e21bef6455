//! Checks that the system makes progress after the faults are healed.

use crate::rules::{CRASH_LOOP, OUTAGE};
use mettle_checker::display::duration;
use mettle_reports::verdict::{Finding, Status};
use mettle_scenarios::time::SECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::impairments::DAMAGE;
use super::lanes::Purpose;
use super::nodes::NodeState;

use super::{Run, State};
use crate::node::Harness as _;
use crate::rules::{CONVERGE, EVENTUALLY};
use crate::script::Phase;

/// How long each node must have been up (ns). A node that fails on its own files exits sooner.
const STABLE_NS: u64 = SECOND;
/// The interval at which the nodes are checked (ns).
const POLL_NS: u64 = SECOND / 20;

/// Describes what keeps the system from having recovered. Its time is known only at the deadline.
fn obstacle(anomaly: &str, node: Option<Member>, reason: String) -> Finding {
    Finding::new(Status::NoConvergence, CONVERGE, reason).named(anomaly).on(node)
}

impl Run {
    /// Waits for the stops and scripts that are under way, for convergence, and for the final checks.
    pub(super) async fn await_progress(&self) {
        self.until(u64::MAX, |state| state.nodes.values().all(|node| !node.stop.is_requested))
            .await;
        self.await_actions().await;
        self.await_scripts("the faults were healed").await;
        if self.converge().await {
            self.run_in_order(Phase::Final).await;
        } else if self.system.scripts_of(Phase::Final).next().is_some()
            && self.state().findings.is_empty()
        {
            self.state()
                .not_checked
                .insert("the final check, because a node with a damaged disk may stop");
        }
        self.await_conditions().await;
        let state = &mut *self.state();
        state
            .findings
            .extend(state.nodes.values_mut().filter_map(|node| node.unexplained_exit.take()));
    }

    /// Waits for the nodes to settle, for the final operations, and for the nodes to settle again. Returns whether all
    /// that has happened.
    async fn converge(&self) -> bool {
        let mut deadline_ns = self.world.now_ns() + self.plan.converge_ns;
        let mut obstacle = self.await_nodes(deadline_ns).await;
        if obstacle.is_none() {
            if let lag_ns @ 1.. = self.allowed_lag_ns() {
                deadline_ns += lag_ns;
                self.until(self.world.now_ns() + lag_ns, |_| false).await;
            }
            let unfinished = self.await_final_operations(&mut deadline_ns).await;
            obstacle = if unfinished.is_some() {
                unfinished
            } else {
                self.await_nodes(deadline_ns + STABLE_NS).await
            };
        }
        self.await_calls().await;
        let state = &mut *self.state();
        let has_converged = obstacle.is_none() && state.findings.is_empty();
        if state.findings.is_empty() {
            self.check_progress(state, obstacle, deadline_ns);
        }
        let has_agreed = state.nodes.values().filter(|node| node.applied > 0).count() > 1;
        let has_tests = self.system.roles().iter().any(|role| role.ready.is_some());
        if has_converged
            && (has_agreed || has_tests || self.system.conditions.iter().any(|it| !it.is_invariant))
        {
            state.count_check(EVENTUALLY);
        }
        has_converged
    }

    /// Returns how long the final reads wait, so that they must show every write although a replica may lag (ns).
    fn allowed_lag_ns(&self) -> u64 {
        let rules = &self.system.rules;
        let has_replicas = self.plan.members > 1 && rules.promises.isolation.is_some();
        rules.promises.stale_reads_ns.unwrap_or(if has_replicas { rules.recovery_ns } else { 0 })
    }

    /// Waits for the final operations, and for those through each node. Otherwise returns what is wrong.
    async fn await_final_operations(&self, deadline_ns: &mut u64) -> Option<Finding> {
        self.plan_probes(&mut self.state());
        self.state().traffic.is_final = true;
        while !self.until(*deadline_ns, |state| state.traffic.unfinished().is_none()).await {
            // Many keys, or a long queue, may need more time.
            let extended_ns = self.state().traffic.advanced_ns + self.system.rules.recovery_ns;
            if extended_ns <= *deadline_ns || !self.state().findings.is_empty() {
                break;
            }
            *deadline_ns = extended_ns;
        }
        self.unfinished(&self.state())
    }

    fn check_progress(&self, state: &mut State, obstacle: Option<Finding>, deadline_ns: u64) {
        let now_ns = self.world.now_ns();
        match obstacle {
            Some(obstacle) if !self.may_stop(state) => {
                let healed = duration(deadline_ns - self.plan.duration_ns);
                let reason = format!("{}; the faults were healed {healed} ago", obstacle.reason);
                state.findings.push(Finding { reason, at_ns: Some(deadline_ns), ..obstacle });
                state.suspect_all(None);
                // That finding covers the exits of a node that never stays up.
                for node in state.nodes.values_mut().filter(|node| !is_stable(node, now_ns)) {
                    node.unexplained_exit = None;
                }
            }
            None if !state.nodes.keys().any(|member| self.is_exempt(*member))
                || self.unsettled(state, now_ns, |_| false).is_none() => {}
            _ => *state.waived.entry(CONVERGE.to_owned()).or_default() += 1,
        }
    }

    /// With a quorum of the copies damaged, a system may stop. It only must not return wrong data.
    pub(super) fn may_stop(&self, state: &mut State) -> bool {
        if self.plan.members > 1 {
            return !self.keeps_quorums(&Member::all(self.plan.members).collect::<Vec<_>>(), &[]);
        }
        self.poll_disk(state, Member::first());
        state.impairments.is_any_impaired(DAMAGE, self.plan.duration_ns)
    }

    /// The others must make progress without a node that refuses its damaged disk.
    pub(super) fn is_exempt(&self, member: Member) -> bool {
        self.plan.members > 1 && self.budget.was_damaged(member)
    }

    /// Waits until all nodes are stable and have caught up. Otherwise returns what is wrong at the deadline.
    async fn await_nodes(&self, deadline_ns: u64) -> Option<Finding> {
        loop {
            self.await_conditions().await;
            let now_ns = self.world.now_ns();
            let unsettled = self.unsettled(&self.state(), now_ns, |member| self.is_exempt(member));
            let found = if let Some(found) = unsettled {
                found
            } else {
                let (member, reason) = self.first_unready(|member| self.is_exempt(member)).await?;
                obstacle("node not ready", Some(member), reason)
            };
            if now_ns >= deadline_ns || !self.state().findings.is_empty() {
                return Some(found);
            }
            self.until((self.world.now_ns() + POLL_NS).min(deadline_ns), |_| false).await;
        }
    }

    fn unsettled(
        &self,
        state: &State,
        now_ns: u64,
        is_exempt: impl Fn(Member) -> bool,
    ) -> Option<Finding> {
        let intact = state.nodes.iter().filter(|(member, _)| !is_exempt(**member));
        if let Some((member, node)) = intact.clone().find(|(_, node)| !is_stable(node, now_ns)) {
            let reason = node.exit.as_ref().map_or("it has just started", |(_, reason)| reason);
            return Some(
                obstacle(CRASH_LOOP, Some(*member), format!("{member} does not stay up: {reason}"))
                    .quoting(reason),
            );
        }
        if let Some((member, _)) =
            intact.clone().find(|(member, _)| state.helpers.contains_key(&Host::Member(**member)))
        {
            let reason =
                format!("{member} does not start: a script of the phase `restart` still runs");
            return Some(obstacle("hung script", Some(*member), reason));
        }
        if !self.system.has_model()
            && intact.clone().any(|(_, node)| node.opening_since_ns.is_some())
        {
            return Some(obstacle(OUTAGE, None, "`open` does not return".to_owned()));
        }
        let replicas =
            intact.clone().filter(|(member, _)| state.applying.contains(self.role(**member)));
        let mut silent = intact.filter_map(|(member, node)| {
            Some(obstacle(
                "node not listening",
                Some(*member),
                self.not_listening(*member, node.last_start_ns)?,
            ))
        });
        let unmet = || {
            state.published.unmet.clone().map(|reason| obstacle("unmet condition", None, reason))
        };
        lagging(replicas).or_else(unmet).or_else(|| silent.next())
    }

    fn unfinished(&self, state: &State) -> Option<Finding> {
        let (lane, step) = state.traffic.unfinished()?;
        let (op, error) =
            (self.describe(step), state.traffic.complaint(lane).unwrap_or("no reply"));
        Some(if let Purpose::Probe(member) = step.purpose {
            obstacle(
                "node not serving",
                Some(member),
                format!(
                    "{member} does not serve: {op}: {error}; {} allows this",
                    self.system.rules.allowing("standbys")
                ),
            )
        } else if state.nodes.values().any(|node| node.opening_since_ns.is_some()) {
            obstacle(OUTAGE, None, "`open` does not return".to_owned())
        } else {
            obstacle(OUTAGE, None, format!("a final operation does not succeed: {op}: {error}"))
        })
    }
}

fn is_stable(node: &NodeState, now_ns: u64) -> bool {
    node.has_finished
        || node.has_completed
        || node.started_ns.is_some_and(|started_ns| started_ns + STABLE_NS <= now_ns)
}

fn lagging<'a>(
    nodes: impl Iterator<Item = (&'a Member, &'a NodeState)> + Clone,
) -> Option<Finding> {
    let (first, behind) = nodes.clone().min_by_key(|(_, node)| node.applied)?;
    let (last, ahead) = nodes.max_by_key(|(_, node)| node.applied)?;
    let (least, most) = (behind.applied, ahead.applied);
    let reason = || format!("{first} does not catch up: it has applied {least}, and {last} {most}");
    (least < most).then(|| obstacle("lagging node", Some(*first), reason()))
}
