//! Follows which node leads: by its own report, by its output, or by a command.

use std::collections::BTreeMap;

use mettle_plans::impairment::Impairment::{Inconsistent, IoError, NoSpace, Recovering, Wiped};
use mettle_reports::timeline::{Leadership, RoleChange};
use mettle_scenarios::fault::Trigger;
use mettle_scenarios::time::SECOND;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;

use super::{Run, State};
use crate::role::{LeaderTest, NodeCommand};
use crate::system::System;
use crate::system_file::on_host;

/// The pause between two runs of a node's command (ns).
const POLL_NS: u64 = SECOND / 2;
/// The further pause while the cluster has a leader and no fault disturbs it, because each run is costly (ns).
const CALM_NS: u64 = 2 * SECOND;

impl State {
    /// Returns the running node of `among` that most recently became leader, and still considers itself that.
    pub(super) fn leader(&self, among: impl Fn(Member) -> bool) -> Option<Member> {
        let mut elected =
            self.timeline.leaders.iter().rev().map(|leader| Member::of(leader.member));
        elected.find(|member| self.nodes[member].is_leader && among(*member))
    }

    /// Returns how often a node has taken over from another of its role.
    pub(crate) fn leader_changes(&self, system: &System) -> u64 {
        let mut latest = BTreeMap::new();
        let leaders = self.timeline.leaders.iter().map(|leader| Member::of(leader.member));
        let is_new = |member: &Member| {
            latest.insert(system.role_name(*member), *member).is_some_and(|last| last != *member)
        };
        leaders.filter(is_new).count() as u64
    }

    /// Records for the page whether a node leads. Its elections count as terms.
    pub(super) fn show_role(&mut self, member: Member, at_ns: u64) {
        let role = if self.nodes[&member].is_leader { "leader" } else { "follower" };
        let term = self.timeline.leaders.len() as u64;
        self.timeline.roles.push(RoleChange {
            at_ns,
            member: member.into(),
            role,
            term,
            leader: 0,
            life: None,
        });
    }
}

impl Run {
    fn leader_test(&self, member: Member) -> Option<&LeaderTest> {
        self.system.role_of(member)?.leader.as_ref()
    }

    /// Returns whether the target `leader` has a meaning. Otherwise it stands for any node.
    pub(super) fn knows_leaders(&self, state: &State) -> bool {
        !state.timeline.leaders.is_empty()
            || self.system.roles().iter().any(|role| role.leader.is_some())
    }

    pub(super) fn note_leader(&self, state: &mut State, member: Member, is_leader: bool) {
        if std::mem::replace(&mut state.node(member).is_leader, is_leader) == is_leader {
            return;
        }
        let at_ns = self.world.now_ns();
        if !state.timeline.leaders.is_empty() {
            // An election is an excuse only as the effect of something else. Otherwise endless ones would excuse all.
            if self.explains_election(state) {
                self.unsettle(state, member);
                state.traffic.may_lose_writes(at_ns);
            } else {
                state.unexplained_election_ns = Some(at_ns);
            }
        }
        if is_leader {
            let term = state.timeline.leaders.len() as u64 + 1;
            state.timeline.leaders.push(Leadership { at_ns, term, member: member.into() });
            state.raise(|trigger| *trigger == Trigger::LeaderElected, Some(member));
            self.world.notify();
        }
        state.show_role(member, at_ns);
    }

    /// Records an exit or a join, which clients may notice, and which may change the leader.
    pub(super) fn note_exit_or_join(&self, state: &mut State, member: Member) {
        state.unsettled_until_ns = self.world.now_ns() + self.system.rules.recovery_ns;
        self.unsettle(state, member);
    }

    /// Returns whether a change of leader now can follow from the start, a fault, an action, an exit or a join.
    fn explains_election(&self, state: &State) -> bool {
        let now_ns = self.world.now_ns();
        now_ns < self.ready_ns(state).max(state.unsettled_until_ns)
            || state
                .impairments
                .is_any_impaired(&[Recovering, IoError, NoSpace, Inconsistent, Wiped], now_ns)
    }

    pub(super) fn note_leader_line(&self, state: &mut State, member: Member, text: &str) {
        let Some(LeaderTest::Lines { from, until }) = self.leader_test(member) else { return };
        let has_any = |lines: &[String]| {
            lines.iter().any(|line| text.contains(&on_host(line, Host::Member(member))))
        };
        if has_any(until) {
            self.note_leader(state, member, false);
        } else if has_any(from) {
            let peers = self.system.members_of(Some(self.system.role_name(member)));
            for peer in peers.into_iter().filter(|peer| {
                *peer != member && until.is_empty() && u32::from(*peer) <= self.plan.members
            }) {
                self.note_leader(state, peer, false);
            }
            self.note_leader(state, member, true);
        }
    }

    pub(super) fn start_leader_tests(&self) {
        for member in Member::all(self.plan.members) {
            if let Some(LeaderTest::Command(command)) = self.leader_test(member) {
                self.world.spawn(self.clone().poll_leader(member, command.clone()));
            }
        }
    }

    /// Each node has its own host for this, so that one that hangs delays no other.
    async fn poll_leader(self, member: Member, command: NodeCommand) {
        let host = Host::Client(ClientNumber::traffic(100 + u16::from(member.number())));
        while !self.state().traffic.is_final && self.state().findings.is_empty() {
            let started_ns = self.state().node(member).started_ns;
            if started_ns.is_some() {
                let result =
                    self.run_beside(host, &command, member, self.plan.traffic.deadline_ns).await;
                let state = &mut *self.state();
                // A node that does not answer may still consider itself the leader.
                if let Some(result) = result.filter(|_| state.node(member).started_ns == started_ns)
                {
                    self.note_leader(state, member, result.is_ok());
                }
            }
            self.until(self.world.now_ns() + POLL_NS, |_| false).await;
            let is_calm = |state: &State| {
                state.leader(|_| true).is_some() && self.is_steady(state, self.world.now_ns())
            };
            self.until(self.world.now_ns() + CALM_NS, |state| !is_calm(state)).await;
        }
    }
}
