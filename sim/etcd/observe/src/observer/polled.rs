//! Tracks members that report no events, from their `Status` responses.

use mettle_api::etcdserverpb::StatusResponse;
use mettle_scenarios::fault::MemberState;
use mettle_world::member::Member;

use super::{Observer, wake};
use crate::status::{is_polled, status_of};

impl Observer {
    pub fn polled(&self, member: Member, response: &StatusResponse) {
        let (now_ns, status) = (self.0.environment.now_ns(), status_of(response));
        let mut state = self.state();
        state.standings.name(response.header.unwrap_or_default().member_id, member);
        let history = state.of(member);
        if history.states.current.has(MemberState::Starting) {
            history.read.push(now_ns);
            history.began.push(now_ns);
        }
        let history = &mut state.rules.history;
        let is_elected =
            status.role == "leader" && history.leader_of.range(status.term..).next().is_none();
        if is_elected {
            history.elected(now_ns, member, status.term);
        }
        wake(state, Some(member), |waited| is_polled(waited, &status, is_elected));
        self.report_status(member, status);
    }
}
