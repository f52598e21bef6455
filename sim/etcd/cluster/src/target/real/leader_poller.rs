//! Tracks the leader and the revision of real processes from their `Status` responses, and fires fault triggers.
//!
//! A leadership that starts and ends between two polls is missed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_api::etcdserverpb::StatusResponse;
use mettle_observe::status::{StatusTracker, is_polled, status_of};
use mettle_observe::wait::{RunEvent, Waits, wake_all};
use mettle_reports::timeline::Leadership;
use mettle_scenarios::fault::Trigger;
use mettle_world::member::Member;
use tokio::sync::oneshot;

/// The cluster state as reported by `Status`. Clones share the same state.
#[derive(Clone, Default)]
pub struct Observer(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    leaders: Vec<Leadership>,
    standings: StatusTracker,
    waits: Waits,
}

impl Observer {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a member's `Status` response.
    pub fn hear(&self, now_ns: u64, member: Member, status: &StatusResponse) {
        let polled = status_of(status);
        let mut state = self.state();
        state.standings.name(status.header.unwrap_or_default().member_id, member);
        let is_new = state.leaders.last().is_none_or(|last| last.term < polled.term);
        let is_elected = polled.role == "leader" && is_new;
        if is_elected {
            state.leaders.push(Leadership {
                at_ns: now_ns,
                term: polled.term,
                member: member.into(),
            });
        }
        let due = state.waits.due(Some(member), |waited| is_polled(waited, &polled, is_elected));
        state.standings.update(now_ns, member, polled);
        drop(state);
        wake_all(due);
    }

    /// Returns a receiver that fires at the next occurrence of `happening`.
    pub fn wait_for(&self, happening: RunEvent) -> oneshot::Receiver<()> {
        self.state().waits.add(happening)
    }

    /// Returns a receiver that completes when a fault's trigger occurs, after `skip` earlier occurrences.
    pub(crate) fn wait_for_trigger(
        &self,
        fault: u32,
        trigger: Trigger,
        skip: u64,
    ) -> oneshot::Receiver<()> {
        self.state().waits.add_trigger(fault, trigger, skip)
    }

    /// Returns the member that raised a fault's trigger, if one did.
    pub(crate) fn raised_by(&self, fault: u32) -> Option<Member> {
        self.state().waits.raised_by(fault)
    }

    /// Wakes the tasks that wait for `happening`.
    pub fn happened(&self, happening: &RunEvent) {
        let due = self.state().waits.due(None, |waited| waited == happening);
        wake_all(due);
    }

    /// Returns the leader of the highest term seen so far.
    pub fn leader(&self) -> Option<Member> {
        self.state().leaders.last().map(|last| Member::of(last.member))
    }

    /// Returns the number of elections seen so far.
    pub fn leader_changes(&self) -> u64 {
        self.state().leaders.len() as u64
    }

    /// Always returns `true`, because real processes get no disk faults.
    pub fn holds_a_log(&self, _: Member) -> bool {
        true
    }

    /// Takes the leaders, in time order, and the recorded status of each member.
    pub fn take(&self) -> (Vec<Leadership>, StatusTracker) {
        let mut state = self.state();
        (std::mem::take(&mut state.leaders), std::mem::take(&mut state.standings))
    }
}
