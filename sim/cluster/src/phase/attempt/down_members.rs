//! Decides which members are allowed to stay down at the end of a run.
//!
//! Disk damage explains why a member exited, but not why it stays down: while a quorum of disks is intact, the member
//! must restore its data from its peers.

use mettle_observe::model::Impairment;
use mettle_reports::timeline::Stop;
use mettle_world::member::Member;

use crate::context::RunContext;

/// Returns the members that are permanently down and are not expected to repair themselves.
pub(super) fn allowed_to_stay_down(run: &RunContext) -> Vec<Member> {
    let exits = run.cluster.exits();
    let needs_operator = |member| run.model().is_impaired(member, &[Impairment::ForeignDisk], 0);
    let is_short = run.lacks_intact_quorum();
    let is_explained = |member: Member| {
        let is_last = |exit: &Stop| exit.member == u32::from(member) && exit.last;
        exits.iter().any(|exit| is_last(exit) && exit.explained)
    };
    let has_reason =
        |member: &Member| is_explained(*member) && (is_short || needs_operator(*member));
    run.cluster.gone().into_iter().filter(has_reason).collect()
}
