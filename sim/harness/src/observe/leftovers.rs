//! What members still hold for work that is long done, by what they say of themselves while nobody asks
//! anything of them.
//!
//! Whoever forgets to give something back does well for a while: the log takes no more proposals, a peer gets
//! no more messages, or no snapshot is taken, once all is gone.

use std::collections::BTreeMap;

use mettle_server::probe::Standing;

use crate::member::Member;

/// What each member has held since the question was put.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leftovers(BTreeMap<Member, Held>);

/// A heartbeat may be on its way whenever a member speaks: what counts is the least that it held.
#[derive(Clone, Copy, Debug)]
struct Held {
    outbox_bytes: usize,
    taken_bytes: usize,
    backlog_bytes: usize,
    is_beside_taken: bool,
    /// Watchers now, and the most at a time.
    watchers: (usize, usize),
}

/// What is known of a member from outside.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Left {
    /// So many watchers listened here since the question was put, and left.
    pub watchers: usize,
    /// So many may have come since then.
    pub newcomers: usize,
    /// A peer is down for good: messages wait for it now and then.
    pub lacks_peers: bool,
}

impl Leftovers {
    /// A member stands here now.
    pub(crate) fn stands(&mut self, member: Member, now: &Standing) {
        let Standing {
            outbox_bytes, taken_bytes, backlog_bytes, is_beside_taken, watchers, ..
        } = *now;
        let watchers = (watchers, watchers);
        let now = Held { outbox_bytes, taken_bytes, backlog_bytes, is_beside_taken, watchers };
        let held = self.0.entry(member).or_insert(now);
        *held = Held {
            outbox_bytes: held.outbox_bytes.min(outbox_bytes),
            taken_bytes: held.taken_bytes.min(taken_bytes),
            backlog_bytes: held.backlog_bytes.min(backlog_bytes),
            is_beside_taken: held.is_beside_taken && is_beside_taken,
            watchers: (watchers.0, held.watchers.1.max(watchers.1)),
        };
    }

    /// What a member still holds, in words.
    pub(crate) fn of(&self, member: Member, left: Left) -> Option<String> {
        let held = self.0.get(&member)?;
        let bytes = [
            (held.taken_bytes, "bytes of proposals count as taken by the log"),
            (held.backlog_bytes, "bytes of entries count as not written or not applied"),
            (
                if left.lacks_peers { 0 } else { held.outbox_bytes },
                "bytes count as waiting for peers",
            ),
        ];
        if let Some((count, what)) = bytes.into_iter().find(|(count, _)| *count > 0) {
            return Some(format!("nobody asks anything of {member}, and {count} {what}"));
        }
        if held.is_beside_taken {
            return Some(format!(
                "nobody sends {member} a state, and the place for one stays taken"
            ));
        }
        let (now, most) = held.watchers;
        (now + left.watchers > most + left.newcomers).then(|| {
            let gone = left.watchers;
            format!("of {most} watchers at {member} {gone} have left, and it still has {now}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const M1: Member = Member::new(1);

    fn told(said: &[Standing], left: Left) -> Option<String> {
        let mut leftovers = Leftovers::default();
        for standing in said {
            leftovers.stands(M1, standing);
        }
        leftovers.of(M1, left)
    }

    #[test]
    fn what_is_held_at_every_moment_is_left_over() {
        let busy = Standing { outbox_bytes: 90, taken_bytes: 5, ..Standing::default() };
        let none = Left::default();
        assert_eq!(told(&[busy.clone(), Standing::default(), busy.clone()], none), None);
        let taken = told(&[busy.clone(), Standing { taken_bytes: 3, ..busy.clone() }], none);
        assert!(taken.unwrap().contains("3 bytes of proposals count as taken"));
        let waits = Standing { outbox_bytes: 90, ..Standing::default() };
        assert!(
            told(std::slice::from_ref(&waits), none).unwrap().contains("90 bytes count as waiting")
        );
        assert_eq!(told(&[waits], Left { lacks_peers: true, ..none }), None);
        let backlog = Standing { backlog_bytes: 7, ..Standing::default() };
        assert!(told(&[backlog], none).unwrap().contains("7 bytes of entries"));
        let beside = Standing { is_beside_taken: true, ..Standing::default() };
        assert!(
            told(std::slice::from_ref(&beside), none)
                .unwrap()
                .contains("the place for one stays taken")
        );
        assert_eq!(told(&[beside, Standing::default()], none), None);
        assert_eq!(told(&[], none), None, "who says nothing of himself");
    }

    #[test]
    fn watchers_that_left_are_gone() {
        let watchers = |counts: &[usize], left: Left| {
            let standing = |&watchers: &usize| Standing { watchers, ..Standing::default() };
            told(&counts.iter().map(standing).collect::<Vec<_>>(), left)
        };
        let left = Left { watchers: 2, ..Left::default() };
        assert_eq!(watchers(&[3, 5, 3], left), None);
        assert_eq!(
            watchers(&[3, 5, 4], left).unwrap(),
            "of 5 watchers at m1 2 have left, and it still has 4"
        );
        assert_eq!(watchers(&[3, 5, 4], Left { newcomers: 1, ..left }), None);
    }
}
