//! Decides which members are allowed to stay down at the end of a run.
//!
//! Disk damage explains why a member exited, but not why it stays down: while a quorum of disks is intact, the member
//! must restore its data from its peers.

use mettle_reports::timeline::{FaultSpan, Stop};

use crate::member::Member;
use crate::run_context::RunContext;

/// Faults that leave a member with another member's disk, or with a stale copy of its own. The member must not repair
/// such a disk automatically, because the data may still be needed.
const FOREIGN_DISKS: [&str; 2] = ["swap", "rollback"];

/// Returns whether one of `faults` leaves `member` in a state that only an operator can repair.
fn needs_operator(member: Member, faults: &[FaultSpan]) -> bool {
    let member = member.to_string();
    let targets = |fault: &FaultSpan| fault.target.split(' ').any(|word| word == member);
    faults.iter().any(|fault| FOREIGN_DISKS.contains(&&*fault.name) && targets(fault))
}

/// Returns the members that are permanently down and are not expected to repair themselves.
pub(super) fn allowed_to_stay_down(run: &RunContext) -> Vec<Member> {
    let (exits, faults) = (run.cluster.exits(), run.ledger.spans());
    let is_short = run.lacks_intact_quorum();
    let is_explained = |member: Member| {
        let is_last = |exit: &Stop| exit.member == u32::from(member) && exit.last;
        exits.iter().any(|exit| is_last(exit) && exit.explained)
    };
    let has_reason =
        |member: &Member| is_explained(*member) && (is_short || needs_operator(*member, &faults));
    run.cluster.gone().into_iter().filter(has_reason).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_swapped_or_rolled_back_disk_needs_an_operator() {
        let fault = |name: &str, target: &str| FaultSpan {
            id: 1,
            name: name.to_owned(),
            target: target.to_owned(),
            start_ns: 0,
            end_ns: None,
        };
        let needs = |fault| needs_operator(Member::new(1), &[fault]);
        assert!(needs(fault("swap", "m3 m1")) && needs(fault("rollback", "m1")));
        assert!(!needs(fault("swap", "m2 m10")) && !needs(fault("bit_rot", "m1")));
    }
}
