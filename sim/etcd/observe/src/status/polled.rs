//! Interprets the `Status` response of a member that reports no events.

use mettle_api::etcdserverpb::StatusResponse;
use mettle_platform::hook::MemberStatus;
use mettle_scenarios::fault::Trigger;

use crate::wait::RunEvent;

pub fn status_of(response: &StatusResponse) -> MemberStatus {
    let header = response.header.unwrap_or_default();
    let leads = response.leader != 0 && response.leader == header.member_id;
    MemberStatus {
        role: if leads { "leader" } else { "follower" },
        term: response.raft_term,
        leader: response.leader,
        commit: response.raft_index,
        durable: response.raft_index,
        applied: response.raft_applied_index,
        revision: header.revision,
        ..MemberStatus::default()
    }
}

/// Returns whether a poll shows the awaited event.
pub fn is_polled(waited: &RunEvent, status: &MemberStatus, is_elected: bool) -> bool {
    match waited {
        RunEvent::Trigger(Trigger::LeaderElected) => is_elected,
        RunEvent::Trigger(Trigger::Revision(least)) => {
            u64::try_from(status.revision).is_ok_and(|revision| revision >= *least)
        }
        _ => false,
    }
}
