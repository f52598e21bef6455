//! Checks that an idle WAL is sealed with a record that proves its last write durable.
//!
//! Without a seal, corruption of the last write looks like a torn write, and the member would silently forget a vote or
//! acknowledged entries.

use std::collections::BTreeMap;

use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::check::{Check, Context, Event, register};
use crate::violation::{MaybeViolation, report_if};
use crate::wal::log::Tail;

/// The end of each member's WAL at the last inspection.
#[derive(Debug, Default)]
struct IdleWals(BTreeMap<Member, Tail>);

register!(IdleWals, Run);

impl Check for IdleWals {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Idle = event else { return None };
        let tail = at.durable.tail(at.media, at.member).filter(|it| self.look(at.member, *it))?;
        at.cases.add(checks::IDLE_SEALED, true);
        check_sealed(at.member, tail).filter(|_| at.in_epoch)
    }
}

impl IdleWals {
    /// Records the end of a member's WAL, and returns whether it is unchanged since the last call over a second ago.
    fn look(&mut self, member: Member, now: Tail) -> bool {
        let before = self.0.insert(member, now);
        before.is_some_and(|before| before.place == now.place)
    }
}

/// Checks that an idle WAL is sealed.
fn check_sealed(member: Member, tail: Tail) -> MaybeViolation {
    report_if(!tail.is_sealed, checks::IDLE_SEALED, || {
        format!(
            "the WAL of {member} has been idle for a second but is not sealed, so corruption of its last \
             record would be mistaken for a torn write"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_wal_must_be_sealed() {
        let (m1, mut idle) = (Member::new(1), IdleWals::default());
        let open = |bytes| Tail { place: (7, bytes), is_sealed: false };
        assert!(!idle.look(m1, open(10)), "there is no earlier inspection");
        assert!(!idle.look(m1, open(20)), "the WAL has grown");
        assert!(!idle.look(Member::new(2), open(20)));
        assert!(idle.look(m1, open(20)));
        let (rule, reason) = check_sealed(m1, open(20)).expect("an unsealed WAL is a violation");
        assert_eq!(rule, checks::IDLE_SEALED);
        assert!(reason.contains("the WAL of m1"));
        assert_eq!(check_sealed(m1, Tail { is_sealed: true, ..open(20) }), None);
    }
}
