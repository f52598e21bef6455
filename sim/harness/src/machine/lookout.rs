//! Asks the members who leads, and tells whoever waits for a leader or a revision.
//!
//! A leader that comes and goes between two questions is not noticed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_api::etcdserverpb::StatusResponse;
use mettle_reports::timeline::Leadership;
use mettle_scenarios::fault::Trigger;
use mettle_server::probe::Standing;
use tokio::sync::oneshot;

use crate::member::Member;
use crate::observe::{Happening, Standings, Waits, tell};

/// What is known of the members from their own words; clones are handles to the same one.
#[derive(Clone, Default)]
pub struct Observer(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    leaders: Vec<Leadership>,
    standings: Standings,
    waits: Waits,
}

impl Observer {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A member says how it stands.
    pub fn hear(&self, now_ns: u64, member: Member, status: &StatusResponse) {
        let header = status.header.unwrap_or_default();
        let (own, revision) = (header.member_id, header.revision);
        let leads = status.leader != 0 && status.leader == own;
        let mut state = self.state();
        state.standings.name(own, member);
        let standing = Standing {
            role: if leads { "leader" } else { "follower" },
            term: status.raft_term,
            leader: status.leader,
            commit: status.raft_index,
            durable: status.raft_index,
            applied: status.raft_applied_index,
            revision,
            ..Standing::default()
        };
        state.standings.stands(now_ns, member, standing);
        let is_new = state.leaders.last().is_none_or(|last| last.term < status.raft_term);
        let elected = leads && is_new;
        if elected {
            let (term, member) = (status.raft_term, member.into());
            state.leaders.push(Leadership { at_ns: now_ns, term, member });
        }
        let due = state.waits.due(|waited| match waited {
            Happening::Trigger(Trigger::LeaderElected) => elected,
            Happening::Trigger(Trigger::Revision(least)) => {
                u64::try_from(revision).is_ok_and(|revision| revision >= *least)
            }
            _ => false,
        });
        drop(state);
        tell(due);
    }

    /// Waits for something to happen from now on.
    pub fn wait_for(&self, happening: Happening) -> oneshot::Receiver<()> {
        self.state().waits.add(happening)
    }

    /// Something happens.
    pub fn happened(&self, happening: &Happening) {
        let due = self.state().waits.due(|waited| waited == happening);
        tell(due);
    }

    /// The member that led in the highest term so far.
    pub fn leader(&self) -> Option<Member> {
        self.state().leaders.last().map(|last| Member::of(last.member))
    }

    /// How often a member became leader so far.
    pub fn leader_changes(&self) -> u64 {
        self.state().leaders.len() as u64
    }

    /// Every member has a copy that counts: no fault damages one here.
    pub fn holds_a_log(&self, _: Member) -> bool {
        true
    }

    /// Takes the leaders in the order of time, and all that members said of themselves.
    pub fn take(&self) -> (Vec<Leadership>, Standings) {
        let mut state = self.state();
        (std::mem::take(&mut state.leaders), std::mem::take(&mut state.standings))
    }
}
