//! Members that may be down for good when a run ends.
//!
//! A fault that damaged a member's disk explains why the member ended, and no more: what it has lost it gets back
//! from the others as long as a quorum of copies is whole.

use mettle_reports::timeline::{FaultSpan, Stop};

use crate::member::Member;
use crate::run_context::RunContext;

/// Faults after which a member may find the disk of somebody else, or one of a life that is over: it must not
/// mend that by itself, since the disk may be of use to whoever it belongs to.
const FOREIGN_DISKS: [&str; 2] = ["swap", "rollback"];

/// Whether an operator has to help a member that ended for good.
fn needs_operator(member: Member, faults: &[FaultSpan]) -> bool {
    let member = member.to_string();
    let strikes = |fault: &FaultSpan| fault.target.split(' ').any(|word| word == member);
    faults.iter().any(|fault| FOREIGN_DISKS.contains(&&*fault.name) && strikes(fault))
}

/// Those that are down for good, and of which nobody can expect that they mend themselves.
pub(super) fn for_a_reason(run: &RunContext) -> Vec<Member> {
    let (exits, faults) = (run.cluster.exits(), run.ledger.spans());
    let is_short = run.atlas.is_short(run.plan.members);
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
    fn an_operator_helps_whoever_has_the_disk_of_another() {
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
