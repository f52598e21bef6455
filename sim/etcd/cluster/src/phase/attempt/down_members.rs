//! Decides which members are allowed to stay down at the end of a run.
//!
//! Disk damage explains why a member exited, but not why it stays down: while a quorum of disks is intact, the member
//! must restore its data from its peers.

use mettle_reports::timeline::Stop;
use mettle_world::member::Member;

use crate::context::RunContext;
use crate::excuse::foreign_disk;

/// Returns the members that are permanently down and are not expected to repair themselves.
pub(super) fn allowed_to_stay_down(run: &RunContext) -> Vec<Member> {
    let exits = run.cluster.exits();
    let needs_operator = |member| foreign_disk(run.model(), member, run.now_ns());
    let is_explained = |member: Member| {
        let is_last = |exit: &Stop| exit.member == u32::from(member) && exit.last;
        exits.iter().any(|exit| is_last(exit) && exit.explained)
    };
    let has_reason = |member: &Member| {
        is_explained(*member) && (needs_operator(*member) || run.excuses_outage("converge"))
    };
    run.cluster.gone().into_iter().filter(has_reason).collect()
}
