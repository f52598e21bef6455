//! A log that nobody writes to seals its end: a bit that rots in what it said last must not pass for the torn tail
//! of a crash, or the member forgets what it had promised, and nobody notices.

use std::collections::BTreeMap;

use mettle_scenarios::checks;

use super::durable::Broken;
use crate::member::Member;

/// Where a log ends on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Tail {
    /// The last file, and how many bytes of it were written.
    pub(super) place: (u32, usize),
    pub(super) is_sealed: bool,
}

/// Where the logs ended at the last look.
#[derive(Debug, Default)]
pub(super) struct Idle(BTreeMap<Member, Tail>);

impl Idle {
    /// A member's log ends here, more than a second after the last look. Answers whether nobody has written to it
    /// meanwhile.
    pub(super) fn look(&mut self, member: Member, now: Tail) -> bool {
        let before = self.0.insert(member, now);
        before.is_some_and(|before| before.place == now.place)
    }
}

/// What is wrong with the end of an idle log.
pub(super) fn judge(member: Member, tail: Tail) -> Broken {
    (!tail.is_sealed).then(|| {
        let reason = format!(
            "nobody has written to the log of {member} for a second, and nothing in it shows that its last record \
             had been durable: damage there passes for a torn write"
        );
        (checks::IDLE_SEALED, reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_to_be_sealed_once_it_is_idle() {
        let (m1, mut idle) = (Member::new(1), Idle::default());
        let open = |bytes| Tail { place: (7, bytes), is_sealed: false };
        assert!(!idle.look(m1, open(10)), "nothing is known of the time before");
        assert!(!idle.look(m1, open(20)), "it was written to");
        assert!(!idle.look(Member::new(2), open(20)));
        assert!(idle.look(m1, open(20)));
        let (rule, reason) = judge(m1, open(20)).expect("it is not sealed");
        assert_eq!(rule, checks::IDLE_SEALED);
        assert!(reason.contains("the log of m1"));
        assert_eq!(judge(m1, Tail { is_sealed: true, ..open(20) }), None);
    }
}
